"""Queries: MongoDB evaluates what it can, and our engine finishes the rest as a stream."""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Generator, Iterable, Iterator, Mapping, Set
from contextlib import closing, suppress
from functools import partial
from itertools import islice
from typing import Any, NamedTuple

from velocity._core.filter import Filter
from velocity.py.language import document_operators  # noqa: F401  # declares $expr and others
from velocity.py.language.arguments import Sort
from velocity.py.language.expressions.sort import sort_key, sorted_first
from velocity.py.language.id_field import ID, names_id
from velocity.py.mongodb.client import transfer
from velocity.py.mongodb.client.errors import AbortedError, RejectedError
from velocity.py.mongodb.layout import Stored, decode_record, encode_name, has_position, unexpired
from velocity.py.mongodb.reads.cursors import BATCH, reading, repeating, results
from velocity.py.mongodb.reads.filters import sortable_prefix, translate_filter
from velocity.py.mongodb.reads.sorts import (
    is_sorted_alike,
    sorted_differently,
    stored_order,
    with_tie_breakers,
)
from velocity.py.mongodb.reads.source import Source
from velocity.py.storage.primitives import Record
from velocity.py.storage.stage import check_sort

_COUNT_MAX = 1 << 61  # of skip and limit, whose sum must fit in 64 bits
_PARALLEL_LISTS = "parallel arrays"  # in the error for a sort by two lists of one document

# The sorts that MongoDB has rejected lately, with their collections. A rejection aborts a
# transaction, so a commit that repeats a query must not send such a sort again.
_rejected_sorts: deque[tuple[int, Sort]] = deque(maxlen=256)


def find(
    source: Source, filter: Mapping[str, Any], order: Sort, skip: int, limit: int | None
) -> list[Record]:
    """Return the live records that match a filter."""
    return Query(source, filter, order, skip, limit).find()


def count(source: Source, filter: Mapping[str, Any]) -> int:
    """Return the number of live records that match a filter."""
    return Query(source, filter).count()


class Request(NamedTuple):
    """The sort, skip and limit that MongoDB applies to the documents of a query."""

    order: Sort = ()
    skip: int = 0
    limit: int | None = None


class _MisorderedError(Exception):
    """MongoDB's order of the documents may differ from ours."""


