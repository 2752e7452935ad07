"""NodeBackend: the database of a cluster node.

It has three parts. Local collections are in its own engine, quorum and strong ones in
ReplicatedBackend, and eventual ones in EventualBackend. Each handle belongs to one part, so only
calls that name collections are routed here.
"""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack
from functools import partial
from itertools import chain
from operator import itemgetter
from typing import Any

from velocity._core.document import Document
from velocity._core.errors import (
    ConfigError,
    ConsistencyError,
    CorruptionError,
    NotFoundError,
)
from velocity._core.limits import FullCollectionDelay
from velocity.py.api.backend import Backend, BackendSnapshot, Capabilities, Op
from velocity.py.api.collection import Collection
from velocity.py.api.database import VelocityDB
from velocity.py.api.methods import Call
from velocity.py.api.reads.watch import Watch
from velocity.py.cluster.backup import remove_temporary
from velocity.py.cluster.bootstrap import bootstrap
from velocity.py.cluster.local_names import LocalNames
from velocity.py.cluster.monitoring import NodeAdmin
from velocity.py.cluster.node.admission import admit_load
from velocity.py.cluster.node.batching import RequestBatcher
from velocity.py.cluster.node.join import enter_cluster
from velocity.py.cluster.node.lifecycle import ManagedNode
from velocity.py.cluster.node.links import IncomingLinks
from velocity.py.cluster.node.sender import Sender
from velocity.py.cluster.node.settings import settings_in
from velocity.py.cluster.raft import capabilities
from velocity.py.cluster.raft.log import REPLACE_NODE
from velocity.py.cluster.raft.members import REPLICA_META, is_internal
from velocity.py.cluster.raft.settings import in_effect
from velocity.py.cluster.replicated import ReplicatedBackend
from velocity.py.cluster.snapshot import NodeSnapshot
from velocity.py.cluster.state.collections import replicated_output
from velocity.py.cluster.state.eventual import reject_reserved, reject_unique
from velocity.py.cluster.upkeep import Upkeep
from velocity.py.cluster.writes.steps import prepare_index, prepare_schema
from velocity.py.cluster.writes.writer import collections_of
from velocity.py.config.cluster import ClusterConfig
from velocity.py.config.settings import Config
from velocity.py.embedded.backend import EmbeddedBackend
from velocity.py.embedded.collection import EmbeddedCollection
from velocity.py.records.enums import Consistency
from velocity.py.rpc.dispatch import WireCall, execute
from velocity.py.rpc.session import Session
from velocity.py.runtime.threads import in_greenlet
from velocity.py.schema.definition import Schema
from velocity.py.server.clients import NodeHooks
from velocity.py.server.serving import Server
from velocity.py.server.sockets import Listener
from velocity.py.wire.addresses import address_of

REPLICA_SETTINGS = (
    "storage_mode", "cache_size", "max_memory", "default", "sync_writes", "flush_interval",
    "timeout", "history_size", "history_age",
)  # fmt: skip
_FULL_COLLECTION_DELAY = FullCollectionDelay()  # a pass over a large result would stop Raft
_CORRUPT_NODE = f"If the other nodes are intact, no restore or repair is needed. {REPLACE_NODE}"


class LocalCollection(EmbeddedCollection):
    """A collection of one node only."""

    __slots__ = ()
    _backend: NodeBackend

    @property
    def _stale(self) -> bool:
        """A replicated collection of this name hides it, until LocalNames has renamed it."""
        return super()._stale or self._backend.part_of(self.name) is not None

    def _transaction_scope(self) -> str:
        return "local"

    def _scope_snapshot(self, database: Backend) -> BackendSnapshot:
        return EmbeddedBackend.snapshot(self._backend)

    def _check_output(self, name: str) -> None:
        if self._backend._current_part_of(name) is not None:
            raise replicated_output()


