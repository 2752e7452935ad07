"""ConsistencyRouter: sends each call on a cluster node to the part that holds its collection.

    level      part                       a write                       a read
    local      the router's own engine    stays on this node            reads this node
    eventual   state/eventual.py          is applied here, and enters   reads this node
                                          the Raft log afterwards
    quorum     replicated.py              goes through the Raft log,    waits for earlier writes; a
                                          and waits for `quorum_size`   get only for its document's
    strong     replicated.py              goes through the Raft log     waits for earlier writes

A handle belongs to one part, so only the calls that name collections are routed. In this module,
the part None is the local one, and `super()` calls it. The catalog of all other levels is in the
Raft log.
"""

from collections.abc import Iterable, Iterator, Sequence
from itertools import chain
from operator import itemgetter
from typing import Any

from velocity._core.document import Document
from velocity._core.errors import (
    ConsistencyError,
    NotFoundError,
)
from velocity.py.api.backend import Backend, BackendSnapshot, Capabilities, Op
from velocity.py.api.collection import Collection
from velocity.py.api.database import VelocityDB
from velocity.py.api.methods import Call
from velocity.py.cluster.local_names import LocalNames
from velocity.py.cluster.node.node import Node
from velocity.py.cluster.raft.members import REPLICA_META, is_internal
from velocity.py.cluster.raft.settings import in_effect
from velocity.py.cluster.replicated import ReplicatedBackend
from velocity.py.cluster.snapshot import NodeSnapshot
from velocity.py.cluster.state.collections import replicated_output
from velocity.py.cluster.state.eventual import reject_reserved, reject_unique
from velocity.py.cluster.writes.writer import collections_of
from velocity.py.config.settings import Config
from velocity.py.embedded.backend import EmbeddedBackend
from velocity.py.embedded.collection import EmbeddedCollection
from velocity.py.records.enums import Consistency
from velocity.py.rpc.dispatch import WireCall, execute
from velocity.py.rpc.session import Session
from velocity.py.schema.definition import Schema


class LocalCollection(EmbeddedCollection):
    """A collection of one node only."""

    __slots__ = ()
    _backend: ConsistencyRouter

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


class ConsistencyRouter(EmbeddedBackend):
    """A Backend with collections of all four levels. NodeBackend starts and stops its node."""

    node: Node

    def __init__(self, config: Config) -> None:
        super().__init__(config, LocalCollection)

    def _attach(self) -> None:
        """Add the parts that the node replicates, once it has started."""
        node = self.node
        self._names = LocalNames(node, self.engine, super().rename_collection)
        self.eventual = node.state.eventual
        self.replicated = ReplicatedBackend(node, self._config)
        self._replicated = VelocityDB(backend=self.replicated)

    # --- the part of a collection ---

    def part_of(self, name: object) -> VelocityDB | None:
        """Return the part that holds a replicated collection, according to this node's state.

        Returns None for a local, missing or invalid name.
        """
        if not isinstance(name, str) or name == REPLICA_META:
            return None
        if name in self.eventual.numbers:
            return self.eventual
        try:
            level = self.node.replica.inspecting(itemgetter(name))._level
        except NotFoundError:
            return None
        if level != Consistency.EVENTUAL._level:
            return self._replicated  # quorum or strong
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

    # --- calls on documents ---

    def collection(self, name: str) -> Collection:
        part = self.part_of(name)
        if part is self._replicated and self.node.must_catch_up:
            self.node.catch_up(self._config.timeout)
            part = self.part_of(name)
        if part is None:
            try:
                return self.local_collection(name)
            except NotFoundError:
                if (part := self._current_part_of(name)) is None:
                    raise
        return part._handle(name)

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

    def intercept(self, call: Call) -> Any:
        if not call.method.takes_operations:
            return call.run()
        args = tuple(map(_listed, call.args))
        kwargs = {name: _listed(each) for name, each in call.kwargs.items()}
        part = self._common_part(collections_of(*args, *kwargs.values()))
        if part is None:
            return call.function(call.handle, *args, **kwargs)
        return call.method.invoke(part, *args, **kwargs)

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

    def snapshot(self) -> NodeSnapshot:
        return NodeSnapshot(self.replicated, local=super().list_collections())

    # --- calls on the catalog ---

    def create_collection(
        self,
        name: str,
        schema: Schema | None,
        level: Consistency | None,
        native_types: bool = False,
        shard: bool = True,
    ) -> bool:
        level = level or self._default_level()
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
        return not self._names.exists(name) and self.replicated.create_collection(
            name, schema, level, native_types, shard
        )

    def _default_level(self) -> Consistency:
        own = self._config.default_consistency or Consistency.STRONG
        return Consistency(in_effect(self.node.members, "default_consistency", own))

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

    def list_collections(self) -> list[str]:
        self.node.read_barrier(self._config.timeout)
        self._names.rename_displaced()
        replicated = set(self.node.replica.inspecting(VelocityDB.list_collections))
        replicated.discard(REPLICA_META)
        return sorted({*super().list_collections(), *replicated})

    def rename_collection(self, name: str, new_name: str) -> bool:
        if self._current_part_of(name) is None:
            self.local_collection(name)  # a missing collection is reported first
            if self._current_part_of(new_name) is not None:
                return False
            with self._names.changing(name, new_name):
                return self.part_of(new_name) is None and super().rename_collection(name, new_name)
        return not self._names.exists(new_name) and self.replicated.rename_collection(
            name, new_name
        )

    def drop_collection(self, name: str) -> None:
        if self._current_part_of(name) is None:
            with self._names.changing(name):
                super().drop_collection(name)
        else:
            self._replicated.drop_collection(name)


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
