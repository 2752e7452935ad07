"""ClusterDatabase: a node's database. Local collections are as ever; replicated ones are those of
all nodes.

Its methods find out by a collection's name where it is.
"""

from __future__ import annotations

import functools
import os
from collections.abc import Callable, Iterable, Mapping
from typing import Any, cast

from velocity._core.errors import (
    ConfigError,
    ConsistencyError,
    DuplicateKeyError,
    NotFoundError,
)
from velocity.py.api.cluster import Cluster
from velocity.py.api.database import VelocityDB
from velocity.py.api.methods import DATABASE_CALLS
from velocity.py.api.transaction import Transaction
from velocity.py.backup.create import BackupReport
from velocity.py.client.pool import DedicatedConnection
from velocity.py.cluster.admin import ClusterAdmin
from velocity.py.cluster.backup import (
    backup_node,
    merged_engine,
    reject_incremental,
    remove_temporary,
)
from velocity.py.cluster.bootstrap import bootstrap
from velocity.py.cluster.node.batching import RequestBatcher
from velocity.py.cluster.node.join import check_same_cluster, join
from velocity.py.cluster.node.node import Node
from velocity.py.cluster.node.sender import Sender
from velocity.py.cluster.node.transport import serve_peer
from velocity.py.cluster.raft.members import REPLICA_META
from velocity.py.cluster.replicated import ReplicatedDatabase, collections_of
from velocity.py.cluster.spanning import Spanning
from velocity.py.cluster.state.collections import LocalCollection
from velocity.py.cluster.state.eventual import EventualCollection, refuse_unique
from velocity.py.cluster.status import merged_checks, merged_stats
from velocity.py.cluster.transaction import EitherTransaction
from velocity.py.config.cluster import ClusterConfig
from velocity.py.config.settings import Config, consistency_setting
from velocity.py.embedded.collection import Collection
from velocity.py.monitoring.alarms import clocks_alarm, members_alarm
from velocity.py.records.enums import Consistency
from velocity.py.records.operation import BatchOperation
from velocity.py.records.results import Compare, Stats, TransactResult
from velocity.py.runtime.threads import in_greenlet
from velocity.py.schema.definition import Schema
from velocity.py.server.backups import BackupStream
from velocity.py.server.session import EXTRA, Session, handle_of
from velocity.py.server.sockets import Listener
from velocity.py.server.threads import ThreadServer
from velocity.py.wire.addresses import address_of
from velocity.py.wire.frames import Channel


