"""Overlays a transaction's buffered writes on a collection's scans and query results."""

from __future__ import annotations

import sys
from bisect import insort
from collections.abc import Callable, Container, Iterator, Mapping
from typing import TYPE_CHECKING, Any

from velocity._core.document import Document
from velocity._core.engine import DocumentTable, QueryResult
from velocity._core.filter import Filter
from velocity._core.reprs import lazy_repr
from velocity.py.api.transactions.lookup import with_id
from velocity.py.language.arguments import checked_count, sort_of
from velocity.py.language.expressions.sort import sort_key
from velocity.py.language.projections import part_of
from velocity.py.values.equality import copied
from velocity.py.values.sorting import in_order

if TYPE_CHECKING:
    from velocity.py.api.transactions.searches import ScannedRange

Range = Callable[[bytes, bytes | None, bool], Any]  # (low, high, reverse) -> scan

AFTER_IDS = b"\xff"  # UTF-8 has no such byte
MANY_HIDDEN = 32  # stored matches that a repeated query does not read again
REMEMBERED_MAX = 64  # queries of one collection


class Hidden:
    """The ids that the transaction had written at the time of a search."""

    def __init__(self, positions: Mapping[str, int], count: int) -> None:
        self._positions, self.count = positions, count

    def __contains__(self, id: Any) -> bool:
        return self._positions.get(id, self.count) < self.count


class _Buffered:
    """The buffered documents in a range of ids, as they were when a scan began."""

    def __init__(self, table: DocumentTable, low: bytes, high: bytes | None, reverse: bool) -> None:
        self._table, self._reverse = table, reverse
        self._low, self._high = low, AFTER_IDS if high is None else high
        self._assignments = len(table.undo_ids)
        self._earlier: dict[bytes, Document | None] = {}  # of the ids that were written since
        self._ahead: list[bytes] = []  # those that had a document and have not been passed, sorted

    def pop(self) -> tuple[bytes, Document] | None:
        """Return the next id and its document."""
        self._note_writes()
        ids, end = self._table.sorted_ids(), -1 if self._reverse else 0
        while True:
            id = (ids.last if self._reverse else ids.first)(self._low, self._high)
            if self._ahead:
                other = self._ahead[end]
                if id is None or (other >= id if self._reverse else other <= id):
                    id = self._ahead.pop(end)
            if id is None:
                return None
            self._low, self._high = (self._low, id) if self._reverse else (id + b"\0", self._high)
            if (document := self._earlier.get(id, self._table[id.decode()])) is not None:
                return id, document

    def _note_writes(self) -> None:
        table, start = self._table, self._assignments
        for id, earlier in zip(map(id_bytes, table.undo_ids[start:]), table.undo_documents[start:]):
            if self._low <= id < self._high and id not in self._earlier:
                self._earlier[id] = earlier
                if earlier is not None:
                    insort(self._ahead, id)
        self._assignments = len(table.undo_ids)


class OverlayScan(Iterator[Document]):
    """Interleaves a transaction's documents with scans of the stored ranges between them.

    Args:
        scan: Starts a scan of a range of the collection.
        limit: The maximum number of documents.
        own: The buffered writes, which hide stored documents. Later ones are ignored.
        copy: Copies a buffered document for the caller.
        check: Raises if the transaction has ended.
        scanned: Records the progress.
    """

    __repr__ = lazy_repr("Scan")

    def __init__(
        self,
        scan: Range,
        bounds: tuple[bytes, bytes | None],
        reverse: bool,
        limit: int | None,
        own: DocumentTable,
        copy: Callable[[Document], Document],
        check: Callable[[], None],
        scanned: ScannedRange,
    ) -> None:
        self._range, self._copy, self._check = scan, copy, check
        self._own: Container[str] = Hidden(own.positions, len(own)) if own else ()
        self._low, self._high = low, high = bounds
        self._reverse, self._scanned = reverse, scanned
        self._left = sys.maxsize if limit is None else limit
        self._rest = _Buffered(own, low, high, reverse)
        self._buffered = self._rest.pop()
        self._stored = self._scan()

    def _scan(self) -> Any:
        """Scan the collection up to the next buffered document."""
        low, high = self._low, self._high
        if self._buffered and self._reverse:
            low = self._buffered[0]
        elif self._buffered:
            high = self._buffered[0]
        return self._range(low, high, self._reverse)

    def __next__(self) -> Document:
        self._check()
        while self._left:
            document: Document | None = next(self._stored, None)
            if document is None:
                if self._buffered:
                    return self._returned(self._pass_buffered(*self._buffered), False)
                self._scanned.completed()
                break
            if not self._own or document.id not in self._own:
                self._left -= 1  # `_returned`, without a call for each document
                self._scanned.reached(document, True)
                return document
        raise StopIteration

    def next_nowait(self) -> Document | None:
        """Like Scan.next_nowait."""
        self._check()
        document: Document | None = self._stored.next_nowait() if self._left else None
        if document is None or document.id in self._own:
            return None
        return self._returned(document, True)

    def _returned(self, document: Document, is_stored: bool) -> Document:
        self._left -= 1
        self._scanned.reached(document, is_stored)
        return document

    def _pass_buffered(self, id: bytes, document: Document) -> Document:
        self._buffered = self._rest.pop()
        if self._reverse:
            self._high = id
        else:
            self._low = id
        self._stored = self._scan()
        return self._copy(document)


