"""ReplicatedBackend: a node's quorum and strong collections. Reads use the local replica, and
writes go through the Raft log."""

from __future__ import annotations

import functools
import inspect
import time
from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from velocity._core.document import Document
from velocity._core.errors import (
    ConsistencyError,
    DatabaseClosedError,
    NotFoundError,
    UnavailableError,
)
from velocity._core.waiting import Call, TaskWait, steady_clock
from velocity.py.api.backend import Admin, Capabilities
from velocity.py.api.collection import Collection, Level
from velocity.py.api.filtered_writes import CompiledUpdate
from velocity.py.api.methods import METHODS, Access, Method
from velocity.py.backends.direct import DirectCollection, direct
from velocity.py.client.fast_arguments import WRITES, method_arguments
from velocity.py.client.fast_path import Documents
from velocity.py.client.rpc import RpcBackend, RpcCollection
from velocity.py.cluster.node.node import CALL_MAX, Node
from velocity.py.cluster.state.replica import Failure
from velocity.py.config.settings import Config
from velocity.py.embedded.watch import Watch
from velocity.py.language.projections import returned_part
from velocity.py.records.change_event import ChangeEvent
from velocity.py.records.enums import Consistency
from velocity.py.records.operation import BatchOperation
from velocity.py.records.results import Compare
from velocity.py.records.staleness import Stale, stale
from velocity.py.server.dispatch import WireCall, execute
from velocity.py.server.session import Session, handle_of
from velocity.py.wire.values import EncodeCall, call_encoder

if TYPE_CHECKING:
    from velocity.py.runtime.runner import Runner

# These choose among matches. The calling node finds candidates, so the others need not search.
CHOOSING, LIMITED = {"find_one_and_delete", "find_one_and_update"}, {"delete_where", "update_where"}
UPDATE_ARGUMENT = {"find_one_and_update": "update", "update_where": "fields"}
FEW, FEW_MAX = 4, 256  # candidates for a call that takes one document
SERVED_MAX = 256  # cached handles for clients' calls, including those of dropped collections
BY_ID = {"__contains__", "__getitem__", "get"}  # reads of one document
WEAK = {"local", "eventual"}  # read levels that need no read barrier


