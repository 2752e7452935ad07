"""The quorum and strong collections of a node: it reads them itself, and writes in the log."""

from __future__ import annotations

import functools
import inspect
import time
from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, cast

from velocity._core.document import Document
from velocity._core.errors import ConsistencyError, DatabaseClosedError, UnavailableError
from velocity._core.foreign import Default
from velocity._core.waiting import Call, TaskWait, steady_clock
from velocity.py.api.methods import READS
from velocity.py.api.signatures import method_signature
from velocity.py.client.collection import RemoteCollection
from velocity.py.client.database import RemoteDatabase
from velocity.py.client.fast_path import WRITES, Documents, as_method
from velocity.py.client.pool import DedicatedConnection, Pool
from velocity.py.cluster.node.node import CALL_MAX, Node
from velocity.py.cluster.state.replica import Failure
from velocity.py.config.settings import Config
from velocity.py.embedded.collection import Collection
from velocity.py.embedded.watch import Watch
from velocity.py.language.projections import returned_part
from velocity.py.records.change_event import ChangeEvent
from velocity.py.records.enums import Consistency
from velocity.py.records.operation import BatchOperation
from velocity.py.records.results import Compare
from velocity.py.records.staleness import Stale, stale
from velocity.py.server.dispatch import execute, refuse_unknown
from velocity.py.server.session import Session, handle_of
from velocity.py.wire.values import EncodeCall, call_encoder

if TYPE_CHECKING:
    from velocity.py.runtime.runner import Runner

# These choose among matches. The calling node finds candidates, so the others need not search.
CHOOSING, LIMITED = {"find_one_and_delete", "find_one_and_update"}, {"delete_where", "update_where"}
FEW, FEW_MAX = 4, 256  # documents that are chosen where one is wanted
BY_ID = {"__contains__", "__getitem__", "get"}  # reads of one document
WEAK = {"local", "eventual"}  # levels of reads that take what this node has


class _Here:
    """What RemoteDatabase asks of its connections: there are none."""

    addresses = ()

    def __init__(self) -> None:
        self.closed = False

    def close(self) -> None:
        self.closed = True