class ClusterDatabase(VelocityDB):
    """What VelocityDB(Config(cluster=...)) gives."""

    _collection_type = LocalCollection
    _node: Node
    _replicated: ReplicatedDatabase
    _server: ThreadServer | None = None

    def __init__(self, config: Config) -> None:
        cluster = config.cluster
        if not isinstance(cluster, ClusterConfig) or config.data_dir is None:
            raise ConfigError("cluster: wants a ClusterConfig, and a data_dir for the log")
        if in_greenlet():
            raise ConfigError(
                "a cluster node cannot run under gevent or eventlet. Start it with "
                "`velocity serve`, and use velocity.connect here"
            )
        founders = len(cluster.names) if cluster.join is None else config.replication_factor
        voters = min(config.replication_factor, founders)
        if config.quorum_size is not None and config.quorum_size > voters:
            raise ConfigError(
                f"quorum_size: writes cannot wait for {config.quorum_size} nodes: the cluster "
                f"begins with {voters}"
            )
        super().__init__(config)
        self._directory = os.path.abspath(config.data_dir)  # the program may call chdir
        try:
            remove_temporary(self._directory)
            bootstrap(self, super().list_collections(), cluster)
            settings = {
                "storage_mode": config.storage_mode,
                "cache_size": config.cache_size,
                "max_memory": config.max_memory,
                "default": config.default,
                "sync_writes": config.sync_writes,
                "flush_interval": config.flush_interval,
            }
            listener = Listener(address_of(cluster.listen))
            try:
                self._node = Node(cluster, self._directory, config.replication_factor, settings)
            except BaseException:
                listener.socket.close()
                raise
        except BaseException:
            super().close()
            raise
        self._replicated = ReplicatedDatabase(self._node, config)
        self._eventual = self._node.state.eventual
        self._eventual.know(shadow=self._replicated._handle)
        self._sender = Sender(self._node)
        try:
            batcher = RequestBatcher(
                self._node, config.timeout, self._is_in_log, self._replicated.needs_extra_acks
            )
            self._server = ThreadServer(
                self, listener.socket, cluster.tls, peers=self._serve_peer, batcher=batcher
            )
            self._servers.append(self._server)
            self._node.on_failure = self._server.close  # its clients go to other nodes
            if self._node.failure:  # just before
                self._server.close()
            if not self._node.joined:
                join(self._node, cluster, config.timeout)
            elif cluster.join is not None:
                check_same_cluster(self._node, cluster, config.timeout)
        except BaseException:
            self.close()
            raise

    def _serve_peer(self, channel: Channel, hello: bytes) -> None:
        serve_peer(channel, hello, self._node.accept_peer, self._node.receive)

    def _is_in_log(self, name: str) -> bool:
        return self._side_of(name) is self._replicated

    def close(self) -> None:
        if not self.closed:
            if self._server is not None:
                self._server.close()
            self._sender.stop()
            self._node.close()  # which ends calls that wait
            self._sender.join()
            self._replicated.close()
        super().close()

    def execute_replicated(self, call: dict[str, Any], session: Session) -> Any:
        """What a client's call gives, if it is about replicated collections; NotImplemented."""
        method, args, kwargs = call["method"], call.get("args") or [], call.get("kwargs") or {}
        collection = call.get("collection")
        if collection is not None:
            side = self._side_of(collection[0])
            if side is self._eventual and callable(own := vars(EventualCollection).get(method)):
                return own(handle_of(self, *collection), *args, **kwargs)
            if side is not self._replicated:
                return NotImplemented
            handle = self._replicated.collection_of(*collection)
            return self._replicated._call(
                method, handle, args, kwargs, cast(DedicatedConnection, session)
            )
        if method == "_apply":
            side = self._side(op[1][0] for op in args[0])
            if side is self._replicated:
                return self._replicated._call(method, None, args)
            if side is self._eventual:
                self._eventual.transaction()  # which is refused where there are other nodes
                return EXTRA[method](self._eventual, session, *args)
        elif method == "_begin_backup":
            self._begin_backup(session, *args)
            return None
        elif method in DATABASE_CALLS and method in vars(ClusterDatabase):
            return getattr(self, method)(*args, **kwargs)
        return NotImplemented

    def backup(
        self,
        file: str | os.PathLike[str],
        since: str | os.PathLike[str] | None = None,
        *,
        progress: Callable[[int], object] | None = None,
    ) -> BackupReport:
        self._node.read_barrier(self.config.timeout)
        return backup_node(self._all_engines(), file, since, progress)

    def _all_engines(self) -> Iterable[Any]:
        return (self._engine, *self._node.state.engines)

    def _begin_backup(self, session: Session, before: object) -> None:
        """Begin what a client writes to a file of its own."""
        reject_incremental(before)
        self._node.read_barrier(self.config.timeout)
        if session.backup is not None:
            session.backup.close()
        source = merged_engine(self._all_engines(), self._directory)
        session.backup = BackupStream(source, None)

    def flush(self) -> None:
        for engine in self._all_engines():
            engine.flush()

    def compact(self) -> int:
        return sum(engine.compact() for engine in self._all_engines())

    def stats(self) -> Stats:
        counters = merged_stats(self._engine, self._node.state.engines)
        return self._stats({**counters, "lag": self._node.lag(), "term": self._node.term})

    def _checks(self) -> dict[str, str]:
        if leader := self._node.leader:
            found = f"ok: {leader} leads{self._node.transport.describe_errors()}"
        else:
            found = str(self._node.unavailable("not-applied"))
        return merged_checks(self._engine, self._node.state.engines, {"cluster": found})

    def _alarms(self, checks: Mapping[str, str]) -> dict[str, str | None]:
        alarms = super()._alarms(checks)
        alarms["clock"] = alarms["clock"] or clocks_alarm(self._node.peers.clock_offsets())
        members = self.cluster.members()
        dead = {each.node_id: each.trouble for each in members if each.state == "dead"}
        return {**alarms, "cluster": members_alarm(self._node.lags(), dead)}

    @property
    def cluster(self) -> Cluster:
        return Cluster(ClusterAdmin(self._node, self.config.timeout))

    @property
    def spanning(self) -> Spanning:
        """Takes the place of the database in a SpanningTransaction."""
        return Spanning(self)

    # --- where a collection is ---

    def _side_of(self, name: object) -> VelocityDB | None:
        """The database of a collection that all nodes have; None for others."""
        if not isinstance(name, str):  # who is asked next says so
            return None
        if name in self._eventual.numbers:
            return self._eventual
        try:
            known = None if name == REPLICA_META else self._node.replica.db.collection(name)
        except NotFoundError:
            known = None
        if known is None or known.level != Consistency.EVENTUAL.level:
            return None if known is None else self._replicated
        self._node.read_barrier(self.config.timeout)  # the log has just brought it, or is about to
        return self._eventual if name in self._eventual.numbers else None

    def _newest_side_of(self, name: str) -> VelocityDB | None:
        """The same. A collection that is not known here may have been made elsewhere just now."""
        side = self._side_of(name)
        known = not isinstance(name, str) or name in self._handles or super().__contains__(name)
        if side is None and not known:
            self._node.read_barrier(self.config.timeout)
            return self._side_of(name)
        return side

    def _side(self, names: Iterable[str]) -> VelocityDB:
        """The database of these collections, which must be in one. One that is nowhere is in any:
        the call says so."""
        names = list(names)
        sides = {id(side): side for side in map(self._newest_side_of, names)}
        if len(sides) > 1 and not any(map(super().__contains__, names)):
            sides.pop(id(None), None)
        if len(sides) > 1:
            raise ConsistencyError(
                "a batch or transaction is of quorum and strong collections, of eventual ones, or "
                "of local ones, not of several kinds"
            )
        return next(iter(sides.values()), None) or cast(VelocityDB, super())

    def _handle(self, name: str) -> Collection:
        if side := self._side_of(name):
            return side._handle(name)
        try:
            local = cast(LocalCollection, super()._handle(name))
        except NotFoundError:
            self._node.read_barrier(self.config.timeout)  # it may have been made elsewhere just now
            if side := self._side_of(name):
                return side._handle(name)
            raise
        local._is_replicated = self._side_of
        return local

    def create_collection(
        self,
        name: str,
        schema: Schema | Mapping[str, Any] | None = None,
        *,
        consistency: Consistency | str | None = None,
        if_not_exists: bool = False,
    ) -> Collection:
        level = self.config.default_consistency
        if consistency is not None:
            level = consistency_setting("consistency", consistency)
        if level is Consistency.EVENTUAL:
            refuse_unique(name, schema)
        local = level is Consistency.LOCAL
        # One of the others' may come at any time: it is no local one then.
        if self._side_of(name) is not None if local else super().__contains__(name):
            raise DuplicateKeyError(f"there is a collection {name!r} already, of another level")
        make = super().create_collection if local else self._replicated.create_collection
        make(name, schema, consistency=level, if_not_exists=if_not_exists)
        return self.collection(name)

    def drop_collection(self, name: str) -> None:
        if self._newest_side_of(name):
            self._replicated.drop_collection(name)
        else:
            super().drop_collection(name)

    def list_collections(self) -> list[str]:
        self._node.read_barrier(self.config.timeout)
        here = [name for name in self._node.replica.db.list_collections() if name != REPLICA_META]
        return sorted([*super().list_collections(), *here])

    def __contains__(self, name: object) -> bool:
        return name in self.list_collections()

    def batch(self, operations: Iterable[BatchOperation]) -> list[int]:
        operations = _listed(operations)
        return self._side(collections_of(operations)).batch(operations)

    def transact(
        self,
        compare: Iterable[Compare | Mapping[str, Any]] = (),
        then: Iterable[BatchOperation] = (),
        otherwise: Iterable[BatchOperation] = (),
    ) -> TransactResult:
        compare, then, otherwise = _listed(compare), _listed(then), _listed(otherwise)
        return self._side(collections_of(compare, then, otherwise)).transact(
            compare, then, otherwise
        )

    def transaction(self) -> Transaction:
        def begin(name: str) -> Transaction:
            self.collection(name)  # raises when there is none
            return self._side([name]).transaction()

        return cast(Transaction, EitherTransaction(begin))


def _listed(given: Iterable[Any]) -> Iterable[Any]:
    """It is gone through more than once. What is no iterable is refused by who takes it."""
    return list(given) if isinstance(given, Iterable) else given


def _calls_of(name: str) -> Callable[..., Any]:
    """The method of the collection that is named first, wherever that is."""

    @functools.wraps(getattr(VelocityDB, name))
    def call(self: ClusterDatabase, collection: str, *args: Any, **kwargs: Any) -> Any:
        return getattr(self.collection(collection), name)(*args, **kwargs)

    return call


for _name in vars(VelocityDB).keys() & set(dir(Collection)) - vars(ClusterDatabase).keys():
    if _name[0] != "_" and _name not in ("compare_and_swap", "indexes", "query"):
        setattr(ClusterDatabase, _name, _calls_of(_name))
