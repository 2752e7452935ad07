"""ReplicatedBackend: a node's quorum and strong collections. Reads use the local replica, and
writes go through the Raft log."""

from __future__ import annotations

import functools
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext, suppress
from typing import TYPE_CHECKING, Any

from velocity._core.document import Document
from velocity._core.errors import (
    DatabaseClosedError,
    NotFoundError,
)
from velocity._core.limits import remaining
from velocity._core.waiting import PendingRequest, TaskWait, steady_clock
from velocity.py.api.backend import Admin, Capabilities, Op
from velocity.py.api.collection import Collection, Level
from velocity.py.api.methods import METHODS, WIRE_METHODS, Access, Method
from velocity.py.api.queue.served import serve_call
from velocity.py.api.reads.watch import Watch
from velocity.py.api.writes.bulk import delete_all
from velocity.py.cluster.conversation import NodeConversation
from velocity.py.cluster.node import sizes
from velocity.py.cluster.node.admission import admit_at_once, headroom
from velocity.py.cluster.node.node import Node
from velocity.py.cluster.queue import ReplicatedJobStore
from velocity.py.cluster.snapshot import NodeSnapshot
from velocity.py.cluster.state.replica import Failure
from velocity.py.cluster.writes import steps
from velocity.py.cluster.writes.completions import commit_jobs, has_jobs
from velocity.py.cluster.writes.writer import Writer, arguments_of
from velocity.py.config.settings import NAME_LEASE, Config
from velocity.py.embedded.collection import EmbeddedCollection, direct
from velocity.py.records.change_event import ChangeEvent
from velocity.py.records.staleness import Stale, stale
from velocity.py.rpc.backend import RpcBackend, RpcCollection, named_ops
from velocity.py.rpc.dispatch import WireCall, execute
from velocity.py.rpc.requests import WRITES, method_arguments, with_lists
from velocity.py.rpc.session import HANDLERS, Session, handle_of

if TYPE_CHECKING:
    from velocity.py.records.index_info import IndexDefinition
    from velocity.py.runtime.runner import Runner
    from velocity.py.schema.definition import Schema

SERVED_MAX = 256  # cached handles for clients' calls, including those of dropped collections
CLEARED_AT_ONCE = 4096  # documents in one entry; the longest ids still fit
WEAK = {"local", "eventual"}  # read levels that need no read barrier


