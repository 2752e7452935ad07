"""The backend and the collection handle of a database whose calls run elsewhere: on a server
(client/remote.py), or through the Raft log (cluster/replicated.py)."""

import threading
from abc import abstractmethod
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from typing import Any, Protocol, cast

from velocity._core.document import Document
from velocity._core.engine import (
    EditDeclinedError,
    QueryResult,
    make_documents,
    records_of,
)
from velocity._core.errors import DuplicateKeyError, QueryError, database_closed
from velocity._core.limits import release
from velocity.py.api.backend import Backend, BackendSnapshot, DocumentScan, Op, unsupported
from velocity.py.api.collection import Collection, Filter, Level
from velocity.py.api.dataframes.columns import ColumnSource
from velocity.py.api.handles import CollectionHandle
from velocity.py.api.methods import METHODS, Call, Method, Target
from velocity.py.api.reads.cursor import Batch, Batches, checked_size
from velocity.py.api.reads.paged_scan import PagedScan
from velocity.py.language.arguments import any_ties
from velocity.py.language.id_field import ID
from velocity.py.language.upsert import equalities
from velocity.py.records.enums import Consistency
from velocity.py.records.index_info import IndexDefinition, IndexInfo, signed_fields
from velocity.py.rpc.requests import UNCHANGED, request_for
from velocity.py.schema.definition import Schema
from velocity.py.wire.collection_numbers import is_native_number


class WriteCount(threading.local):
    """Counts the current thread's calls that may have written."""

    count = 0


class SharedWriteCount:
    """Like WriteCount, for all threads together."""

    count = 0


class RemoteScan(PagedScan):
    """A scan that fetches its pages. Each is valid until the caller's next write."""

    def __init__(
        self,
        backend: RpcBackend,
        collection: Collection,
        *arguments: Any,
        consistency: Level = None,
    ) -> None:
        super().__init__(*arguments)
        self._backend, self._collection = backend, collection
        self._level = {} if consistency is None else {"consistency": consistency}
        self._writes = -1  # the write count when the page was fetched

    def _fetch(self, size: int) -> tuple[list[Any], bool]:
        self._writes = self._backend.writes.count
        arguments = self._low, self._high, self._reverse, size, self._ids
        page, more = self._backend.call("scan_page", self._collection, *arguments, **self._level)
        return list(page), more  # the page is a list of ids, or a QueryResult

    def _is_current(self) -> bool:
        return self._writes == self._backend.writes.count and not self._backend.closed


class Conversation(Protocol):
    """A sequence of calls that share one session (rpc/session.py)."""

    def send(self, method: Method, collection: Collection, kwargs: Mapping[str, Any]) -> Any:
        """Run a call and return its result."""

    def end(self, is_idle: bool) -> None:
        """End the session. Idempotent. `is_idle` means that it has nothing open."""


class RemoteBatches:
    """Opens a cursor with the first fetch. A later fetch in another session raises an error."""

    def __init__(
        self,
        conversation: Conversation,
        collection: Collection,
        query: Mapping[str, Any],
        size: Any,
        consistency: Any,
    ) -> None:
        self._conversation, self._collection = conversation, collection
        self._opening = {**query, "batch_size": checked_size("batch_size", size)}
        self._level = {} if consistency is None else {"consistency": consistency}
        self._number = 0
        self._is_exhausted = False

    def fetch(self) -> Batch:
        if self._number:
            method, kwargs = METHODS["read_cursor"], {"number": self._number}
        else:
            method, kwargs = METHODS["open_cursor"], self._opening
        reply = self._conversation.send(method, self._collection, {**kwargs, **self._level})
        results, more = (reply.documents, reply.has_more) if type(reply) is QueryResult else reply
        self._number, self._is_exhausted = self._number + 1, not more
        return results, more

    def close(self) -> None:
        self._conversation.end(self._is_exhausted)


def named_ops(ops: Iterable[Op]) -> list[list[Any]]:
    """Return operations as they are sent: with the names and numbers of their collections."""
    return [[kind, [each.name, each._number], *rest] for kind, each, *rest in ops]