class _Documents:
    """Takes the place of client/hot.py, which speaks with a server's core. Writes of documents are
    most of what a log has, so they go there in few steps."""

    IN_TASKS = Documents.IN_TASKS - {"get"}

    def __init__(self, collection: ReplicatedCollection) -> None:
        self._collection, self._db = collection, collection._replicated
        named = [collection._name, collection._number]
        self._encoders = {
            verb: self._db._encoder({"method": verb, "collection": named}) for verb in WRITES
        }

    def confirm(self) -> bool:
        return False

    def ask(self, verb: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        args, kwargs = as_method(verb, args, kwargs)
        if verb not in WRITES or self._db.needs_extra_acks(self._collection._name):
            return self._collection._call(verb, *args, **kwargs)
        return self._db._write_message(self._encoders[verb](args, kwargs))

    async def ask_in_task(
        self, runner: Runner, verb: str, args: tuple[Any, ...], kwargs: dict[str, Any]
    ) -> Any:
        """The same of a write, for which no thread waits."""
        db, loop = self._db, runner.loop()
        if db.needs_extra_acks(self._collection._name):
            return await runner.wait(self.ask, verb, args, kwargs)
        args, kwargs = as_method(verb, args, kwargs)
        message = self._encoders[verb](args, kwargs)
        call = Call(message, loop, TaskWait(loop), steady_clock() + db._config.timeout)
        db._node.write_soon(call)
        await call.request
        db._writes.count += 1
        if type(call.reply) is Failure:
            raise call.reply.error
        return call.reply


class ReplicatedCollection(RemoteCollection):
    """A collection that all nodes have."""

    def __init__(self, db: ReplicatedDatabase, name: str, number: int) -> None:
        super().__init__(db, name, number)
        self._replicated = db
        self._documents = cast(Documents, _Documents(self))
        self._node, self._has_all = db._node, db._node.can_read_locally
        self._here: Collection | None = None

    def get(
        self, id: str, default: Any = None, *, consistency: Consistency | str | None = None
    ) -> Any:
        if consistency is not None or not self._has_all():
            found = self._call("get", id, consistency=consistency)
            return default if found is None else found
        return self._find_here().get(id, default)

    def __getitem__(self, id: str) -> Document:
        here, can_read_locally = self._here, self._has_all
        if here is not None and can_read_locally():
            try:
                return here[id]
            except DatabaseClosedError:  # a snapshot has taken the place of that replica
                self._here = None
        return super().__getitem__(id)

    def _find_here(self) -> Collection:
        """The same collection in this node's replica."""
        replica, here = self._node.replica.db, self._here
        if here is None or here._engine is not replica._engine:
            self._here = here = handle_of(replica, self._name, self._number)
        return here

    def watch(
        self,
        filter: Mapping[str, Any] | None = None,
        since: int | ChangeEvent | None = None,
    ) -> Watch:
        self._node.read_barrier(self._replicated.config.timeout)
        return Watch(self._find_here(), filter, since)


class ReplicatedDatabase(RemoteDatabase):
    """The replicated collections. Reads happen here, writes in the log."""

    _collection_type = ReplicatedCollection

    def __init__(self, node: Node, config: Config) -> None:
        super().__init__(cast(Pool, _Here()), cast(Default, config.default))
        self._node, self._config = node, config

    @property
    def config(self) -> Config:  # type: ignore[override]
        return self._config

    def collection_of(self, name: str, number: int) -> RemoteCollection:
        """What a client's handle is of; calls refuse one that was dropped."""
        known = self._remote.get(name)
        if known is None or known._number != number:
            known = self._collection_type(self, name, number)
        return known

    def _call(
        self,
        method: str,
        collection: Any = None,
        args: Sequence[Any] = (),
        kwargs: Mapping[str, Any] | None = None,
        line: DedicatedConnection | None = None,
    ) -> Any:
        """line: the Session of the client that calls, if one does."""
        if method in CHOOSING and kwargs and "fields" in kwargs:  # not for the log: cut here
            rest = dict(kwargs)
            part = returned_part(rest.pop("fields"))
            return part(self._chosen(method, collection, args, rest))
        if method in CHOOSING or (method in LIMITED and (kwargs or {}).get("limit") is not None):
            return self._chosen(method, collection, args, kwargs or {})
        head: dict[str, Any] = {"method": method}
        if collection is not None:
            head["collection"] = [collection.name, collection._number]
        kwargs = dict(kwargs or {})
        if method in READS or method in ("flush", "compact"):
            weak = str(kwargs.get("consistency")) in WEAK
            lag = self._node.lag() if weak else 0.0
            if not weak and method != "_collection":
                document = self._one_document(method, collection, args)
                self._node.read_barrier(self.config.timeout, document)
            session = cast(Session, line) if line else Session()
            call = {**head, "kwargs": kwargs, "args": list(args)}
            found = execute(self._node.replica.db, call, session)
            return Stale(lag, found) if lag and line else stale(lag, found)
        if method == "_apply" and any(op[0] in ("unchanged", "unwritten") for op in args[0]):
            raise ConsistencyError(
                "a transaction on replicated collections reads documents by id: scans, finds and "
                "counts are for local ones"
            )
        return self._write(head, args, kwargs)

    def _one_document(self, method: str, collection: Any, args: Sequence[Any]) -> Any:
        """What a read of a quorum collection is about, if that is one document."""
        if method not in BY_ID or not args:
            return None
        return self._node.replica.quorum_read_key(collection.name, args[0])

    def _chosen(
        self, method: str, collection: Any, args: Sequence[Any], kwargs: Mapping[str, Any]
    ) -> Any:
        """Choose documents here, and have all nodes take those that still match.

        Where one is wanted, a few are chosen, in case that others are quicker: the more so the more
        often that happened.
        """
        given = _signature(method).bind(None, *args, **kwargs).arguments
        rest = {name: value for name, value in given.items() if name not in ("self", "filter")}
        filter, limit, end = (
            given.get("filter"),
            given.get("limit"),
            time.monotonic() + self.config.timeout,
        )
        few = FEW
        while True:
            most = few if limit is None else limit
            found = collection.find(filter, given.get("sort"), most, fields=())
            ids = [document.id for document in found.documents]
            if not ids and not given.get("upsert"):
                return None if limit is None else 0
            head = {"method": method, "collection": [collection.name, collection._number]}
            if ids:  # no upsert: other documents may match when these no longer do
                these = {"$and": [filter or {}, {"_id": {"$in": ids}}]}
                options = {name: value for name, value in rest.items() if name != "upsert"}
                taken = self._write(head, [these], options)
            else:
                taken = self._write(head, [filter], rest)
            if isinstance(taken, Document) or taken or not ids:  # an empty document is false
                return taken
            if time.monotonic() > end:
                raise UnavailableError(f"{method}: others are quicker each time", "not-applied")
            few = min(2 * few, FEW_MAX)

    def _write(self, head: dict[str, Any], args: Sequence[Any], kwargs: dict[str, Any]) -> Any:
        """head: the call's method, and its collection if it has one."""
        refuse_unknown(head["method"], head.get("collection"))
        end = steady_clock() + self._config.timeout
        reply = self._write_message(self._encoder(head)((*args,), kwargs))
        if self._config.quorum_size and any(
            map(self.needs_extra_acks, _named_in(head, args, kwargs))
        ):
            self._node.await_acks(self._config.quorum_size, max(0.0, end - steady_clock()))
        return reply

    def needs_extra_acks(self, name: str) -> bool:
        """Whether a collection's writes wait for more nodes than a majority."""
        size = self._config.quorum_size
        if size is None or size <= len(self._node.members.voters) // 2 + 1:
            return False
        db = self._node.replica.db
        return name in db and db.collection(name).consistency is Consistency.QUORUM

    def _encoder(self, fields: dict[str, Any]) -> EncodeCall:
        return call_encoder(fields, self._engine.default, CALL_MAX)

    def _write_message(self, message: bytes) -> Any:
        try:
            return self._node.write(message, self._config.timeout)
        finally:
            self._writes.count += 1  # scans of this thread see what it wrote


def collections_of(*given: Iterable[Any]) -> list[Any]:
    """The collections that operations and conditions name. What is neither is refused later."""
    named = []
    for part in (part for each in given if isinstance(each, Iterable) for part in each):
        if isinstance(part, (Compare, BatchOperation)):
            named.append(part.collection)
        elif isinstance(part, Mapping) and "collection" in part:
            named.append(part["collection"])
    return named


def _named_in(head: dict[str, Any], args: Sequence[Any], kwargs: dict[str, Any]) -> list[Any]:
    """The collections that a write is about."""
    if "collection" in head:
        return [head["collection"][0]]
    if head["method"] == "_apply":
        return [op[1][0] for op in args[0]]
    return collections_of(*args, *kwargs.values())


@functools.cache
def _signature(method: str) -> inspect.Signature:
    return method_signature(getattr(Collection, method), first=("self",))