class NodeBackend(EmbeddedBackend):
    """The backend of VelocityDB(Config(cluster=...))."""

    server: Server | None = None
    has_queue_rules = True

    def __init__(self, config: Config) -> None:
        cluster, directory = _checked(config)
        super().__init__(config, LocalCollection)
        try:
            remove_temporary(directory)
            bootstrap(self.engine, config, cluster)
            settings = {name: getattr(config, name) for name in REPLICA_SETTINGS}
            listener = Listener(address_of(cluster.listen))
            try:
                self.node = ManagedNode(
                    cluster, directory, settings_in(config), settings, self.engine
                )
            except BaseException as error:
                listener.socket.close()
                if isinstance(error, CorruptionError) and error.remedy is None:
                    error.amend(remedy=_CORRUPT_NODE)
                raise
        except BaseException:
            super().close()
            raise
        self._names = LocalNames(self.node, self.engine, super().rename_collection)
        self.admin = NodeAdmin(self.engine, config, self.node, self._names, directory)
        self._replicated = VelocityDB(backend=(replicated := ReplicatedBackend(self.node, config)))
        self.replicated, self.eventual = replicated, self.node.state.eventual
        self.eventual.backend.shadow = self._replicated._handle
        self.eventual.backend.prepare_index = partial(prepare_index, replicated.writer.proposer)
        self.eventual.backend.prepare_schema = partial(prepare_schema, replicated.writer.proposer)
        self.eventual.backend.catch_up = partial(self.node.read_barrier, config.timeout)
        self.eventual.backend.admit = partial(admit_load, self.node)
        self.eventual.backend.whole = self
        self.node.replica.belong_to(self)
        self.node.replica.history.check_serving = self.node.check_serving
        self.node.grants = lambda: self.admin.access
        self.sender, self._links = Sender(self.node), IncomingLinks(self.node)
        self._protection = ExitStack()
        self._protection.enter_context(_FULL_COLLECTION_DELAY)
        try:
            self._start(cluster, listener)
        except BaseException:
            self.close()
            raise

    def _start(self, cluster: ClusterConfig, listener: Listener) -> None:
        """Serve clients and other nodes, and join the cluster."""
        node, timeout = self.node, self._config.timeout
        self.eventual.backend.resume_fills()
        batcher = RequestBatcher(
            node,
            timeout,
            lambda name: self.part_of(name) is self._replicated,
            self.replicated.needs_extra_acks,
            self.replicated.writer.is_ready,
            self.replicated.is_ready_for_queue,
        )
        self._hooks = NodeHooks(
            self._serve_call,
            lambda: node.replica.members.cluster,
            node.writes.ticket,
            batcher.begin,
            node.drive_if_pending,
            self._links.add,
        )
        self.server = Server(VelocityDB(backend=self), [listener], cluster.tls, node=self._hooks)
        node.on_failure, node.on_resume = self._on_failure, self._on_resume
        if node.fatal:  # it failed before on_failure was set
            self._on_failure()
        enter_cluster(node, cluster, timeout)
        node.start_thread("names", self._names.run)
        node.start_thread("upkeep", Upkeep(self.replicated).run)

    def serve_clients(self, listener: Listener) -> Server:
        """Serve clients, but not other nodes, on a further socket. The caller closes the server."""
        return Server(VelocityDB(backend=self), [listener], node=self._hooks._replace(link=None))

    def _stop_serving(self) -> None:
        if self.server is not None:
            self.server.close()
        self._links.close()  # last, because the calls in flight need them

    def _on_failure(self) -> None:
        self.sender.stop()
        self.sender.join()
        if self.node.fatal:
            self._stop_serving()  # its clients go to other nodes

    def _on_resume(self) -> None:
        self.sender = Sender(self.node)

    def close(self) -> None:
        try:
            if not self.closed:
                self._close_node()
        finally:
            super().close()

    def _close_node(self) -> None:
        try:
            self.node.share_commit_index()
            self.node.prepare_to_close()
            self._stop_serving()
        finally:
            self.sender.stop()
            self.node.close()  # fails the waiting calls
            self.sender.join()
            self._replicated.close()
            self._protection.close()

    def on_part_watched(self, watch: Watch) -> None:
        self.node.listeners.add_watch(watch)

    def prepare_for_tasks(self) -> None:
        self.replicated.prepare_for_tasks()

    def _serve_call(self, db: VelocityDB, call: WireCall, session: Session) -> Any:
        if call.snapshot is not None:
            part = None
        elif call.collection is not None:
            part = self._current_part_of(call.collection[0])
        elif call.method.commits:
            part = self._common_part(op[1][0] for op in call.args[0])
        else:
            part = None
        if part is self._replicated:
            return self.replicated.serve(call, session)
        return execute(db, call, session)

    # --- routing ---

    def part_of(self, name: object) -> VelocityDB | None:
        """Return the part that holds a replicated collection, according to this node's state.

        Returns None for a local, missing or invalid name.
        """
        if not isinstance(name, str):
            return None
        if name in self.eventual.numbers:
            return self.eventual
        try:
            known = None if name == REPLICA_META else self.node.replica.inspecting(itemgetter(name))
        except NotFoundError:
            known = None
        if known is None or known.level != Consistency.EVENTUAL.level:
            return None if known is None else self._replicated
        self.node.read_barrier(self._config.timeout)  # the log entry is being applied
        return self.eventual if name in self.eventual.numbers else None

    def _current_part_of(self, name: object) -> VelocityDB | None:
        """Like `part_of`, but also finds a collection that another node has just created."""
        part = self.part_of(name)
        if part is None and isinstance(name, str) and not self._names.exists(name):
            self.node.read_barrier(self._config.timeout)
            return self.part_of(name)
        return part

    def _common_part(self, names: Iterable[Any]) -> VelocityDB | None:
        """Return the part that holds all these collections. That part reports a missing one."""
        names = list(dict.fromkeys(name for name in names if isinstance(name, str)))
        parts = set(map(self._current_part_of, names))
        if len(parts) > 1 and not any(map(self._names.exists, names)):
            for name in filter(is_internal, names):
                self.collection(name)  # raises NotFoundError, whereas a part would find its own
            parts.discard(None)
        if len(parts) > 1:
            raise _several_parts()
        return next(iter(parts), None)

    def collection(self, name: str) -> Collection:
        part = self.part_of(name)
        if part is None:
            try:
                return self.local_collection(name)
            except NotFoundError:
                if (part := self._current_part_of(name)) is None:
                    raise
        return part._handle(name)

    def list_collections(self) -> list[str]:
        self.node.read_barrier(self._config.timeout)
        self._names.rename_displaced()
        replicated = set(self.node.replica.inspecting(VelocityDB.list_collections)) - {REPLICA_META}
        return sorted({*super().list_collections(), *replicated})

    def snapshot(self) -> NodeSnapshot:
        return NodeSnapshot(self.replicated, local=super().list_collections())

    @property
    def capabilities(self) -> Capabilities:  # type: ignore[override]
        """Those of the default level, which can change while the node runs."""
        atomic = self._default_level() is not Consistency.EVENTUAL
        return Capabilities(
            atomic=atomic,
            unique_indexes=atomic,
            queries_in_transactions=atomic,
            native_types=True,
            snapshots=True,
        )

    def _default_level(self) -> Consistency:
        own = self._config.default_consistency
        return Consistency(in_effect(self.node.members, "default_consistency", own))

    def create_collection(
        self,
        name: str,
        schema: Schema | None,
        level: Consistency | None,
        native_types: bool = False,
        shard: bool = True,
    ) -> bool:
        level = level or self._default_level()
        if native_types:  # also for a local one: a downgraded node could not open it
            self.replicated.writer.proposer.require_upgrade(
                capabilities.NATIVE_TYPES, "use native types"
            )
        if level is Consistency.LOCAL:
            if self.part_of(name) is not None or self._names.exists(name):
                return False
            with self._names.changing(new=name):
                return self.part_of(name) is None and super().create_collection(
                    name, schema, level, native_types, shard
                )
        if level is Consistency.EVENTUAL:
            reject_unique(name, schema)
            reject_reserved(name)
        if not shard:  # earlier releases would not record it, so the replicas would differ
            is_new = self.part_of(name) is None
            proposer = self.replicated.writer.proposer
            supports = proposer.await_upgrade if is_new else proposer.supports
            shard = not supports(capabilities.UNSHARDED_COLLECTIONS)
        return not self._names.exists(name) and self.replicated.create_collection(
            name, schema, level, native_types, shard
        )

    def migrate_types(self, collection: Collection, types: Mapping[str, str]) -> None:
        self.replicated.writer.proposer.require_upgrade(
            capabilities.NATIVE_TYPES, "use native types"
        )
        super().migrate_types(collection, types)

    def rename_collection(self, name: str, new_name: str) -> bool:
        if self._current_part_of(name) is None:
            self.local_collection(name)  # a missing collection is reported first
            if self._current_part_of(new_name) is not None:
                return False
            with self._names.changing(name, new_name):
                return self.part_of(new_name) is None and super().rename_collection(name, new_name)
        self.replicated.writer.proposer.require_upgrade(
            capabilities.RENAMES, "rename a replicated collection"
        )
        return not self._names.exists(new_name) and self.replicated.rename_collection(
            name, new_name
        )

    def drop_collection(self, name: str) -> None:
        if self._current_part_of(name) is None:
            with self._names.changing(name):
                super().drop_collection(name)
        else:
            self._replicated.drop_collection(name)

    def apply(self, ops: Iterable[Op]) -> list[int]:
        """Passes the operations on one at a time, since an error is attributed to the last."""
        rest = iter(ops)
        first = next(rest, None)
        if first is None:
            return super().apply(())
        part = _backend_of(first[1])

        def of_one_part() -> Iterator[Op]:
            for op in chain([first], rest):
                if _backend_of(op[1]) is not part:
                    raise _several_parts()
                yield op

        return super().apply(of_one_part()) if part is self else part.apply(of_one_part())

    def load(self, collection: Collection, documents: Sequence[Document]) -> None:
        part = collection._backend
        load = super().load if part is self else part.load
        load(collection, documents)

    def intercept(self, call: Call) -> Any:
        if not call.method.takes_operations:
            return call.run()
        args = tuple(map(_listed, call.args))
        kwargs = {name: _listed(each) for name, each in call.kwargs.items()}
        part = self._common_part(collections_of(*args, *kwargs.values()))
        if part is None:
            return call.function(call.handle, *args, **kwargs)
        return call.method.invoke(part, *args, **kwargs)


