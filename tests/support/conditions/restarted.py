"""restarted: between calls, the database, its server, its owner or the cluster's leader restarts.

A client keeps its handles. If the test's own database restarts, its proxies get new handles.
"""

import gc
from operator import methodcaller

import velocity
from support.backends import DURABLE
from support.conditions.condition import Condition, is_query_of_transaction
from support.deployments import short_elections
from support.proxies import COLLECTIONS
from support.waiting import eventually

OPTIONS = ("type", "id_field", "version_field", "revision_field")


class Restarted(Condition):
    """A restart is left out while the test has a handle that is not meant to survive it."""

    modes = DURABLE
    lacks = frozenset({"cached_plans", "lasting_handles"})

    def impose(self, proxy, name):
        restarted = self._restart()
        if not restarted and not self.imposed[name]:
            gc.collect()  # an exception's cycle may have kept such a handle alive
            restarted = self._restart()
        if name == "health":  # which reports a failover while it lasts
            eventually(lambda: self.owner.health().ok)
        return restarted

    def _restart(self):
        host, handles = self.endpoint.host, list(dict.fromkeys(self.proxies.values()))
        if self.endpoint.peers:
            leader = eventually(self.owner.cluster.leader)
            by_name = {peer.db.config.cluster.node_id: peer for peer in self.endpoint.peers}
            host = by_name.get(leader, host)
        if host is None:
            return self._reopen(handles)
        if any("_prevents_restart" in vars(each) for each in handles):
            return False
        with short_elections():
            host.restart()
        return True

    def _reopen(self, handles):
        database = self.wrap(self.db)
        handles = [each for each in handles if each is not database]
        if "_prevents_restart" in vars(database) or not all(map(self._can_reopen, handles)):
            return False
        if self._has_dropped_jobs():  # closing would end their leases
            return False
        self.db.close()
        self.db = self.endpoint.open()
        self.proxies.clear()
        self.bind(database, self.db)
        for each in handles:
            self.bind(each, each._reopen(self.db))
        return True

    def _has_dropped_jobs(self):
        entries = self.db._entries
        states = [state for entry in entries.by_name.values() for state in entry.queues]
        return any(state._renewer and state._renewer.give_up()[1] for state in states)

    def _can_reopen(self, handle):
        target = handle._target
        if isinstance(target, velocity.Job):
            return "_reopen" in vars(handle)
        collection = getattr(target, "jobs", getattr(target, "untyped", target))
        return "_reopen" in vars(handle) and not collection._stale

    def call(self, proxy, name, args, kwargs):
        try:
            result = super().call(proxy, name, args, kwargs)
        finally:  # a query that raises has read, too
            if name == "memoize" or is_query_of_transaction(proxy, name):
                vars(proxy)["_prevents_restart"] = True
        if name.endswith(("cursor", "snapshot")) or (
            isinstance(proxy, velocity.Snapshot) and isinstance(result, COLLECTIONS)
        ):
            vars(result)["_prevents_restart"] = True
        elif isinstance(result, velocity.Queue):
            vars(result)["_reopen"] = methodcaller("queue", *args, **kwargs)
        elif name == "job":  # a claimed one would lose its renewals
            queue = proxy._reopen
            vars(result)["_reopen"] = lambda db: queue(db).job(*args, **kwargs)
        elif isinstance(result, COLLECTIONS):
            options = {name: kwargs[name] for name in OPTIONS if name in kwargs}
            more = args[1:] if name == "collection" else ()
            vars(result)["_reopen"] = methodcaller(
                "collection", result._target.name, *more, **options
            )
        return result
