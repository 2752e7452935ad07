"""Runs a query of an embedded collection a few documents at a time.

No document is returned twice, and each matched the filter when it was read. A sort that no index
provides keeps only the sort key and the id of each match, unless the limit is small, and
reads the documents again as they are returned.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import TYPE_CHECKING, Any

from velocity._core.document import Document
from velocity._core.engine import IndexGone, IndexWalk, Sorter, TableWalk, reread
from velocity._core.errors import NotFoundError
from velocity.py.language.arguments import Sort
from velocity.py.language.conditions import conditions_of

if TYPE_CHECKING:
    from velocity.py.embedded.queries import EmbeddedQueries

FEW = 256  # documents that are kept in memory at once
_FIRST_READ = 8  # documents; later reads adapt to their size

Test = Callable[[Document], bool]


def planned(
    collection: EmbeddedQueries,
    query: Mapping[str, Any],
    order: Sort,
    wanted: int | None,
    keeps: Test | None = None,
) -> Iterator[Document]:
    """Yield, in order, the matches of a filter without "_id" that also pass `keeps`.

    The caller reads at most `wanted` of them. If an index is dropped or gets its first list, the
    query continues with another plan, and skips the documents that it has examined.
    """
    compiled, conditions = collection._filter(query), conditions_of(query)
    abandoned: list[IndexWalk] = []

    def matches(document: Document) -> bool:
        return collection._matches(document, compiled)

    def is_new(document: Document) -> bool:
        return not any(each.has_visited(document) for each in abandoned)

    def still_matches(document: Document) -> bool:
        return matches(document) and (keeps is None or keeps(document))

    while True:
        walk = None
        try:
            plan = collection._planner().plan(query, conditions, order, wanted)
            if plan.kind == "scan":
                found = _current(collection, _scanned(TableWalk(collection, compiled)), matches)
            else:
                walk = IndexWalk(collection, plan, compiled)
                found = (document for some in iter(walk.step, None) for document in some)
            if abandoned:
                found = filter(is_new, found)
            if keeps is not None:
                found = filter(keeps, found)
            if not plan.ordered:
                walk = None  # the sort returns nothing until the walk has ended
                found = in_order(collection, found, order, wanted, still_matches)
            yield from found
            return
        except (IndexGone, NotFoundError):
            collection._check_usable()
            if walk is not None:
                abandoned.append(walk)


def in_order(
    collection: EmbeddedQueries,
    found: Iterable[Document],
    order: Sort,
    wanted: int | None,
    matches: Test,
) -> Iterator[Document]:
    """Sort documents. One that changes before it is returned must pass `matches`."""
    few = wanted is not None and wanted <= FEW
    sorter = Sorter(collection, order, wanted, not few)
    sorter.sort(found)
    if few:
        yield from sorter.take(FEW)
    else:
        yield from _current(collection, iter(lambda: sorter.take(FEW), []), matches)


def _scanned(walk: TableWalk) -> Iterator[list[Document]]:
    for headers in iter(walk.step, None):
        # A step meets an id twice if the document is deleted and inserted during it.
        yield list({header.id: header for header in headers}.values())


def _current(
    collection: EmbeddedQueries, batches: Iterable[list[Document]], matches: Test
) -> Iterator[Document]:
    """Yield the documents of headers, except those that have been deleted or fail to match."""
    size = _FIRST_READ
    for headers in batches:
        at = 0
        while at < len(headers):
            documents, size = reread(collection, headers, at, size)
            for document in documents:
                if document is not None and (
                    document._stamp == headers[at]._stamp or matches(document)
                ):
                    yield document
                at += 1