def id_bytes(id: str) -> bytes:
    return id.encode("utf-8", "surrogatepass")


def matcher(filter: Mapping[str, Any]) -> Callable[[Document], bool]:
    """Compile a filter for any documents, stored or not. Raises QueryError."""
    compiled = Filter(filter)
    return lambda document: compiled.matches(with_id(document))


class Page:
    """The sort, limit and offset of a transaction's `find`. Raises QueryError."""

    def __init__(self, sort: Any, limit: int | None, offset: int) -> None:
        self.order = sort_of(sort)
        self.sort = sort if self.order else None
        self.limit = checked_count("limit", limit)
        self.start = checked_count("offset", offset) or 0
        self.end = None if self.limit is None else self.start + self.limit
        self.needed = None if self.end is None else self.end + 1  # matches that decide `has_more`

    def select(self, found: list[Document]) -> list[Document]:
        """Sort the stored and the buffered matches, and return those on the page."""
        if self.order:
            found = in_order(found, self.key)
        return found[self.start : self.end]

    def key(self, document: Document) -> bytes:
        return sort_key(with_id(document), self.order) if self.order else b""

    def has_more(self, total: int) -> bool:
        return self.end is not None and self.end < total


class StoredMatches:
    """Runs queries on the stored documents of a collection that buffered writes do not hide.

    A loop that finds a match and writes it would read all its earlier matches again in each round.
    So a query that skips many keeps what it has read ahead, which the commit validates like any
    result. The hidden ids must only grow from call to call.
    """

    def __init__(self) -> None:
        self._remembered: dict[str, _ReadAhead] = {}

    def first(
        self,
        find: Callable[[Any, int | None], QueryResult],
        filter: Mapping[str, Any],
        page: Page,
        hidden: Container[str],
        spare: int = 0,
    ) -> tuple[list[Document], bool]:
        """Return the matches that can be on or before the page, and the one after them.

        Args:
            find: Runs the query with a sort and a limit.
            spare: The number of matches that are expected to be hidden.

        Returns:
            The matches that are not hidden, and whether there are no others.
        """
        if page.needed is None:
            return [each for each in find(None, None) if each.id not in hidden], True
        limit = page.needed + spare
        ahead = self._remembered.get(repr((filter, page.order))) if self._remembered else None
        if ahead is not None and ahead.filter == filter:  # the repr of a pattern is abbreviated
            visible, is_complete = ahead.first(page.needed, hidden)
            if len(visible) == page.needed or is_complete:
                return visible, is_complete
            limit = max(limit, 2 * ahead.limit)
        while True:
            result = find(page.sort, limit)
            visible = [each for each in result if each.id not in hidden]
            if len(visible) >= page.needed or not result.has_more:
                break
            limit = 2 * limit + MANY_HIDDEN
        if len(result.documents) - len(visible) < MANY_HIDDEN:
            return visible, not result.has_more
        if len(self._remembered) == REMEMBERED_MAX:
            del self._remembered[next(iter(self._remembered))]
        ahead = _ReadAhead(filter, limit, visible, not result.has_more)
        self._remembered[repr((filter, page.order))] = ahead
        return ahead.first(page.needed, hidden)


class _ReadAhead:
    """The result of a query with this limit, less the documents that were found hidden."""

    def __init__(
        self, filter: Mapping[str, Any], limit: int, found: list[Document], is_complete: bool
    ) -> None:
        self.filter, self.limit = filter, limit
        self._stack, self._is_complete = found[::-1], is_complete

    def first(self, count: int, hidden: Container[str]) -> tuple[list[Document], bool]:
        """Return copies of the first matches, and whether there are no others."""
        found: list[Document] = []
        while self._stack and len(found) < count:
            if (document := self._stack.pop()).id not in hidden:
                found.append(document)
        is_complete = self._is_complete and not self._stack
        self._stack += reversed(found)
        return [part_of(each, lambda read: copied(read.to_dict())) for each in found], is_complete
