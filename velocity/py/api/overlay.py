"""Overlays a transaction's buffered writes on a collection's scans and query results."""

from __future__ import annotations

import sys
from collections.abc import Callable, Container, Iterator, Mapping
from typing import TYPE_CHECKING, Any

from velocity._core.document import Document
from velocity._core.engine import QueryResult
from velocity._core.filter import Filter
from velocity.py.language.arguments import checked_count, sort_of
from velocity.py.language.expressions.sort import sort_key
from velocity.py.language.id_field import ID

if TYPE_CHECKING:
    from velocity.py.api.searches import ScannedRange

Range = Callable[[bytes, bytes | None, bool], Any]  # (low, high, reverse) -> scan


class OverlayScan(Iterator[Document]):
    """Interleaves a transaction's documents with scans of the stored ranges between them.

    Args:
        scan: Starts a scan of a range of the collection.
        limit: The maximum number of documents.
        own: The buffered writes, which hide stored documents. None is a deletion.
        copy: Copies a buffered document for the caller.
        check: Raises if the transaction has ended.
        scanned: Records the progress.
    """

    def __init__(
        self,
        scan: Range,
        bounds: tuple[bytes, bytes | None],
        reverse: bool,
        limit: int | None,
        own: Mapping[str, Document | None],
        copy: Callable[[Document], Document],
        check: Callable[[], None],
        scanned: ScannedRange,
    ) -> None:
        self._range, self._own, self._copy, self._check = scan, own, copy, check
        self._low, self._high = low, high = bounds
        self._reverse, self._scanned = reverse, scanned
        self._left = sys.maxsize if limit is None else limit
        ids = {id_bytes(id): document for id, document in own.items() if document is not None}
        inside = (id for id in ids if low <= id and (high is None or id < high))
        self._buffered = [(id, ids[id]) for id in sorted(inside, reverse=not reverse)]  # a stack
        self._stored = self._scan()

    def _scan(self) -> Any:
        """Scan the collection up to the next buffered document."""
        low, high = self._low, self._high
        if self._buffered and self._reverse:
            low = self._buffered[-1][0]
        elif self._buffered:
            high = self._buffered[-1][0]
        return self._range(low, high, self._reverse)

    def __next__(self) -> Document:
        self._check()
        while self._left:
            document: Document | None = next(self._stored, None)
            if document is None:
                if self._buffered:
                    return self._returned(self._pop_buffered(), False)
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

    def _pop_buffered(self) -> Document:
        id, document = self._buffered.pop()
        if self._reverse:
            self._high = id
        else:
            self._low = id
        self._stored = self._scan()
        return self._copy(document)


def id_bytes(id: str) -> bytes:
    return id.encode("utf-8", "surrogatepass")


def matches(document: Document | None, compiled: Filter) -> bool:
    return document is not None and compiled.matches(_with_id(document))


def _with_id(document: Document) -> dict[str, Any]:
    # The caller may have modified `fields` of a document that it has read.
    fields = document.fields if document.created is None else document.to_dict()
    return {**fields, ID: document.id}


class Page:
    """The sort, limit and offset of a transaction's `find`. Raises QueryError."""

    def __init__(self, sort: Any, limit: int | None, offset: int) -> None:
        self.order = sort_of(sort)
        self._sort = sort if self.order else None
        self.limit = checked_count("limit", limit)
        self.start = checked_count("offset", offset) or 0
        self.end = None if self.limit is None else self.start + self.limit

    def stored(
        self, find: Callable[..., QueryResult], written: Container[str], replaced: int
    ) -> tuple[list[Document], bool]:
        """Return the stored matches that can be on or before the page, and the one after them.

        Args:
            find: Runs the query with a sort and a limit.
            written: The ids of the buffered writes, which hide stored documents.
            replaced: How many of them existed when the transaction read them.

        Returns:
            The matches that are not hidden, and whether there are no others.
        """
        if self.end is None:
            return [each for each in find() if each.id not in written], True
        limit = self.end + 1 + replaced
        while True:
            result = find(self._sort, limit)
            visible = [each for each in result if each.id not in written]
            if len(visible) > self.end or not result.has_more:
                return visible, not result.has_more
            limit *= 2  # another writer has inserted some of the written ids

    def select(self, found: list[Document]) -> list[Document]:
        """Sort the stored and the buffered matches, and return those on the page."""
        if self.order:
            found.sort(key=self.key)
        return found[self.start : self.end]

    def key(self, document: Document) -> bytes:
        return sort_key(_with_id(document), self.order) if self.order else b""

    def has_more(self, total: int) -> bool:
        return self.end is not None and self.end < total
