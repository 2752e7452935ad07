"""Transaction: optimistic and serializable.

A transaction remembers what it has read: the stamps of documents and, for scans and counts, the
collection's change count. It keeps its writes back, but its own reads see them. The commit is one
batch of the engine: it checks every remembered stamp, then writes. If a check fails, it raises
ConflictError.

One thread at a time uses a transaction.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import partial
from types import TracebackType
from typing import TYPE_CHECKING, Any, NamedTuple, cast

from velocity._core.document import Document
from velocity._core.engine import (
    CASResult,
    CollectionBase,
    QueryResult,
    Scan,
    cas_result_of,
    validated_fields,
)
from velocity._core.errors import (
    ConflictError,
    DuplicateKeyError,
    NotFoundError,
    SchemaError,
    VelocityError,
)
from velocity._core.filter import Filter
from velocity._core.foreign import Fields, TimeToLive, plain
from velocity.py.api.overlay import OverlayScan, overlay_result
from velocity.py.embedded.dry_run import refuse_unstorable
from velocity.py.language.arguments import checked_count
from velocity.py.language.id_field import ID
from velocity.py.language.projections import projection_of
from velocity.py.language.updates import Change, read_update
from velocity.py.records.results import CASRequest
from velocity.py.values.equality import copied, fields_match, is_object
from velocity.py.values.ids import new_id
from velocity.py.values.ordering import is_integer

if TYPE_CHECKING:
    from velocity.py.api.database import VelocityDB

Op = tuple[str, CollectionBase, str | None, Fields | None, TimeToLive | None, int | None]


class _State(NamedTuple):
    """A document as the transaction sees it: None and 0 when it is not there."""

    document: Document | None
    version: int


class Transaction:
    """Reads and writes of any collections that take effect together when the block ends well:
    `with db.transaction() as tx: tx.update("users", "ada", {"age": 37})`. If the block's end raises
    ConflictError, nothing was written: run it again."""

    _range: Any = Scan  # what scans a range of a collection
    _search_check = "unchanged"  # the condition on a collection that was searched

    def __init__(self, db: VelocityDB) -> None:
        self._db = db
        self._ended = ""  # why it can no longer be used
        self._read: dict[tuple[str, str], _State] = {}  # as first read: repeatable
        self._written: dict[str, dict[str, _State]] = {}
        # Change counts at the first scan or count, each with its collection.
        self._counts: dict[str, tuple[CollectionBase, int]] = {}
        self._ops: list[Op] = []

    def __enter__(self) -> Transaction:
        self._check_active()
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        if self._ended:
            return
        if kind is None:
            self.commit()
        else:
            self.rollback()

    def commit(self) -> None:
        """Check all reads and apply all writes as one batch. Raises ConflictError: run again."""
        self._commit()

    def _commit(self) -> list[int]:
        """The engine's result for each write."""
        self._check_active()
        self._ended = "was committed"
        ops: list[Op] = []
        for handle, count in self._counts.values():
            ops.append((self._search_check, handle, None, None, None, count))
        for (name, id), state in self._read.items():
            stamp = 0 if state.document is None else state.document._stamp
            ops.append(("check", self._db.collection(name), id, None, None, stamp))
        return self._db._engine.apply(ops + self._ops)[len(ops) :]

    def rollback(self) -> None:
        """Forget the writes; a later call on the transaction raises VelocityError."""
        self._check_active()
        self._ended = "was rolled back"

    def get(self, collection: str, id: str, default: Any = None) -> Any:
        """The document, with this transaction's own writes, or `default`."""
        document = _given(self._state(collection, id))
        return default if document is None else document

    def get_many(self, collection: str, ids: Iterable[str]) -> list[Document | None]:
        """As the collection's, with this transaction's own writes."""
        if isinstance(ids, str) or not isinstance(ids, Iterable):
            raise SchemaError(f"get_many takes an iterable of ids, not {type(ids).__name__}")
        return [_given(self._state(collection, id)) for id in ids]

    def contains(self, collection: str, id: str) -> bool:
        """Whether there is such a document."""
        return self._state(collection, id).document is not None

    def insert(
        self,
        collection: str,
        id: str | Document,
        fields: Fields | None = None,
        *,
        ttl: TimeToLive | None = None,
    ) -> int:
        """As the collection's insert; DuplicateKeyError is raised here, not at the commit."""
        id, fields = _named(id, fields)
        if self._state(collection, id).document is not None:
            raise DuplicateKeyError(f"collection {collection!r} has a document {id!r} already")
        return self._write("insert", collection, id, fields, ttl)

    def add(self, collection: str, fields: Fields, *, ttl: TimeToLive | None = None) -> str:
        """Insert under a new id, and return that id."""
        id = new_id()
        self.insert(collection, id, fields, ttl=ttl)
        return id

    def put(
        self,
        collection: str,
        id: str | Document,
        fields: Fields | None = None,
        *,
        ttl: TimeToLive | None = None,
    ) -> int:
        """Insert or replace; returns the version that it will have. Also put(name, document)."""
        id, fields = _named(id, fields)
        return self._write("put", collection, id, fields, ttl)

    def replace(
        self,
        collection: str,
        id: str | Document,
        fields: Fields | None = None,
        *,
        ttl: TimeToLive | None = None,
    ) -> int:
        """As the collection's replace; NotFoundError is raised here, not at the commit."""
        id, fields = _named(id, fields)
        self._present(collection, id)
        return self._write("replace", collection, id, fields, ttl)

    def update(
        self,
        collection: str,
        id: str,
        fields: Fields | Sequence[Mapping[str, Any]],
        *,
        ttl: TimeToLive | None = None,
        array_filters: Sequence[Mapping[str, Any]] | None = None,
    ) -> int:
        """As the collection's update, on what this transaction sees."""
        if isinstance(fields, (list, tuple)):
            changes: Any = plain(fields, self._db._engine.default)
        else:
            changes = self._object("fields", fields)
        return self._change(collection, id, read_update(changes, None, array_filters), ttl)

    def _change(self, collection: str, id: str, change: Change, ttl: TimeToLive | None) -> int:
        old = self._present(collection, id).to_dict()
        return self._write("rewrite", collection, id, change.apply(old, id), ttl)

    def delete(self, collection: str, id: str) -> bool:
        """Delete; returns whether it was there."""
        if self._state(collection, id).document is None:
            return False
        self._delete(collection, id)
        return True

    def compare_and_swap(
        self,
        collection: str,
        id: str | CASRequest,
        expected: Fields | None = None,
        value: Fields | None = None,
        expected_version: int | None = None,
        replace: bool = False,
        ttl: TimeToLive | None = None,
    ) -> CASResult:
        """As the collection's, on what this transaction sees."""
        if isinstance(id, CASRequest):
            return self.compare_and_swap(collection, *vars(id).values())
        document, version = self._state(collection, id)
        changes = self._object("value", value)
        if expected is not None:
            expected = self._object("expected", expected)
        expected_version = plain(expected_version)
        if expected_version is not None and not is_integer(expected_version):
            kind = type(expected_version).__name__
            raise SchemaError(f"expected_version must be an int, not {kind}")
        if expected is None and not expected_version:
            holds = document is None
        else:
            holds = document is not None and expected_version in (None, version)
            holds = holds and fields_match(document or {}, expected or {})
        current = None if document is None else copied(document.to_dict())
        if not holds:
            return cas_result_of(False, version, current)
        new = dict(changes) if current is None or replace else {**current, **changes}
        kind = "put" if current is None else "replace" if replace else "rewrite"
        version = self._write(kind, collection, id, new, ttl)
        written = self._present(collection, id).to_dict()
        return cas_result_of(True, version, copied(written))

    def scan(
        self,
        collection: str,
        prefix: str | None = None,
        start: str | None = None,
        end: str | None = None,
        reverse: bool = False,
        limit: int | None = None,
    ) -> Iterator[Document]:
        """As the collection's scan, with the writes made so far.

        Any other writer's change to the collection before the commit is a conflict.
        """
        self._remember_count(collection)
        handle = self._db.collection(collection)
        most = checked_count("limit", limit)
        written = self._written.get(collection, {})
        own = {id: state.document for id, state in written.items()}
        bounds = handle._bounds(prefix, start, end)
        ranges = partial(self._range, handle)
        return OverlayScan(ranges, bounds, reverse, most, own, _copied, self._check_active)

    def find(
        self,
        collection: str,
        filter: Mapping[str, Any] | None = None,
        sort: str | Sequence[Any] | None = None,
        limit: int | None = None,
        offset: int = 0,
        fields: Iterable[str] | None = None,
    ) -> QueryResult:
        """As the collection's find, with the writes made so far; conflicts as scan's."""
        self._remember_count(collection)
        handle = self._db.collection(collection)
        written = self._written.get(collection)
        if not written:
            return handle.find(filter, sort, limit, offset, fields)
        found = [each for each in handle.find(filter) if each.id not in written]
        wanted = Filter({} if filter is None else filter)
        ours = (_given(state) for state in written.values() if _matches(state, wanted))
        found += [each for each in ours if each is not None]
        return overlay_result(found, sort, limit, offset, projection_of(fields, filter or {}))

    def find_one(
        self,
        collection: str,
        filter: Mapping[str, Any] | None = None,
        sort: str | Sequence[Any] | None = None,
        *,
        fields: Iterable[str] | None = None,
    ) -> Document | None:
        """The first document that find gives, or None."""
        return next(iter(self.find(collection, filter, sort, 1, 0, fields)), None)

    def count(self, collection: str, filter: Mapping[str, Any] | None = None) -> int:
        """As the collection's count, with the writes made so far; conflicts as scan's."""
        self._remember_count(collection)
        total = self._db.collection(collection).count(filter)
        written = self._written.get(collection)
        if written:
            wanted = Filter({} if filter is None else filter)
            for id, state in written.items():
                before = self._read[collection, id]
                total += _matches(state, wanted) - _matches(before, wanted)
        return total

    def _object(self, what: str, fields: Any) -> Mapping[str, Any]:
        """Fields with values of ours; of a Document what its `fields` are now."""
        if isinstance(fields, Document):  # what is expected of it is what was read
            fields = fields.to_dict() if what == "expected" else fields.fields
        known = plain(fields, self._db._engine.default)
        if not is_object(known):
            raise SchemaError(f"{what}: wants an object, not {type(fields).__name__}")
        return cast(Mapping[str, Any], known)

    def _check_active(self) -> None:
        if self._ended:
            raise VelocityError(f"the transaction {self._ended}: start another")

    def _remember_count(self, collection: str) -> None:
        """Before the read it guards. An older count stays: a change since is a conflict anyway."""
        self._check_active()
        handle = self._db.collection(collection)
        if collection not in self._counts:
            self._counts[collection] = handle, handle.change_count

    def _state(self, collection: str, id: str) -> _State:
        self._check_active()
        if not isinstance(collection, str) or not isinstance(id, str):
            self._db.collection(collection).get(id)  # says what is wrong with them
        written = self._written.get(collection)
        if written is not None and id in written:
            return written[id]
        state = self._read.get((collection, id))
        if state is None:
            document = self._db.collection(collection).get(id)
            state = _State(document, 0 if document is None else document.version)
            self._read[collection, id] = state
        return state

    def _remember(self, collection: str, document: Document) -> None:
        """As if the document had been read by its id. Raises ConflictError if another one was."""
        self._check_active()
        found = _State(document, document.version)
        read = self._read.setdefault((collection, document.id), found).document
        if read is None or read._stamp != document._stamp:
            raise ConflictError(f"{collection} {document.id!r} changed while it was read")

    def _present(self, collection: str, id: str) -> Document:
        document = self._state(collection, id).document
        if document is None:
            raise NotFoundError(f"collection {collection!r} has no document {id!r}")
        return document

    def _fitted(self, op: Op) -> Mapping[str, Any]:
        """The fields as the operation would store them. Raises SchemaError when it may not."""
        kind, handle, id, fields, ttl, _ = op
        own = validated_fields(handle, cast(str, id), cast(Any, fields), kind != "rewrite")
        if ttl is not None:
            refuse_unstorable(self._db._engine, (kind, handle, id, own, ttl, None))
        return own

    def _delete(self, collection: str, id: str) -> None:
        self._ops.append(("delete", self._db.collection(collection), id, None, None, None))
        self._written.setdefault(collection, {})[id] = _State(None, 0)

    def _has_deleted(self, collection: str, id: str) -> bool:
        written = self._written.get(collection, {}).get(id)
        return written is not None and written.document is None

    def _write(
        self, kind: str, collection: str, id: str, fields: Fields | None, ttl: TimeToLive | None
    ) -> int:
        """Keep a write back; the version that the document will have."""
        version = self._state(collection, id).version + 1
        handle = self._db.collection(collection)
        own = self._fitted((kind, handle, id, self._object("fields", fields), ttl, None))
        self._ops.append((kind, handle, id, own, ttl, None))
        document = Document(id, own)._as_version(version)
        self._written.setdefault(collection, {})[id] = _State(document, version)
        return version


def _named(id: str | Document, fields: Fields | None) -> tuple[str, Fields | None]:
    """An id and fields, also of a Document alone."""
    if fields is None and isinstance(id, Document):
        return id.id, id.fields
    return id, fields  # type: ignore[return-value]  # what is no id is refused where it is used


def _given(state: _State) -> Document | None:
    """The document for the program: a copy of one written here, which will be committed."""
    return None if state.document is None else _copied(state.document)


def _copied(document: Document) -> Document:
    if document.created is not None:
        return document
    return Document(document.id, copied(document.to_dict()))._as_version(document.version)


def _matches(state: _State, wanted: Filter) -> bool:
    document = state.document
    return document is not None and wanted.matches({**document.fields, ID: document.id})
