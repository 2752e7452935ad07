"""NodeSnapshot: the quorum and strong collections of a node, at one applied position."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Any

from velocity._core.errors import (
    ConsistencyError,
    DatabaseClosedError,
    HistoryLostError,
    NotFoundError,
    QueryError,
    SchemaError,
    collection_not_found,
    snapshot_revoked,
)
from velocity.py.api.backend import BackendSnapshot
from velocity.py.api.collection import Collection
from velocity.py.api.database import VelocityDB
from velocity.py.api.methods import Method
from velocity.py.cluster.conversation import NodeConversation
from velocity.py.cluster.raft.members import REPLICA_META
from velocity.py.records.enums import Consistency
from velocity.py.rpc.dispatch import WireCall, execute_on
from velocity.py.rpc.session import Session, handle_of
from velocity.py.rpc.snapshot_backend import RpcSnapshot, RpcSnapshotCollection
from velocity.py.rpc.snapshots import ImplicitSnapshot
from velocity.py.server.requirements import requirements

if TYPE_CHECKING:
    from velocity.py.cluster.replicated import ReplicatedBackend


class NodeSnapshot(RpcSnapshot):
    """A snapshot of the node's replica, with every write that the cluster has acknowledged.

    Its reads need no other node. With `collections`, it is the implicit snapshot of only those.
    `local` has the names of the node's local collections.
    """

    def __init__(
        self,
        database: ReplicatedBackend,
        collections: Sequence[Collection] = (),
        local: Sequence[str] = (),
    ) -> None:
        super().__init__(database)
        self._node, self._local = database.node, local
        self._implicit = [(each.name, each._number) for each in collections]
        self._handles: dict[str, Collection] = {}  # they keep the plans of their queries
        self._node.before_read(database.config.timeout)
        self._source = self._node.replica.reading(self._open)

    def _open(self, replica: VelocityDB) -> BackendSnapshot:
        if self._implicit:
            return ImplicitSnapshot([handle_of(replica, *each) for each in self._implicit])
        return self._node.replica.between_entries(replica._backend.snapshot)

    def close(self) -> None:
        self._closed = True
        self._source.close()

    def list_collections(self) -> list[str]:
        with self._reading():
            return list(filter(self._includes, self._source.list_collections()))

    def collection(self, name: str) -> Collection:
        if self._implicit:
            handle = self._source.collection(name)
        else:
            with self._reading():
                handle = self._in_replica(name)
        return RpcSnapshotCollection(self, name, handle._number, handle._level)

    def conversation(self) -> NodeConversation:
        return NodeConversation(self)

    def _read(
        self,
        method: Method,
        collection: Collection,
        args: Sequence[Any],
        kwargs: Mapping[str, Any],
        session: Any,
    ) -> Any:
        call = WireCall(method, (collection.name, collection._number), list(args), dict(kwargs))
        with self._reading():
            if method.takes_pipeline:
                self._check_joins(call)
            return execute_on(self._in_replica(collection.name), call, session or Session())

    @contextmanager
    def _reading(self) -> Iterator[None]:
        self._check_open()
        if divergence := self._node.divergence:
            raise HistoryLostError(f"the snapshot was revoked: {divergence}")
        try:
            yield
        except DatabaseClosedError:
            self._check_open()
            cause = f"node {self._node.name!r} has replaced or closed its replica"
            raise snapshot_revoked(cause) from None

    def _includes(self, name: str) -> bool:
        try:
            with suppress(HistoryLostError):  # it was dropped later
                self._in_replica(name)
        except ConsistencyError, NotFoundError:
            return False
        return True

    def _in_replica(self, name: str) -> Collection:
        if isinstance(name, str) and name in self._handles:
            return self._handles[name]
        if name == REPLICA_META:
            raise collection_not_found(name)
        try:
            handle = self._source.collection(name)
        except NotFoundError:
            if name in self._local:
                raise _not_included(name, Consistency.LOCAL) from None
            raise
        if handle.consistency is Consistency.EVENTUAL:  # the replica has only its definition
            raise _not_included(name, Consistency.EVENTUAL)
        return self._handles.setdefault(name, handle)

    def _check_joins(self, call: WireCall) -> None:
        """Reject a pipeline that names a collection outside the snapshot, which would be empty."""
        with suppress(QueryError, SchemaError):  # the call is invalid, and reports that
            for _, name in requirements(call, self.default):
                if name == REPLICA_META:
                    raise collection_not_found(name)
                with suppress(NotFoundError):
                    self._in_replica(str(name))


def _not_included(name: str, level: Consistency) -> ConsistencyError:
    return ConsistencyError(
        f"a snapshot of a cluster has only quorum and strong collections, but {name!r} is "
        f"{level.value}",
        remedy="Read it through the database instead",
    )