class Query:
    """One execution of a query. Raises QueryError if the filter or the order is invalid.

    Attributes:
        translation: The part of the filter that MongoDB evaluates.
        request: The last request that was sent.
        received: The number of documents that were read from its cursor.
        sorts: Whether our engine has sorted the documents.
    """

    def __init__(
        self,
        source: Source,
        filter: Mapping[str, Any],
        order: Sort = (),
        skip: int = 0,
        limit: int | None = None,
    ) -> None:
        native_types = source.definition.native_types
        self._compiled = Filter(filter, native_types=native_types)
        check_sort(order)
        self.source, self.filter, self.order = source, filter, order
        self.skip = min(skip, _COUNT_MAX)
        self.limit = None if limit is None else min(limit, _COUNT_MAX)
        self.translation = translate_filter(filter, native_types)
        self.request, self.received, self.sorts = Request(), 0, False

    @property
    def stored_filter(self) -> Stored:
        return {**self.translation.query, **unexpired(time.time_ns())}

    @property
    def remaining(self) -> list[str]:
        """The paths and operators at the top of the filter that our engine must evaluate."""
        if self.translation.exact:
            return []
        native_types = self.source.definition.native_types
        return [
            str(name)
            for name, each in self.filter.items()
            if not translate_filter({name: each}, native_types).exact
        ] or list(map(str, self.filter))

    def count(self) -> int:
        """Return the number of matches."""
        return repeating(self._count)

    def _count(self) -> int:
        if not self.translation.exact:
            return sum(1 for _ in self._matches(Request()))
        source = self.source
        snapshot = reading(source, self.translation.query)
        with snapshot as (documents, options), source.query():
            return documents.count_documents(self.stored_filter, source.session, **options)

    def find(self) -> list[Record]:
        """Return the result. With a limit, at most skip + limit documents are kept in memory."""
        return repeating(self._find)

    def _find(self) -> list[Record]:
        if self.limit == 0:
            return []
        order, leading = self._total_order(), sortable_prefix(self.order)
        if leading == self.order:
            with suppress(_MisorderedError):
                return self._sorted_by_server(order)
        elif leading and self.limit is not None:
            with suppress(_MisorderedError):
                return self._sorted_here(self._head(leading, self.skip + self.limit), order)
        return self._sorted_here(self._matches(Request()), order)

    def stream(self, names: Set[str] | None = None) -> Generator[Record, None, None]:
        """Yield the result, in constant memory if MongoDB can sort it.

        With `names`, the records may lack all other fields. Read it in `cursors.repeating`.
        """
        if (self.limit is not None and self.limit <= BATCH) or not self._can_stream():
            yield from self.find()
            return
        request = Request(self._total_order())
        if not request.order and names is None and set(self.translation.query) <= {ID}:
            # This reads no snapshot, so the natural order would repeat a reinserted document.
            request = Request(((ID, 1),))
        if self.translation.exact:
            request = Request(request.order, self.skip, self.limit)
        with closing(self._matches(request, names)) as records:
            yield from islice(islice(records, self.skip - request.skip, None), self.limit)

    def _total_order(self) -> Sort:
        """Return the order with its tie-breakers, or none if the result needs no order."""
        if not self.order and not self.skip and self.limit is None:
            return ()
        return with_tie_breakers(self.order, self.translation.query, self.source.definition)

    def _can_stream(self) -> bool:
        """Whether MongoDB sorts all matches as we do. A stream cannot be corrected afterwards."""
        if not self.order:
            return True
        if any(has_position(path) for path, _ in self.order):
            return False
        source, query = self.source, {"$and": [self.stored_filter, sorted_differently(self.order)]}
        with reading(source, query) as (documents, options), source.query():
            return documents.find_one(query, {ID: 1}, session=source.session, **options) is None

    def _sorted_by_server(self, order: Sort) -> list[Record]:
        if not self.translation.exact:
            return self._page(Request(order))
        # A skipped document could be misplaced without a trace, if its key is inside a list.
        skip = 0 if any("." in path for path, _ in self.order) else self.skip
        limit = None if self.limit is None else self.skip - skip + self.limit
        return self._page(Request(order, skip, limit))

    def _page(self, request: Request) -> list[Record]:
        """Without a snapshot, a scan can meet an id again that was deleted and inserted."""
        found: dict[str, Record] = {}
        with closing(self._in_order(request, self.order)) as records:
            for record in islice(records, self.skip - request.skip, None):
                found.setdefault(record.id, record)
                if len(found) == self.limit:
                    break
        return list(found.values())

    def _head(self, order: Sort, count: int) -> Iterator[Record]:
        """Yield the first matches in an order, and those that tie with the last of them."""
        last = None
        with closing(self._in_order(Request(order), order)) as records:
            for at, record in enumerate(records):
                key = _key(record, order)
                if at >= count and key != last:
                    return
                last = key
                yield record

    def _sorted_here(self, records: Iterable[Record], order: Sort) -> list[Record]:
        self.sorts = True
        transfer.note(
            f"the client sorts by {_listed(path for path, _ in self.order)}",
            "Sort by fields that hold no lists, objects or bytes",
        )
        key = partial(_key, order=order)
        first = sorted_first(records, key, None if self.limit is None else self.skip + self.limit)
        found: dict[str, Record] = {}
        for record in first[self.skip :]:
            found.setdefault(record.id, record)
        return list(found.values())

    def _in_order(self, request: Request, order: Sort) -> Generator[Record, None, None]:
        """Yield the matches for as long as they are certainly in our order."""
        sort = self.source.definition.number, request.order
        if sort in _rejected_sorts:
            raise _MisorderedError
        try:
            with closing(self._matches(request)) as records:
                for record in records:
                    if not is_sorted_alike(record, order):
                        raise _MisorderedError
                    yield record
        except RejectedError as error:
            if _PARALLEL_LISTS not in str(error):
                raise
            _rejected_sorts.append(sort)
            if self.source.session is not None:
                raise AbortedError(str(error), "not-applied") from error
            raise _MisorderedError from error

    def _matches(
        self, request: Request, names: Set[str] | None = None
    ) -> Generator[Record, None, None]:
        """Send a request, and yield the documents of its cursor that match the whole filter."""
        self.request, self.received = request, 0
        source, exact = self.source, self.translation.exact
        if not exact:
            transfer.note(
                f"the client evaluates the filter's {_listed(self.remaining)}",
                "Add a selective condition that MongoDB evaluates, such as an equality or a range",
                unfiltered=not self.translation.query,
            )
        projection = None
        if names is not None and exact:
            projection = dict.fromkeys(["_v", *map(encode_name, names)], True)
        cursor = results(
            source,
            [*self.translation.query, *(path for path, _ in request.order)],
            lambda documents, options: documents.find(
                self.stored_filter,
                projection,
                sort=list(stored_order(request.order)) or None,
                skip=request.skip,
                limit=request.limit or 0,
                batch_size=BATCH,
                allow_disk_use=True,
                session=source.session,
                **options,
            ),
        )
        matches, with_id = self._compiled.matches, not exact and names_id(self.filter)
        with closing(cursor):
            for record in map(decode_record, cursor):
                self.received += 1
                if exact or matches({**record.fields, ID: record.id} if with_id else record.fields):
                    yield record


def _listed(names: Iterable[str]) -> str:
    return ", ".join(map(repr, names))[:200]


def _key(record: Record, order: Sort) -> bytes:
    return sort_key({**record.fields, ID: record.id}, order)
