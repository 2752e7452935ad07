"""The monitoring and maintenance calls of a node, which cover all three of its engines."""

import os
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from typing import Any

from velocity._core.engine import Engine
from velocity._core.errors import DatabaseClosedError, UnavailableError
from velocity.py.api.cluster import Cluster
from velocity.py.backup.create import BackupReport, Summary
from velocity.py.cluster.admin import ClusterAdmin
from velocity.py.cluster.backup import backup_node, merged_engine, reject_incremental
from velocity.py.cluster.local_names import LocalNames
from velocity.py.cluster.node.lifecycle import ManagedNode
from velocity.py.cluster.raft.settings import settings_alert
from velocity.py.cluster.state.sequences import per_node_base
from velocity.py.cluster.status import merged_checks, merged_stats
from velocity.py.config.settings import Config
from velocity.py.embedded.backend import EmbeddedAdmin
from velocity.py.monitoring.alerts import clocks_alert, members_alert, memory_alert
from velocity.py.records.results import Stats

BARRIER_TIMEOUT = 0.8  # seconds; Kubernetes gives a probe one second by default


class NodeAdmin(EmbeddedAdmin):
    """The Admin of a node. `directory` is the absolute path of its data directory."""

    def __init__(
        self, local: Engine, config: Config, node: ManagedNode, names: LocalNames, directory: str
    ) -> None:
        super().__init__(local, config)
        self._node, self._names, self._directory = node, names, directory
        self.sequence_base = per_node_base(local)

    def engines(self) -> Sequence[Engine]:
        return (self._engine, *self._node.state.engines)

    def _reading[T](self, function: Callable[..., T], *args: Any) -> T:
        """Return `function(*args)`, which uses the replica. A snapshot may replace that."""
        return self._node.replica.inspecting(lambda _: function(*args))

    def flush(self) -> None:
        self._reading(super().flush)

    def compact(self) -> int:
        freed = self._node.erase_log(self._config.timeout)
        return freed + self._reading(super().compact)

    def refresh(self, timeout: float) -> None:
        self._reading(super().refresh, timeout)

    def calls(self) -> dict[str, dict[str, Any]]:
        return self._reading(super().calls)

    def backup(
        self,
        file: str | os.PathLike[str],
        since: str | os.PathLike[str] | None,
        progress: Callable[[int], object] | None,
    ) -> BackupReport:
        self._node.read_barrier(self._config.timeout)
        replica = self._node.replica
        return replica.reading(lambda _: backup_node(self.engines(), file, since, progress))

    def backup_source(self, before: Summary | None) -> AbstractContextManager[Engine]:
        reject_incremental(before)
        self._node.read_barrier(self._config.timeout)
        return self._merged()

    @contextmanager
    def _merged(self) -> Iterator[Engine]:
        with ExitStack() as stack:
            yield self._node.replica.reading(
                lambda _: stack.enter_context(merged_engine(self.engines(), self._directory))
            )

    def cluster(self) -> Cluster:
        return Cluster(ClusterAdmin(self._node, self._config.timeout))

    def stats(self) -> Stats:
        node = self._node
        counters = self._reading(lambda: merged_stats(self._engine, node.state.engines))
        own = {"lag": node.lag(), "term": node.term, "diverged": int(node.divergence is not None)}
        last, applied = node.log_position(), node.applied_position()
        own.update(cluster_id=last.cluster_id, log_term=last.term, log_index=last.index)
        own.update(applied_term=applied.term, applied_index=applied.index)
        return self._stats({**counters, **own})

    def needs_restart(self) -> bool:
        return self._node.fatal or super().needs_restart()

    def unready_reason(self) -> str | None:
        node = self._node
        if node.describe_stall():  # first, because the other checks use the disk
            return "stalled"
        reasons = {
            "stopping": node.closing.is_set(),
            "disk full": node.failure or self._fails("disk"),
            "removed": node.left,
            "diverged": node.divergence,
            "no leader": node.leader is None,
        }
        found = next((reason for reason, applies in reasons.items() if applies), None)
        return found or (None if self._is_in_sync() else "not in sync")

    def _is_in_sync(self) -> bool:
        """Whether a linearizable read would succeed promptly."""
        try:
            self._node.check_serving()
            self._node.read_barrier(BARRIER_TIMEOUT)
        except UnavailableError:
            return False
        return True

    def _cluster_check(self) -> str:
        node = self._node
        leader = node.leader
        try:
            node.check_serving()
        except UnavailableError:
            return node.describe_outage()
        # A node that the leader rejects may still receive its heartbeats.
        unconnected = leader and leader != node.name and node.transport.error_for(leader)
        if leader is None or node.describe_stall() or (unconnected and not self._is_in_sync()):
            return node.describe_outage()
        return f"ok: the leader is {leader}{node.transport.describe_errors()}"

    def _checks(self) -> dict[str, str]:
        state = self._node.state
        checks = {"cluster": self._cluster_check(), "replica": self._node.divergence or "ok"}
        checks["position"] = f"ok: {self._node.applied_position()}"
        with suppress(UnavailableError, DatabaseClosedError):
            if not state.replica.is_swapping:
                return self._reading(lambda: merged_checks(self._engine, state.engines, checks))
        checks["replica"] = (
            self._node.divergence or self._node.failure or "ok: installing a snapshot"
        )
        return merged_checks(self._engine, [state.eventual.engine], checks)

    def _alerts(self, checks: Mapping[str, str]) -> dict[str, str | None]:
        alerts = super()._alerts(checks)
        alerts["clock"] = alerts["clock"] or clocks_alert(self._node.peers.clock_offsets())
        if self._config.max_memory is not None and not alerts["memory"]:
            alerts["memory"] = memory_alert(self._node.state.engines, self._config.max_memory)
        alerts["disk"] = self._node.space.alert() or alerts["disk"]
        alerts["collections"] = self._names.alert()
        alerts["settings"] = settings_alert(self._node.members)
        members = self.cluster().members()
        dead = {each.node_id: each.error for each in members if each.state == "dead"}
        return {**alerts, "cluster": members_alert(self._node.lags(), dead)}
