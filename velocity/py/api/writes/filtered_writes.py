"""Writes that depend on what they read: update operators, claims and writes by filter.

Each reads documents, computes the change, and writes it on the condition that their commit
timestamps are unchanged. After a conflict it retries, as attempts.py describes. This is the general
path for the updates that the core declines (value/edit.h), and for other backends.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import nullcontext, suppress
from typing import TYPE_CHECKING, Any

from velocity._core.arguments import as_object
from velocity._core.document import Document
from velocity._core.engine import EditDeclinedError, simple_update_fields
from velocity._core.errors import (
    NOTHING_CHANGED,
    ConflictError,
    DuplicateKeyError,
    NotFoundError,
    SchemaError,
    UniqueError,
    document_exists,
)
from velocity._core.foreign import TimeToLive, plain
from velocity._core.limits import LongList, checked
from velocity.py.api.backend import IF_PRESENT, Op, OpKind
from velocity.py.api.writes.attempts import OPTIMISTIC_MAX
from velocity.py.api.writes.outcomes import finishing
from velocity.py.language.arguments import checked_count, checked_update
from velocity.py.language.id_field import ID
from velocity.py.language.updates import Change, read_update
from velocity.py.language.upsert import equalities, new_document
from velocity.py.values.clock import unused_stamp
from velocity.py.values.equality import values_equal

if TYPE_CHECKING:
    from velocity.py.api.collection import Collection

EXACT_MAX = 3  # attempts that search again if a match was removed, before it is skipped
STRICT_MAX = 10  # attempts at an upsert that allows no other write between search and insert
APPLICATION_LEASE = 5.0  # seconds for which a lock counts while the application's code may run
REVALIDATED_MAX = 10_000  # documents that the later attempts of a write may validate in vain
# After these, edits are repeated on the general path, which determines the error to report.
EDIT_FAILURES = EditDeclinedError, SchemaError, UniqueError


Filter = Mapping[str, Any]
Write = tuple[OpKind, Any]  # the kind of an operation, and its fields
# Gets the document that a claim would delete, and returns the result in its place, or raises to
# prevent the write. It is called again after a conflict.
BeforeWrite = Callable[[Document], Any]


class CompiledUpdate:
    """An update that is parsed on first use: the core computes simple ones without that.

    Attributes:
        is_validated: Whether only `write_of` and `apply` give the right results, because they run
            the application's code. A backend must not apply `given` itself.
        lease: That of the locks under which they may run.
    """

    __slots__ = ("_change", "_collection", "given")

    is_validated = False
    lease: float | None = None

    def __init__(
        self, collection: Collection, update: Any, filter: Filter | None, array_filters: Any
    ) -> None:
        self._collection = collection
        self.given = update, filter, array_filters
        self._change: Change | None = None

    def change(self) -> Change:
        """Raises QueryError if the update is invalid."""
        if self._change is None:
            update, filter, array_filters = self.given
            default = self._collection._backend.default
            if isinstance(update, (list, tuple)):
                update = plain(update, default)
            else:
                update = checked_update(update, default)
                array_filters = plain(array_filters, default)
            self.given = update, filter, array_filters  # `default` may have consumed an iterator
            self._change = read_update(*self._collection._checked(self.given, SchemaError))
        return self._change

    def validate(self) -> None:
        """Raise QueryError if the update is invalid."""
        if self.edit_program() is None:
            self.change()

    def edit_program(self, document: Document | None = None) -> Any:
        """The update as the core applies it to this or any document, or None if it cannot."""
        update, filter, array_filters = self.given
        return self._collection._edit_program(update, document, filter, array_filters)

    def new_document(self, filter: Filter) -> Document:
        """Return the document that an upsert inserts."""
        return new_document(filter, self.change())

    def write_of(self, document: Document) -> Write:
        """An "update" with the fields to merge, or a "rewrite" with all new fields."""
        update, _, array_filters = self.given
        merged = simple_update_fields(document, update) if array_filters is None else None
        if merged is not None:
            return "update", merged
        return "rewrite", self.change().apply(document.fields, document.id)

    def apply(self, document: Document, ttl: TimeToLive | None) -> Document | None:
        """Return the updated document, or None if it has changed since it was read."""
        if (program := self.edit_program(document)) is not None:
            with suppress(*EDIT_FAILURES):
                return self._collection._rewrite(document, program, ttl)
        kind, fields = self.write_of(document)
        return self._collection._rewrite(document, fields, ttl, kind == "update")


class FilteredWrite:
    """A call of `update_where` or, without an update, of `delete_where`."""

    def __init__(
        self,
        collection: Collection,
        filter: Filter,
        update: CompiledUpdate | None,
        limit: int | None,
    ) -> None:
        self.filter, self.update, self.limit = filter, update, checked_count("limit", limit)
        self.name = "delete_where" if update is None else "update_where"
        self.lease = None if update is None else update.lease
        self._collection, self._attempts = collection, 0

    def attempt(
        self, found: Sequence[Document], apply: Callable[[Iterable[Op]], list[int]]
    ) -> int | None:
        """Write the matches in one batch. Return their number, or None to search again."""

        def write(required: bool) -> int:
            # A generator, so that other threads can run between two documents.
            results = apply(self.operation(each, required) for each in checked(found))
            return len(results) - results.count(0)

        return self.commit(len(found), write)

    def commit(self, found: int, write: Callable[[bool], int]) -> int | None:
        """Like `attempt`, with a function that writes `found` matches and returns the count.

        Documents that have been removed by then are skipped. If the limit has excluded other
        matches, the first attempts require all documents, so that those matches replace them.
        """
        truncated = 0 < found == self.limit
        required = truncated and self._attempts < EXACT_MAX
        self._attempts += 1
        try:
            count = write(required)
        except ConflictError:
            is_slow = self.update is not None and self.update.is_validated
            if is_slow and (self._attempts - OPTIMISTIC_MAX) * found > REVALIDATED_MAX:
                raise self.given_up(f"all {self._attempts} attempts") from None
            return None
        return count if count or not truncated else None

    def operation(self, document: Document, required: bool) -> Op:
        write: Write = ("delete", None) if self.update is None else self.update.write_of(document)
        kind = write[0] if required else IF_PRESENT[write[0]]
        return kind, self._collection, document.id, write[1], None, document._stamp

    def given_up(self, attempts: str) -> ConflictError:
        return ConflictError(
            f"cannot write the matching documents in {self._collection.name!r}: {attempts} "
            "conflicted with concurrent writes",
            effect=NOTHING_CHANGED,
            remedy="Retry, or pass batch_size to write fewer documents at a time",
        )


def update_document(
    collection: Collection,
    id: str,
    update: CompiledUpdate,
    ttl: TimeToLive | None,
) -> int:
    """Update one document, and return its new version."""
    with collection._attempts("update", update.lease) as attempts:
        while attempts.begin() and (document := collection._get_for_write(id)) is not None:
            if (written := update.apply(document, ttl)) is not None:
                return written.version
    update.change()  # an invalid update is reported first
    raise collection._not_found(id)


def update_first(
    collection: Collection,
    update: CompiledUpdate,
    sort: Any,
    upsert: bool,
    return_new: bool,
    ttl: TimeToLive | None,
) -> Document | None:
    """Collection.find_one_and_update, for an update that has the filter."""
    filter = update.given[1] or {}
    inserts = 0
    with collection._race("find_one_and_update", update.lease) as attempts:
        while attempts.begin():
            if (old := collection._first_match(filter, sort)) is not None:
                if (written := update.apply(old, ttl)) is not None:
                    return written if return_new else old
                attempts.note_conflict(old.id)
                continue
            update.change()  # an invalid update is reported even without a match
            if not upsert:
                return None
            new = update.new_document(filter)
            insert: Op = "insert", collection, new.id, new.fields, ttl, None
            arguments = filter, insert, inserts < STRICT_MAX
            if not return_new:
                if _inserts(collection._insert_unless_found, *arguments):
                    return None
            elif (written := _inserts(collection._insert_and_return, *arguments)) is not None:
                return written
            inserts += 1


def take(
    collection: Collection,
    filter: Filter | None = None,
    sort: Any = None,
    before_write: BeforeWrite | None = None,
    find: Callable[[Collection], Document | None] | None = None,
) -> Any:
    """Collection.find_one_and_delete. `find` selects the document in place of a query."""
    lease = APPLICATION_LEASE if before_write else None
    with collection._race("find_one_and_delete", lease) as attempts:
        while attempts.begin():
            document = find(collection) if find else collection._first_match(filter, sort)
            if document is None:
                return None
            result = before_write(document) if before_write else document
            if delete_if_unchanged(collection, document):
                return result
            attempts.note_conflict(document.id)


def update_where(
    collection: Collection, filter: Filter, update: CompiledUpdate, limit: int | None, upsert: bool
) -> int:
    def write(filter: Filter) -> int:
        return _write_timed(collection, FilteredWrite(collection, filter, update, limit))

    if not upsert or limit == 0:
        return write(filter)
    return update_or_insert(collection, filter, update, write)


def update_or_insert(
    collection: Collection,
    filter: Filter,
    update: CompiledUpdate,
    write: Callable[[Filter], int],
) -> int:
    """Return the number of matches that `write` has updated, or else insert one document."""
    with collection._attempts("update_where", update.lease) as attempts:
        while attempts.begin():
            if count := write(filter):
                return count
            new = update.new_document(filter)
            insert: Op = "insert", collection, new.id, new.fields, None, None
            if _inserts(collection._insert_unless_found, filter, insert, False):
                return 1


def delete_where(collection: Collection, filter: Filter, limit: int | None) -> int:
    return _write_timed(collection, FilteredWrite(collection, filter, None, limit))


def _write_timed(collection: Collection, write: FilteredWrite) -> int:
    metric = "delete" if write.update is None else "update"
    return collection._timed(metric, lambda _: collection._write_matches(write), write.filter)


def delete_if_unchanged(collection: Collection, document: Document) -> bool:
    try:
        collection._backend.apply(
            [("delete", collection, document.id, None, None, document._stamp)]
        )
    except ConflictError:
        return False
    return True


def as_written(op: Op, version: int, stamp: int = 0) -> Document:
    """The document that a write has stored, even if it has been changed or deleted since.

    `stamp` is the write's commit timestamp. If that is not known, and the document has changed, the
    result has a revision that never matches: without one, a later swap would lose its condition.
    """
    _, collection, id, fields, _, expected = op
    assert id is not None and fields is not None
    # If the collection was dropped or renamed since, the result lacks the schema's defaults.
    with finishing("The document was written"), suppress(NotFoundError):
        document = collection.get(id)
        if document is not None and not _may_be_written(document, version, stamp, expected):
            document = None
        if document is not None and (stamp or values_equal(document.to_dict(), fields)):
            return document
        fields = collection._backend.validate(op)
        if document is not None and values_equal(document.to_dict(), fields):
            return document
    written = Document(id, as_object("fields", fields))._as_version(version)
    return written._as_revision(stamp or unused_stamp())


def _may_be_written(document: Document, version: int, stamp: int, replaced: int | None) -> bool:
    """A document that was deleted and created again can have the same version, but it was created
    after the timestamp of the state that the write has `replaced`."""
    if document.version != version or stamp not in (0, document._stamp):
        return False
    return not replaced or document._times[0] <= replaced


def write_matches(collection: Collection, write: FilteredWrite) -> int:
    """Write each matching document in one batch, and retry if one has changed."""
    backend = collection._backend
    with collection._attempts(write.name, write.lease) as attempts:
        while attempts.begin():
            found = LongList(backend.find(collection, write.filter, limit=write.limit))
            if (count := write.attempt(found, backend.apply)) is not None:
                return count


def _inserts[T](
    write: Callable[[Filter, Op, bool], T], filter: Filter, insert: Op, strict: bool
) -> T | None:
    """Insert the document of an upsert with `write`. Return None to search again."""
    try:
        return write(filter, insert, strict)
    except ConflictError:
        return None
    except DuplicateKeyError, UniqueError:
        if insert[1]._unpinned().find_one(filter) is None:
            raise
        return None  # a match was inserted in the meantime


def insert_and_return(
    collection: Collection, filter: Filter, insert: Op, strict: bool
) -> Document | None:
    """Like `insert_unless_found`, but return the new document, or None.

    If the filter has the id, another caller can insert an equal document as soon as this one is
    gone. Only the timestamp distinguishes them, and a swap reports it.
    """
    if ID not in equalities(filter):
        is_inserted = collection._insert_unless_found(filter, insert, strict)
        return as_written(insert, 1) if is_inserted else None
    _, _, id, fields, ttl, _ = insert
    assert id is not None
    if not (swapped := collection.compare_and_swap(id, value=fields, ttl=ttl)):
        raise document_exists(collection.name, id)
    return as_written(insert, 1, swapped._stamp)


def insert_unless_found(collection: Collection, filter: Filter, insert: Op, strict: bool) -> bool:
    """Search once more, and insert if nothing matches. Upserts run one at a time, so that later
    ones find what the first has inserted.

    strict: insert only if the collection has not changed since the search. Otherwise concurrent
    writes are ordered after the upsert, so that constant writers cannot starve it.
    """
    lock = collection._upsert_lock()
    with lock or nullcontext():
        observed, expected = collection._observed()
        unchanged: Op = "unchanged", collection, None, None, None, expected
        if observed.find_one(filter) is not None:
            return False
        collection._backend.apply([unchanged, insert] if strict or lock is None else [insert])
    return True
