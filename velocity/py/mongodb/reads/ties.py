"""Reads in an order of which an index may provide only the leading fields.

An index that is read backwards does, because ties ascend by id. MongoDB sorts all matches unless an
index provides the whole order. So it sorts only by those fields, and the client arranges each tie.
A tie that is large, or that an end of the page cuts, gets its own query. The ranges after it
follow, as they do when a cursor resumes (positions.py).
"""

import math
from collections.abc import Callable, Generator
from contextlib import closing
from functools import cached_property, partial
from typing import NamedTuple

from velocity.py.external.primitives import Record
from velocity.py.language.arguments import Sort
from velocity.py.mongodb.layout import Stored
from velocity.py.mongodb.reads.cursors import BATCH
from velocity.py.mongodb.reads.plans import has_flat_index
from velocity.py.mongodb.reads.positions import Range, ranges_after
from velocity.py.mongodb.reads.projections import Projection, path_of
from velocity.py.mongodb.reads.sorts import (
    indexed_prefix,
    is_sorted_alike,
    key_of,
    stored_order,
    value_of,
)
from velocity.py.mongodb.reads.source import Source


class Request(NamedTuple):
    """The sort, skip and limit that MongoDB applies to the documents of a query."""

    order: Sort = ()
    skip: int = 0
    limit: int | None = None


class MisorderedError(Exception):
    """MongoDB's order of the documents may differ from ours."""


Records = Generator[Record]
# Sends the query with further conditions, and with another projection unless that is None.
Find = Callable[[list[Stored], Request, Projection | None], Records]


class OrderedRead:
    """One read of what a request selects from the matches of a stored query.

    The order must end with the id. The first tie of `large` documents gets its own query, and so
    does each later one of `BATCH`.

    Attributes:
        leading: See `indexed_prefix`.
        left: What remains of the limit.
    """

    def __init__(
        self, source: Source, query: Stored, request: Request, find: Find, large: int = BATCH
    ) -> None:
        self._source, self._query, self._find, self._large = source, query, find, large
        self._order, self._skip = request.order, request.skip
        self.leading = indexed_prefix(request.order, query, source.definition)
        self.left = math.inf if request.limit is None else request.limit
        self._last: Record | None = None
        self._tie = b""  # the key of the last tie that got its own query

    def records(self, position: Record | None = None) -> Records:
        """Yield the documents after a position.

        Raises MisorderedError before a document that could be misplaced.
        """
        self._last, ranges, window = position, iter([Range([])]), math.inf
        if position is not None:
            ranges = ranges_after(position, self._order, self._last_of)
        while self.left and (range := next(ranges, None)) is not None:
            if not self._is_indexed(range):
                yield from self._sorted(range, self._order, self._skip, self.left)
                continue
            member = yield from self._arranged(range, min(window, self.left + 1))
            if member is not None and self.left:
                self._tie = key_of(member, self.leading)
                ranges = ranges_after(member, self.leading, self._last_of)
                size = yield from self._whole(next(ranges), self.left)
                # After a large tie, the next document probably starts another.
                self._large, window = BATCH, 1 if size >= BATCH else math.inf

    def _is_indexed(self, range: Range) -> bool:
        """Without an index, MongoDB would sort the remaining matches again after each large tie."""
        return range.tied < len(self.leading) and (not self._tie or self._has_flat_index)

    @cached_property
    def _has_flat_index(self) -> bool:
        return has_flat_index(self._source, self._query, self.leading)

    def _arranged(self, range: Range, window: float) -> Generator[Record, None, Record | None]:
        """Yield the small ties that end among the first `window` documents of a range.

        Return a member of the next tie, or None at the end of the range.
        """
        behind = min(self._skip, 1)  # this document shows whether the offset cuts a tie
        request = Request(self.leading, self._skip - behind, _limit(behind + window))
        tie: list[Record] = []
        tied_key, received, after = b"", 0, self._after()
        with closing(self._found(range, request)) as records:
            for record in records:
                received += 1
                if not range.has(record, self._order, after):
                    continue
                if (key := key_of(record, self.leading)) != tied_key:
                    yield from self._small(tie)
                    tie, tied_key = [], key
                tie.append(record)
                if len(tie) == self._large or received == request.limit:
                    return record
        yield from self._small(tie)
        return None

    def _small(self, tie: list[Record]) -> Records:
        if tie and self._skip:  # one of them precedes the offset
            if len(tie) > 1:
                own = next(ranges_after(tie[0], self.leading, self._last_of))
                yield from self._whole(own, len(tie) - 1)
            self._skip = 0
            return
        if len(tie) > 1:
            tie.sort(key=partial(key_of, order=self._order))
        for self._last in tie:
            self.left -= 1
            yield self._last

    def _whole(self, tie: Range, count: float) -> Generator[Record, None, int]:
        """Yield up to `count` documents of a tie that follow the offset. Return their number."""
        skip, self._skip = self._skip and self._skipped(tie), 0
        # For null or $in, MongoDB uses an index only if the sort omits the tied fields. They put
        # the lists that `skip` includes first.
        order = self._order if skip else self._order[tie.tied :]
        return (yield from self._sorted(tie, order, skip, count))

    def _skipped(self, tie: Range) -> int:
        """Return how many matches of a tie's conditions precede the offset."""
        source = self._source
        pipeline: list[Stored] = [
            {"$match": self._query},
            {"$sort": dict(stored_order(self.leading))},
            {"$limit": self._skip},
            {"$match": {"$and": [{}, *tie.conditions]}},
            {"$count": "n"},
        ]
        with source.query():
            rows = source.documents.aggregate(pipeline, source.session, allowDiskUse=True)
            return sum(each["n"] for each in rows)

    def _sorted(
        self, range: Range, order: Sort, skip: int, count: float
    ) -> Generator[Record, None, int]:
        """Yield up to `count` documents of a range, as MongoDB sorts them. Return their number."""
        given = 0
        for limit in (_limit(count), None):  # lists with other keys can use up the limit
            received, after = 0, self._after()
            with closing(self._found(range, Request(order, skip, limit))) as records:
                for record in records:
                    received += 1
                    if range.has(record, self._order, after):
                        self._last, self.left, given = record, self.left - 1, given + 1
                        yield record
                        if given == count:
                            return given
            if received != limit:
                break
        return given

    def _after(self) -> bytes:
        """Return a key that precedes exactly the documents that remain."""
        return max(self._tie, b"" if self._last is None else key_of(self._last, self._order))

    def _found(self, range: Range, request: Request) -> Records:
        with closing(self._find(range.conditions, request, None)) as records:
            for record in records:
                if not is_sorted_alike(record, self._order):
                    raise MisorderedError
                yield record

    def _last_of(self, ties: list[Stored]) -> Record | None:
        """Return the last document by the field after `ties`, unless a key is not a scalar."""
        order = self._order[: len(ties) + 1]
        request = Request(tuple((path, -direction) for path, direction in order), 0, 1)
        keys = Projection(path_of(path)[:1] for path, _ in order)
        for last in list(self._find(ties, request, keys)):
            if is_sorted_alike(last, order):
                return None if any(type(value_of(last, p)) is list for p, _ in order) else last
        return None


def _limit(count: float) -> int | None:
    return None if count == math.inf else int(count)