class RpcBackend(Backend):
    """Implements each primitive as a call of the wire protocol."""

    def __init__(self) -> None:
        self.writes: WriteCount | SharedWriteCount = WriteCount()

    @abstractmethod
    def send(
        self,
        method: Method,
        collection: Collection | None,
        args: Sequence[Any],
        kwargs: Mapping[str, Any],
        session: Any = None,
    ) -> Any:
        """Run a call where the data is, and return its result. `session` is a Conversation's."""

    def call(
        self, name: str, collection: Collection | None = None, /, *args: Any, **kwargs: Any
    ) -> Any:
        """Like `send`, but takes the method's name in the method table."""
        return self.send(METHODS[name], collection, args, kwargs)

    def conversation(self) -> Conversation:
        """Begin a session in which a cursor stays open between calls."""
        raise unsupported("cursor")

    def implicit_snapshot(self, collections: Sequence[Collection]) -> BackendSnapshot | None:
        """Open a snapshot for the reads of one call. None: this backend reads one state itself."""
        return None

    def intercept(self, call: Call) -> Any:
        if not call.method.push_down:
            return call.run()
        collection = call.handle if call.method.target is Target.COLLECTION else None
        return self.send(call.method, collection, call.args, call.kwargs)

    def prepare_for_tasks(self) -> None:
        self.writes = SharedWriteCount()

    def list_collections(self) -> list[str]:
        names: list[str] = self.call("list_collections")
        return names

    def create_collection(
        self,
        name: str,
        schema: Schema | None,
        level: Consistency | None,
        native_types: bool = False,
        shard: bool = True,
    ) -> bool:
        option = {"native_types": True} if native_types else {}
        if not shard:
            option["shard"] = False
        try:
            self.call("create_collection", None, name, schema, consistency=level, **option)
        except DuplicateKeyError:
            return False
        return True

    def create_unsharded_collection(
        self, name: str, schema: Schema | None, level: Consistency | None
    ) -> bool:
        return self.create_collection(name, schema, level, shard=False)

    def create_native_collection(
        self, name: str, schema: Schema | None, level: Consistency | None, shard: bool
    ) -> bool:
        return self.create_collection(name, schema, level, True, shard)

    def is_unsharded(self, collection: Collection) -> bool:
        return not self.call("shard", collection)

    def mark_unsharded(self, collection: Collection) -> None:
        """It sends the whole definition, in case the collection has just been dropped."""
        options = {"consistency": collection.consistency, "if_not_exists": True, "shard": False}
        if not collection._is_legacy:
            options["native_types"] = True
        self.call("create_collection", None, collection.name, collection.schema, **options)

    def rename_collection(self, name: str, new_name: str) -> bool:
        try:
            self.call("rename_collection", None, name, new_name)
        except DuplicateKeyError:
            return False
        return True

    def drop_collection(self, name: str) -> None:
        self.call("drop_collection", None, name)

    def schema(self, collection: Collection) -> Schema | None:
        schema: Schema | None = self.call("schema", collection)
        return schema

    def evolve(self, collection: Collection, schema: Schema | None) -> None:
        self.call("evolve", collection, schema)

    def migrate_types(self, collection: Collection, types: Mapping[str, str]) -> None:
        self.call("migrate_types", collection, types)

    def indexes(self, collection: Collection) -> list[IndexInfo]:
        indexes: list[IndexInfo] = self.call("indexes", collection)
        return indexes

    def create_index(self, collection: Collection, index: IndexDefinition) -> None:
        fields = list(signed_fields(index.fields))
        self.call("create_index", collection, fields, index.unique, index.where, index.name)

    def drop_index(self, collection: Collection, name: str) -> None:
        self.call("drop_index", collection, name)

    def read(self, collection: Collection, ids: list[str]) -> list[Document | None]:
        documents: list[Document | None] = self.call("get_many", collection, ids)
        return documents

    def scan(
        self,
        collection: Collection,
        low: bytes,
        high: bytes | None,
        reverse: bool = False,
        limit: int | None = None,
        ids: bool = False,
    ) -> DocumentScan:
        return RemoteScan(self, collection, low, high, reverse, limit, ids)

    def find(
        self,
        collection: Collection,
        filter: Mapping[str, Any],
        sort: Any = None,
        skip: int = 0,
        limit: int | None = None,
    ) -> list[Document]:
        found: QueryResult = self.call("find", collection, filter, sort, limit, skip)
        return found.documents

    def validate(self, op: Op) -> Mapping[str, Any]:
        kind, collection, id, fields, ttl, _ = op
        stored: Mapping[str, Any] = self.call("validate", collection, kind, id, fields, ttl)
        return stored

    def apply(self, ops: Iterable[Op]) -> list[int]:
        if self.closed:
            raise database_closed()
        named = named_ops(ops)
        versions: list[int] = self.call("commit", None, named) if named else []
        release(named)
        return versions

    def load(self, collection: Collection, documents: Sequence[Document]) -> None:
        packable = make_documents(records_of(documents))  # they share one name dictionary
        self.call("load", collection, QueryResult(packable, False, 0))

    def change_count(self, collection: Collection) -> int:
        count: int = self.call("change_count", collection)
        return count