class LogWrites:
    """The DocumentCalls of a replicated collection. Writes by id are most of a log's entries, so
    their encoders are prepared."""

    edits = False

    def __init__(self, backend: ReplicatedBackend, collection: Collection) -> None:
        self._backend, self._collection = backend, collection
        self._proposer = proposer = backend.writer.proposer
        self._encoders = {
            method: proposer.encoder(METHODS[method], collection) for method in WRITES
        }

    def _message(self, method: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> bytes:
        return self._encoders[method](*method_arguments(method, args, kwargs))

    def _write(self, method: str, message: bytes) -> Any:
        try:
            return self._backend.writer.write_deterministic(
                METHODS[method], self._collection, message
            )
        finally:
            self._backend.writes.count += 1

    def request(self, method: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        if method not in WRITES:
            return self._backend.send(METHODS[method], self._collection, args, kwargs)
        return self._write(method, self._message(method, args, kwargs))

    def _may_propose(self, method: str, message: bytes) -> bool:
        """Whether a call may be proposed as it is, without any wait besides that for its entry."""
        backend, name = self._backend, self._collection.name
        args, kwargs = arguments_of(message)
        if not backend.writer.is_ready(method, args, kwargs):
            return False
        if self._proposer.needs_extra_acks(name):
            return False
        extra = sizes.of_call(backend.node, method, name, args, kwargs)
        return admit_at_once(backend.node, len(message), extra, adds=not METHODS[method].removes)

    async def request_in_task(
        self, runner: Runner, method: str, args: tuple[Any, ...], kwargs: dict[str, Any]
    ) -> Any:
        backend, loop = self._backend, runner.loop()
        message = self._message(method, args, kwargs)
        if not self._may_propose(method, message):
            return await runner.wait(self._write, method, message)  # those waits take a thread
        call = PendingRequest(
            message, loop, TaskWait(loop), steady_clock() + backend.config.timeout
        )
        backend.node.submit_soon(backend.node.writes, call)
        await call.request
        backend.writes.count += 1
        if type(call.reply) is Failure:
            raise call.reply.error
        return call.reply


class ReplicatedCollection(RpcCollection):
    """A collection that all nodes have."""

    _backend: ReplicatedBackend

    def __init__(self, backend: ReplicatedBackend, name: str, number: int) -> None:
        super().__init__(backend, name, number)
        self._documents = LogWrites(backend, self)
        self._node = backend.node
        self._local: EmbeddedCollection | None = None
        self._store: ReplicatedJobStore | None = None

    def get(self, id: str, default: Any = None, *, consistency: Level = None) -> Any:
        if consistency is None and self._node.can_read_locally():
            try:
                return self._in_replica().get(id, default)
            except DatabaseClosedError:  # a snapshot is replacing that replica
                pass
        found = self._backend.call("get", self, id, consistency=consistency)
        return default if found is None else found

    @functools.wraps(Collection.find_one)
    def find_one(self, *args: Any, **kwargs: Any) -> Document | None:
        if "consistency" not in kwargs and self._node.can_read_locally():
            try:
                return self._in_replica().find_one(*args, **kwargs)
            except DatabaseClosedError:  # a snapshot is replacing that replica
                pass
        return super().find_one(*args, **kwargs)

    def __getitem__(self, id: str) -> Document:
        local = self._local
        if local is not None and self._node.can_read_locally():
            try:
                return local[id]
            except DatabaseClosedError:  # a snapshot has replaced that replica
                self._local = None
        return super().__getitem__(id)

    @property
    def _stale(self) -> bool:
        try:
            return self._node.replica.reading(lambda _: self._in_replica()._stale)
        except NotFoundError:
            return True

    def _known_schema(self) -> Schema | None:
        return self._node.replica.reading(lambda _: self._in_replica()._known_schema())

    def _transaction_scope(self) -> str:
        return "replicated"

    def _revalidate(self, ops: Sequence[Op]) -> list[int]:
        results: list[int] = self._backend.call("revalidate", None, named_ops(ops))
        return results

    def _job_store(self) -> ReplicatedJobStore:
        if self._store is None:
            self._store = ReplicatedJobStore(self)
        return self._store

    def _candidate_ids(self, filter: Mapping[str, Any]) -> Iterator[str]:
        self._node.before_read(self._backend.config.timeout)
        try:
            yield from self._in_replica()._candidate_ids(filter)
        except DatabaseClosedError, NotFoundError:  # the replica was replaced, or is behind
            yield from super()._candidate_ids(filter)

    def _clear(self) -> None:
        """Delete in many entries, between which other calls take effect."""
        self._node.before_read(self._backend.config.timeout)
        ids = self._node.replica.reading(lambda _: self._in_replica()._ids())
        delete_all(self, ids, CLEARED_AT_ONCE)

    def _in_replica(self) -> EmbeddedCollection:
        """The same collection in this node's replica."""
        replica, local = self._node.replica, self._local
        if local is None or local._engine is not replica.engine:
            self._local = local = direct(handle_of(replica.db, self.name, self._number))
        return local


class ReplicatedBackend(RpcBackend):
    """The part of ConsistencyRouter for quorum and strong collections."""

    capabilities = Capabilities(native_types=True)
    admin = Admin()  # NodeBackend has the one for all parts

    def __init__(self, node: Node, config: Config) -> None:
        super().__init__()
        self.node, self.default = node, config.default
        self._config, self._closed = config, False
        self.writer = Writer(node, config)
        self.needs_extra_acks = self.writer.proposer.needs_extra_acks
        self._served = functools.lru_cache(SERVED_MAX)(
            functools.partial(ReplicatedCollection, self)
        )

    @property
    def config(self) -> Config:
        return self._config

    @property
    def closed(self) -> bool:
        return self._closed

    def close(self) -> None:
        self._closed = True
        self.writer.proposer.close()

    def collection(self, name: str) -> Collection:
        return ReplicatedCollection(
            self, name, self.node.replica.reading(lambda db: db[name]._number)
        )

    def watch(
        self,
        collection: Collection,
        filter: Mapping[str, Any] | None,
        since: int | ChangeEvent | None,
    ) -> Watch:
        self.node.read_barrier(self._config.timeout)
        local = handle_of(self.node.replica.db, collection.name, collection._number)
        return local.watch(filter, since)

    def create_index(self, collection: Collection, index: IndexDefinition) -> None:
        with self._defining(lambda db: index.name in sizes.index_names(db[collection.name])):
            steps.prepare_index(self.writer.proposer, collection, index)
            super().create_index(collection, index)

    def evolve(self, collection: Collection, schema: Schema | None) -> None:
        with self._defining(lambda db: db[collection.name].schema == schema):
            steps.prepare_schema(self.writer.proposer, collection, schema)
            super().evolve(collection, schema)
        steps.complete_fill(self.writer.proposer, collection)

    def create_collection(self, name: str, *args: Any, **kwargs: Any) -> bool:
        with self._defining(lambda db: name in db):
            return super().create_collection(name, *args, **kwargs)

    def _defining(self, exists: Callable[[Any], bool]) -> AbstractContextManager[None]:
        """Let a program repeat its definitions when it starts, even if the cluster is full."""
        with suppress(NotFoundError):
            if self.node.replica.reading(exists):
                return headroom()
        return nullcontext()

    def conversation(self) -> NodeConversation:
        return NodeConversation(self)

    def implicit_snapshot(self, collections: Sequence[Collection]) -> NodeSnapshot:
        return NodeSnapshot(self, collections)

    def is_ready_for_queue(self, call: dict[str, Any], size: int) -> bool:
        """As ReplicatedJobStore.is_ready."""
        store = self._served(*call["collection"])._job_store()
        return store.is_ready(WIRE_METHODS[call["method"]].queue_verb, call["args"], size)

    def serve(self, call: WireCall, session: Session) -> Any:
        """Run a client's call. Its collection may be newer than this node's replica, so its number
        is only checked when the call runs."""
        handle = None if call.collection is None else self._served(*call.collection)
        if handle is not None and (verb := call.method.queue_verb):
            return serve_call(handle._job_store(), verb, call.args)
        if call.method.name == "backfill":  # enters the log as an update
            return HANDLERS["backfill"](handle, session, *call.args)
        in_batches = call.method.writes_documents and "batch_size" in call.kwargs
        if in_batches or call.method._is_prepared:  # several entries
            return call.method.invoke(handle, *call.args, **call.kwargs)
        return self.send(call.method, handle, call.args, call.kwargs, session)

    def send(
        self,
        method: Method,
        collection: Collection | None,
        args: Sequence[Any],
        kwargs: Mapping[str, Any],
        session: Session | None = None,
    ) -> Any:
        """`session` is the calling client's session, or None for a call in this process."""
        if method.access is Access.READ:
            return self._read(method, collection, args, kwargs, session)
        if method.name == "clear" and isinstance(collection, ReplicatedCollection):
            return collection._clear(*args, **kwargs)
        if remaining() is not None:
            args, kwargs = with_lists(args, kwargs)
        try:
            if method.commits and has_jobs(args[0]):
                return commit_jobs(self.writer, method, args[0])
            result = self.writer.write(method, collection, args, kwargs)
        finally:
            self.writes.count += 1  # this thread's scans see what it wrote
        if method._ends_handles:
            time.sleep(NAME_LEASE)  # clients may use their cached handles for that long
        return result

    def _read(
        self,
        method: Method,
        collection: Collection | None,
        args: Sequence[Any],
        kwargs: Mapping[str, Any],
        session: Session | None,
    ) -> Any:
        weak = str(kwargs.get("consistency")) in WEAK
        lag = self.node.lag() if weak else 0.0
        target = None if collection is None else (collection.name, collection._number)
        if weak:
            if self.node.divergence or not (self.node.left or self.node.failure):
                self.node.check_serving()  # a replica that is only stale can still be read
        else:
            key = None
            if target is not None and method.by_id == "one" and args:
                key = self.node.replica.quorum_read_key(*target, args[0])
            self.node.before_read(self._config.timeout, key)
        call = WireCall(method, target, list(args), dict(kwargs))
        found = self.node.replica.reading(lambda db: execute(db, call, session or Session()))
        return Stale(lag, found) if lag and session else stale(lag, found)