def _checked(config: Config) -> tuple[ClusterConfig, str]:
    """Return the cluster's settings, and the absolute directory: the program may call chdir."""
    cluster = config.cluster
    if not isinstance(cluster, ClusterConfig) or config.data_dir is None:
        raise ConfigError(
            "a cluster node requires a ClusterConfig as cluster, and a data_dir for its Raft log"
        )
    if in_greenlet():
        raise ConfigError(
            "a cluster node cannot run under gevent or eventlet. Start it with "
            "`velocity serve`, and use velocity.connect here"
        )
    founders = len(cluster.names) if cluster.join is None else config.replication_factor
    voters = min(config.replication_factor, founders)
    if config.quorum_size is not None and config.quorum_size > voters:
        raise ConfigError(
            f"quorum_size must be at most the initial number of voters ({voters}), got "
            f"{config.quorum_size}"
        )
    return cluster, os.path.abspath(config.data_dir)


def _backend_of(collection: Collection) -> Backend:
    """An inline handle's own backend only forwards to that of its ordinary handle."""
    ordinary = getattr(collection, "_waiting", None)
    return (collection if ordinary is None else ordinary)._backend


def _several_parts() -> ConsistencyError:
    return ConsistencyError(
        "a batch or transaction cannot mix these consistency levels. Its collections must be all "
        "quorum or strong, all eventual, or all local"
    )


def _listed(given: Any) -> Any:
    """Copy an iterable to a list, for repeated iteration. The method rejects anything else."""
    return list(given) if isinstance(given, Iterable) else given
