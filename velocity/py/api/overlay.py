"""The scan of a transaction: its own documents stand in place of the collection's."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from velocity._core.document import Document
from velocity._core.engine import QueryResult
from velocity.py.language.arguments import checked_count, sort_of
from velocity.py.language.expressions.sort import Sort
from velocity.py.language.id_field import ID
from velocity.py.language.projections import Project, part_of

Range = Callable[[bytes, bytes | None, bool], Any]  # low, high, reverse: a scan of that range


class OverlayScan(Iterator[Document]):
    """Scans of the collection up to each of the transaction's documents, and these between them.

    scan: makes a scan of a range. own: what stands in place of the collection's documents; None: it
    was deleted. copy: makes of one of these what the program gets. check: raises when the
    transaction has ended. limit: most documents to give.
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
    ) -> None:
        self._range, self._own, self._copy, self._check = scan, own, copy, check
        self._low, self._high = low, high = bounds
        self._reverse = reverse
        self._left = sys.maxsize if limit is None else limit
        ids = {_bytes(id): document for id, document in own.items() if document is not None}
        inside = (id for id in ids if low <= id and (high is None or id < high))
        self._mine = [(id, ids[id]) for id in sorted(inside, reverse=not reverse)]  # the next last
        self._theirs = self._scan()

    def _scan(self) -> Any:
        """What the collection has up to the next own document."""
        low, high = self._low, self._high
        if self._mine and self._reverse:
            low = self._mine[-1][0]
        elif self._mine:
            high = self._mine[-1][0]
        return self._range(low, high, self._reverse)

    def __next__(self) -> Document:
        self._check()
        while self._left:
            document = next(self._theirs, None)
            if document is None:
                if not self._mine:
                    break
                document = self._take_mine()
            elif document.id in self._own:
                continue
            self._left -= 1
            return document
        raise StopIteration

    def next_nowait(self) -> Document | None:
        """As Scan's."""
        self._check()
        document: Document | None = self._theirs.next_nowait() if self._left else None
        if document is None or document.id in self._own:
            return None
        self._left -= 1
        return document

    def _take_mine(self) -> Document:
        id, document = self._mine.pop()
        if self._reverse:
            self._high = id
        else:
            self._low = id
        self._theirs = self._scan()
        return self._copy(document)


def _bytes(id: str) -> bytes:
    return id.encode("utf-8", "surrogatepass")


def overlay_result(
    found: list[Document], sort: Any, limit: int | None, offset: int, project: Project | None
) -> QueryResult:
    """What a transaction's find gives of all documents that match, its own among them."""
    order, most = sort_of(sort), checked_count("limit", limit)
    skipped = checked_count("offset", offset) or 0
    if order:
        key = Sort("sort", dict(order)).key
        found.sort(key=lambda document: key({**document.fields, ID: document.id}))
    end = len(found) if most is None else skipped + most
    page = [part_of(each, project) for each in found[skipped:end]]
    return QueryResult(page, end < len(found), len(found))