class LogWrites:
    """The DocumentCalls of a replicated collection. Writes by id are most of a log's entries, so
    their encoders are prepared."""

    IN_TASKS = Documents.IN_TASKS - {"get"}

    def __init__(self, backend: ReplicatedBackend, collection: Collection) -> None:
        self._backend, self._collection = backend, collection
        self._names = [collection.name]
        self._encoders = {verb: backend.encoder(METHODS[verb], collection) for verb in WRITES}

    def ask(self, verb: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        args, kwargs = method_arguments(verb, args, kwargs)
        if verb not in WRITES:
            return self._backend.send(METHODS[verb], self._collection, args, kwargs)
        return self._backend.propose(self._encoders[verb](args, kwargs), self._names)

    async def ask_in_task(
        self, runner: Runner, verb: str, args: tuple[Any, ...], kwargs: dict[str, Any]
    ) -> Any:
        backend, loop = self._backend, runner.loop()
        if backend.needs_extra_acks(self._collection.name):  # waiting for them takes a thread
            return await runner.wait(self.ask, verb, args, kwargs)
        message = self._encoders[verb](*method_arguments(verb, args, kwargs))
        call = Call(message, loop, TaskWait(loop), steady_clock() + backend.config.timeout)
        backend.node.write_soon(call)
        await call.request
        backend.writes.count += 1
        if type(call.reply) is Failure:
            raise call.reply.error
        return call.reply


class ReplicatedCollection(RpcCollection):
    """A collection that all nodes have."""

    def __init__(self, backend: ReplicatedBackend, name: str, number: int) -> None:
        super().__init__(backend, name, number)
        self._documents = LogWrites(backend, self)
        self._node, self._can_read_locally = backend.node, backend.node.can_read_locally
        self._local: DirectCollection | None = None

    def get(self, id: str, default: Any = None, *, consistency: Level = None) -> Any:
        if consistency is not None or not self._can_read_locally():
            found = self._backend.call("get", self, id, consistency=consistency)
            return default if found is None else found
        return self._in_replica().get(id, default)

    def __getitem__(self, id: str) -> Document:
        local, can_read_locally = self._local, self._can_read_locally
        if local is not None and can_read_locally():
            try:
                return local[id]
            except DatabaseClosedError:  # a snapshot has replaced that replica
                self._local = None
        return super().__getitem__(id)

    @property
    def _stale(self) -> bool:
        try:
            return self._in_replica()._stale
        except NotFoundError:
            return True

    def _transaction_scope(self) -> str:
        return "replicated"

    def _in_replica(self) -> DirectCollection:
        """The same collection in this node's replica."""
        replica, local = self._node.replica, self._local
        if local is None or local._engine is not replica.engine:
            self._local = local = direct(handle_of(replica.db, self.name, self._number))
        return local


class ReplicatedBackend(RpcBackend):
    """The part of NodeBackend for quorum and strong collections."""

    capabilities = Capabilities(queries_in_transactions=False)
    admin = Admin()  # NodeBackend has the one for all parts

    def __init__(self, node: Node, config: Config) -> None:
        super().__init__()
        self.node, self.default = node, config.default
        self._config, self._closed = config, False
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

    def collection(self, name: str) -> Collection:
        return ReplicatedCollection(self, name, self.node.replica.db[name]._number)

    def watch(
        self,
        collection: Collection,
        filter: Mapping[str, Any] | None,
        since: int | ChangeEvent | None,
    ) -> Watch:
        self.node.read_barrier(self._config.timeout)
        local = handle_of(self.node.replica.db, collection.name, collection._number)
        return local.watch(filter, since)

    def serve(self, call: WireCall, session: Session) -> Any:
        """Run a client's call. Its collection may be newer than this node's replica, so its number
        is only checked when the call runs."""
        handle = None if call.collection is None else self._served(*call.collection)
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
        limited = method.name in LIMITED and kwargs.get("limit") is not None
        if collection is not None and (method.name in CHOOSING or limited):
            rest = dict(kwargs)
            fields = rest.pop("fields", None) if method.name in CHOOSING else None
            if fields is None:
                return self._write_chosen(method, collection, args, rest)
            part = returned_part(fields)  # applied here, so the log need not have it
            return part(self._write_chosen(method, collection, args, rest))
        if method.name == "commit" and any(op[0] in ("unchanged", "unwritten") for op in args[0]):
            raise ConsistencyError(
                "a transaction on replicated collections can read documents only by id. Use "
                "scan, find and count outside the transaction, or on local collections"
            )
        return self._write(method, collection, args, kwargs)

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
        if not weak:
            key = None
            if collection is not None and method.name in BY_ID and args:
                key = self.node.replica.quorum_read_key(collection.name, args[0])
            self.node.read_barrier(self._config.timeout, key)
        call = WireCall(method, _named(collection), list(args), dict(kwargs))
        found = execute(self.node.replica.db, call, session or Session())
        return Stale(lag, found) if lag and session else stale(lag, found)

    def _write_chosen(
        self, method: Method, collection: Collection, args: Sequence[Any], kwargs: Mapping[str, Any]
    ) -> Any:
        """Choose documents here, and have all nodes take those that still match.

        A call that takes one document proposes a few, in case concurrent calls take some first, and
        more after each failure.
        """
        given = _signature(method.name).bind(None, *args, **kwargs).arguments
        rest = {name: value for name, value in given.items() if name not in ("self", "filter")}
        filter, limit = given.get("filter"), given.get("limit")
        end, few = time.monotonic() + self._config.timeout, FEW
        while True:
            most = few if limit is None else limit
            found = collection.find(filter, given.get("sort"), most, fields=())
            ids = [document.id for document in found.documents]
            if not ids and not given.get("upsert"):
                if method.name in UPDATE_ARGUMENT:  # an invalid update raises even without a match
                    update = given[UPDATE_ARGUMENT[method.name]]
                    CompiledUpdate(collection, update, filter, given.get("array_filters")).change()
                return None if limit is None else 0
            if ids:  # no upsert: other documents may match when these no longer do
                these = {"$and": [filter or {}, {"_id": {"$in": ids}}]}
                options = {name: value for name, value in rest.items() if name != "upsert"}
                taken = self._write(method, collection, [these], options)
            else:
                taken = self._write(method, collection, [filter], rest)
            if isinstance(taken, Document) or taken or not ids:  # an empty document is false
                return taken
            if time.monotonic() > end:
                raise UnavailableError(
                    f"{method.name} timed out: too many conflicts with concurrent writes. No "
                    "document was changed. Retry the call",
                    "not-applied",
                )
            few = min(2 * few, FEW_MAX)

    def _write(
        self,
        method: Method,
        collection: Collection | None,
        args: Sequence[Any],
        kwargs: Mapping[str, Any],
    ) -> Any:
        message = self.encoder(method, collection)((*args,), dict(kwargs))
        return self.propose(message, _written(method, collection, args, kwargs))

    def needs_extra_acks(self, name: str) -> bool:
        """Whether a collection's writes wait for more nodes than a majority."""
        size = self._config.quorum_size
        if size is None or size <= len(self.node.members.voters) // 2 + 1:
            return False
        db = self.node.replica.db
        return name in db and db[name].consistency is Consistency.QUORUM

    def encoder(self, method: Method, collection: Collection | None) -> EncodeCall:
        """Encodes the calls of a method for the log."""
        head: dict[str, Any] = {"method": method.wire}
        if collection is not None:
            head["collection"] = _named(collection)
        return call_encoder(head, self.default, CALL_MAX)

    def propose(self, message: bytes, written: list[str]) -> Any:
        """Append an encoded call to the Raft log, and return its result.

        `written` names the collections that the call changes.
        """
        timeout, size = self._config.timeout, self._config.quorum_size
        end = steady_clock() + timeout
        try:
            reply = self.node.write(message, timeout)
        finally:
            self.writes.count += 1  # this thread's scans see what it wrote
        if size and any(map(self.needs_extra_acks, written)):
            self.node.await_acks(size, max(0.0, end - steady_clock()))
        return reply


def collections_of(*given: Iterable[Any]) -> list[Any]:
    """The collections that operations and comparisons name. Anything else is rejected later."""
    named = []
    for part in (part for each in given if isinstance(each, Iterable) for part in each):
        if isinstance(part, (Compare, BatchOperation)):
            named.append(part.collection)
        elif isinstance(part, Mapping) and "collection" in part:
            named.append(part["collection"])
    return named


def _named(collection: Collection | None) -> list[Any] | None:
    return None if collection is None else [collection.name, collection._number]


def _written(
    method: Method, collection: Collection | None, args: Sequence[Any], kwargs: Mapping[str, Any]
) -> list[Any]:
    """The names of the collections that a write changes."""
    if collection is not None:
        return [collection.name]
    if method.name == "commit":
        return [op[1][0] for op in args[0]]
    return collections_of(*args, *kwargs.values())


@functools.cache
def _signature(name: str) -> inspect.Signature:
    return inspect.signature(getattr(Collection, name))