def first_match(collection: Collection, filter: Any, sort: Any) -> Document | None:
    """Collection._first_match on an RpcBackend. `find_one` is faster, but can miss a match that
    moves within an index, which only the process that has the data can detect."""
    found = collection.find_one(filter, sort=any_ties(sort))
    if found is None:
        found = cast(RpcBackend, collection._backend).call("first_match", collection, filter, sort)
    return found


class DocumentCalls(Protocol):
    """The fast path of a collection's reads and writes by id (requests.py)."""

    edits: bool  # whether `request` accepts an EDIT, which can raise EditDeclinedError

    def request(self, method: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        """Return the result of the collection's method of this name."""


class RpcCollection(CollectionHandle):
    """Sends each call as its request (requests.py)."""

    _backend: RpcBackend
    _documents: DocumentCalls
    _known_level: int | None = None  # constant, and read on first use
    _is_legacy = False

    def __init__(self, backend: RpcBackend, name: str, number: int) -> None:
        super().__init__(backend, name, number)
        self._is_legacy = not is_native_number(number)

    @property
    def _level(self) -> int:
        if self._known_level is None:
            self._known_level = int(self._backend.call("level", self))
        return self._known_level

    def _first_match(self, filter: Filter, sort: Any) -> Document | None:
        return first_match(self, filter, sort)

    def _intercept(
        self,
        method: Method,
        function: Callable[..., Any],
        args: tuple[Any, ...],
        kwargs: dict[str, Any],
    ) -> Any:
        if not kwargs and method.name in UNCHANGED and not method.bounded:  # needs no conversion
            return self._documents.request(method.name, args, kwargs)
        method, args, kwargs, fast, decode = request_for(self, method, args, kwargs)
        if fast is not None:
            try:
                result = self._documents.request(fast[0], fast[1], fast[2])
                return result if decode is None else decode(result)
            except EditDeclinedError:
                pass
        if not method.push_down:
            return function(self, *args, **kwargs)
        result = self._backend.send(method, self, args, kwargs)
        return result if decode is None else decode(result)

    def get(self, id: str, default: Any = None, *, consistency: Level = None) -> Any:
        if consistency is None:
            return self._documents.request("get", (id, default), {})
        return super().get(id, default, consistency=consistency)

    def _insert_unless_found(self, filter: Mapping[str, Any], insert: Op, strict: bool) -> bool:
        """Send an upsert that fails on a match, so that it is ordered with all other upserts."""
        _, _, id, fields, ttl, _ = insert
        assert id is not None
        if ID in equalities(filter or {}):
            return bool(self.insert(id, fields, ttl=ttl))
        update = {"$set": {ID: id}, "$setOnInsert": fields}
        try:
            if self.consistency is Consistency.EVENTUAL:  # which has no claims
                return bool(self.update_where(filter, update, upsert=True))
            return (
                self.find_one_and_update(filter, update, upsert=True, return_new=False, ttl=ttl)
                is None
            )
        except QueryError as error:
            if error.code != "id_mismatch":
                raise
            return False

    @contextmanager
    def _one_state(self, others: Iterable[str] = (), idles: bool = False) -> Iterator[Collection]:
        snapshot = self._backend.implicit_snapshot([self, *map(self._sibling, others)])
        if snapshot is None:
            yield self
        else:
            with closing(snapshot):
                yield snapshot.collection(self.name)

    def _columnar(self, call: str, filter: Filter, fields: Any) -> tuple[ColumnSource, Filter]:
        if filter is not None:  # the matches arrive in one reply
            return super()._columnar(call, filter, fields)
        with self._one_state() as state:
            return Collection._columnar(state, call, filter, fields)

    def _batches(self, query: Mapping[str, Any], size: Any, consistency: Level) -> Batches:
        return RemoteBatches(self._backend.conversation(), self, query, size, consistency)

    def _scan_at(self, consistency: Level, *arguments: Any) -> Iterator[Document]:
        return RemoteScan(self._backend, self, *arguments, False, consistency=consistency)

    def _scan_arguments(self, *args: Any, **kwargs: Any) -> Any:
        return self._backend.call("scan", self, *args, **kwargs)  # which checks the collection
