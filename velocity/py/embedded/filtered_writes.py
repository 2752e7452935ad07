"""Writes to what a filter finds: update_where, delete_where, find_one_and_delete and, for what the
core leaves to Python, find_one_and_update."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

from velocity._core.document import Document
from velocity._core.engine import monitored_query, simple_update_fields, validated_fields
from velocity._core.errors import ConflictError, DuplicateKeyError, UniqueError
from velocity._core.foreign import TimeToLive, plain
from velocity.py.embedded.queries import Filters, Level, Queries
from velocity.py.language.arguments import checked_count, checked_update
from velocity.py.language.projections import returned_part
from velocity.py.language.updates import Change, read_update
from velocity.py.language.upsert import new_document
from velocity.py.runtime.threads import native_lock

ROUNDS_MAX = 100  # attempts at a batch of all that match, before writers beside it win
EXACT_MAX = 3  # attempts that read again when a document has gone, before it is skipped
STRICT_MAX = 10  # attempts at an upsert that wants no other write between search and insert

_upserting = native_lock()

Filter = Mapping[str, Any]
Write = tuple[str, Mapping[str, Any] | None]  # the kind of an operation, and its fields
ArrayFilters = Sequence[Mapping[str, Any]] | None


class Rewriting:
    """An update of one document at a time. It is read when the core alone cannot say what it comes
    to."""

    __slots__ = ("_change", "_collection", "_given", "_ttl")

    def __init__(
        self,
        collection: FilteredWrites,
        update: Any,
        filter: Filter | None,
        array_filters: Any,
        ttl: TimeToLive | None,
    ) -> None:
        self._collection, self._ttl = collection, ttl
        self._given = update, filter, array_filters
        self._change: Change | None = None

    def read(self) -> Change:
        """Raises QueryError for what is no update."""
        if self._change is None:
            self._change = self._collection._change(*self._given)
        return self._change

    def write(self, document: Document) -> Document | None:
        """The document afterwards; None: another writer has changed it since it was read."""
        update, _, array_filters = self._given
        merged = simple_update_fields(document, update) if array_filters is None else None
        if merged is not None:
            return self._collection._rewrite(document, merged, self._ttl, True)
        fields = self.read().apply(document.fields, document.id)
        return self._collection._rewrite(document, fields, self._ttl)


class FilteredWrites(Queries):
    """The part of Collection that changes what it finds."""

    __slots__ = ()

    _returned_part = staticmethod(returned_part)  # for the core's find_one_and_update

    def update_where(
        self,
        filter: Filters,
        fields: Mapping[str, Any] | Sequence[Mapping[str, Any]],
        *,
        limit: int | None = None,
        upsert: bool = False,
        array_filters: ArrayFilters = None,
        consistency: Level = None,
    ) -> int:
        """Update every document that matches, as `update` does, all or none. Returns how many.

        limit: update at most this many. Other writers wait while the batch is written: 50 ms at
        most for 10,000 documents, seconds for a million. upsert: if none matches, insert a document
        made from the filter's equalities and the update; it counts. array_filters: which elements
        $[name] means. A document that begins to match during the call may be left out. One that
        expires, is evicted or is deleted is skipped and not counted. If another writer updates one
        of the documents, the call is retried. It raises ConflictError after 100 attempts.
        """
        filter = self._plain_filter(filter)
        change = self._change(fields, filter, array_filters)
        if consistency is not None:
            self._check_level(consistency, True)

        def rewrite(each: Document) -> Write:
            merged = simple_update_fields(each, fields)
            if merged is not None:
                return "update", merged
            return "rewrite", change.apply(each.fields, each.id)

        def write(filter: Mapping[str, Any]) -> int:
            return self._write_all(filter, rewrite, limit)

        count: int
        while (
            not (count := monitored_query(self, "update", write, filter)) and upsert and limit != 0
        ):
            if self._insert_unless_found(filter, new_document(filter, change), False):
                return 1
        return count

    def delete_where(
        self, filter: Filters, *, limit: int | None = None, consistency: Level = None
    ) -> int:
        """Delete every document that matches, all or none. Returns how many.

        limit: delete at most this many; see update_where.
        """
        filter = self._plain_filter(filter)
        if consistency is not None:
            self._check_level(consistency, True)

        def write(filter: Mapping[str, Any]) -> int:
            return self._write_all(filter, lambda _: ("delete", None), limit)

        count: int = monitored_query(self, "delete", write, filter)
        return count

    def find_one_and_delete(
        self,
        filter: Filters,
        sort: Any = None,
        *,
        fields: Iterable[str] | None = None,
        consistency: Level = None,
    ) -> Document | None:
        """Delete the first document that matches, and return it; None when there is none. All is
        one step: no two callers get the same document. fields: as for find_one_and_update."""
        if fields is not None:
            part = returned_part(fields)
            return part(self.find_one_and_delete(filter, sort, consistency=consistency))
        filter = self._plain_filter(filter)
        if consistency is not None:
            self._check_level(consistency, True)
        while (document := self.find_one(filter, sort)) is not None:
            if self._delete_exactly(document):
                break
        return document

    def _delete_exactly(self, document: Document) -> bool:
        """Delete the document if it is still this one."""
        try:
            self._engine.apply([("delete", self, document.id, None, None, document._stamp)])
        except ConflictError:
            return False
        return True

    def _change(self, update: Any, filter: Filter | None, array_filters: Any) -> Change:
        default = self._engine.default
        if isinstance(update, (list, tuple)):
            return read_update(plain(update, default), filter, array_filters)
        return read_update(checked_update(update, default), filter, plain(array_filters, default))

    def _write_all(
        self, filter: Mapping[str, Any], write: Callable[[Document], Write], limit: int | None
    ) -> int:
        """Write each document that matches, in one batch; retry when one has changed.

        Documents that are gone by then are skipped. When the limit has left out other matches, the
        first attempts retry instead, so that those take their places.
        """
        most = checked_count("limit", limit)

        def operation(document: Document, suffix: str) -> tuple[Any, ...]:
            kind, fields = write(document)
            return kind + suffix, self, document.id, fields, None, document._stamp

        for attempt in range(ROUNDS_MAX):
            found = self._all(filter, most)
            truncated = 0 < len(found) == most
            suffix = "" if truncated and attempt < EXACT_MAX else "_if_present"
            try:
                # One after the other, so that other threads get their turns.
                results = self._engine.apply(operation(each, suffix) for each in found)
            except ConflictError:
                continue
            if (count := len(results) - results.count(0)) or not truncated:
                return count
        raise ConflictError(
            f"collection {self.name!r}: in each of {ROUNDS_MAX} attempts another writer changed a "
            "document that matches; nothing was changed: write fewer at once, or try again"
        )

    def _claim(
        self,
        filter: Filters,
        update: Any,
        sort: Any,
        upsert: bool,
        return_new: bool,
        ttl: TimeToLive | None = None,
        array_filters: ArrayFilters = None,
    ) -> Document | None:
        """find_one_and_update in general: find, compute, write if unchanged; else again."""
        filter = self._plain_filter(filter)
        rewriting = Rewriting(self, update, filter, array_filters, ttl)
        new: Document | None = None
        attempts = 0
        while True:
            document = self.find_one(filter, sort)
            if document is not None:
                written = rewriting.write(document)
                if written is not None:
                    return written if return_new else document
                continue
            change = rewriting.read()
            if not upsert:
                return None
            if new is None:
                new = new_document(filter, change)
            if self._insert_unless_found(filter, new, attempts < STRICT_MAX, ttl):
                return self._inserted(new) if return_new else None
            attempts += 1

    def _insert_unless_found(
        self, filter: Filter, new: Document, strict: bool, ttl: TimeToLive | None = None
    ) -> bool:
        """Look once more, and insert if nothing matches. There is one upsert at a time. So if
        several run at once, the others find what the first has inserted.

        strict: insert only if nobody else has written to the collection since the look. Without it,
        writes of others in between count as later ones. Else writers that never rest would keep the
        call from ending.
        """
        insert = ("insert", self, new.id, new.fields, ttl, None)
        with _upserting:
            unchanged = ("unchanged", self, None, None, None, self.change_count)
            if self.find_one(filter) is not None:
                return False
            try:
                self._engine.apply([unchanged, insert] if strict else [insert])
            except ConflictError:
                return False
            except (DuplicateKeyError, UniqueError):
                if self.find_one(filter) is None:
                    raise
                return False  # it has come since
        return True

    def _inserted(self, new: Document) -> Document:
        """The document as it was inserted, whatever has become of it."""
        document: Document | None = self.get(new.id)
        if document is not None and document.version == 1:
            return document
        return Document(new.id, validated_fields(self, new.id, new.fields, True))._as_version(1)
