"""Queries: MongoDB evaluates what it can, and our engine finishes the rest as a stream."""

from collections import deque
from collections.abc import Callable, Generator, Iterable, Iterator, Mapping
from contextlib import closing, suppress
from decimal import Decimal
from functools import partial
from itertools import chain, islice
from typing import Any

from velocity._core.errors import SchemaError
from velocity._core.filter import Filter
from velocity.py.api.writes.batched_writes import restricted
from velocity.py.external.primitives import Record
from velocity.py.external.stage import check_sort
from velocity.py.language.arguments import Sort
from velocity.py.language.expressions.sort import sorted_first
from velocity.py.language.id_field import ID, names_id
from velocity.py.mongodb.client import transfer
from velocity.py.mongodb.client.errors import AbortedError, RejectedError
from velocity.py.mongodb.layout import Stored, encode_path, encode_value, has_position, unexpired
from velocity.py.mongodb.reads.cursors import BATCH, reading, repeating, results
from velocity.py.mongodb.reads.filters import sortable_prefix
from velocity.py.mongodb.reads.partial_indexes import translate_for_indexes
from velocity.py.mongodb.reads.plans import has_flat_index
from velocity.py.mongodb.reads.projections import Projection, filter_paths, path_of
from velocity.py.mongodb.reads.sorts import (
    is_sorted_alike,
    is_unsortable,
    key_of,
    sorted_differently,
    stored_order,
    up_to_id,
    value_of,
    with_tie_breakers,
)
from velocity.py.mongodb.reads.source import Source
from velocity.py.mongodb.reads.ties import MisorderedError, OrderedRead, Records, Request

_COUNT_MAX = 1 << 61  # of skip and limit, whose sum must fit in 64 bits
_SKIPPED_MAX = 100  # documents that the client skips rather than ask for a plan
_SPARE = 10  # candidates beyond twice the size of a page
_LISTED_MAX = 10_000  # documents of a sorted stream that are kept rather than check all matches
_BELOW_LISTS = int, float, Decimal, str

# The sorts that MongoDB has rejected lately, with their collections. A rejection aborts a
# transaction, so a commit that repeats a query must not send such a sort again.
_rejected_sorts: deque[tuple[int, Sort]] = deque(maxlen=256)


def count(source: Source, filter: Mapping[str, Any]) -> int:
    """Return the number of live records that match a filter."""
    return Query(source, filter).count()


class Query:
    """One execution of a query. Raises QueryError if the filter or the order is invalid.

    Attributes:
        translation: The part of the filter that MongoDB evaluates.
        projection: The parts of the documents that it sends.
        request: The last request.
        sent: The conditions and requests of the first and the last query that it took (ties.py).
        received: The number of documents that were read of its result.
        sorts: Whether our engine has sorted the documents.
    """

    def __init__(
        self,
        source: Source,
        filter: Mapping[str, Any],
        order: Sort = (),
        skip: int = 0,
        limit: int | None = None,
        projection: Projection | None = None,
    ) -> None:
        self._compiled = Filter(filter)
        check_sort(order)
        self.source, self.filter, self.order = source, filter, up_to_id(order)
        self.skip = min(skip, _COUNT_MAX)
        self.limit = None if limit is None else min(limit, _COUNT_MAX)
        self.translation = translate_for_indexes(source.definition, filter, order)
        self.request, self.received, self.sorts = Request(), 0, False
        self.sent: list[tuple[list[Stored], Request]] = []
        self.select(projection or Projection())

    def select(self, projection: Projection) -> None:
        """Take a projection, and add what the client needs to finish the query."""
        self.projection = projection
        projection.require(path_of(path) for path, _ in self.order)
        if not self.translation.exact:
            projection.require(filter_paths(self.filter))

    def on(self, source: Source) -> Query:
        """Return the same query for another source."""
        return Query(source, self.filter, self.order, self.skip, self.limit, self.projection)

    def keys(self, order: Sort) -> Query:
        """Return a query for only the sort keys of all matches."""
        return Query(self.source, self.filter, projection=Projection(map(path_of, dict(order))))

    @property
    def stored_filter(self) -> Stored:
        return {**self.translation.query, **unexpired(self.source.now())}

    @property
    def remaining(self) -> list[str]:
        """The paths and operators at the top of the filter that our engine must evaluate."""
        if self.translation.exact:
            return []
        return [
            str(name)
            for name, each in self.filter.items()
            if not translate_for_indexes(self.source.definition, {name: each}, ()).exact
        ] or list(map(str, self.filter))

    def catch_up(self, may_lag: bool = False) -> None:
        """See `Source.catch_up`."""
        self.source.catch_up(self.translation.query.get(ID), may_lag)

    @property
    def filters_by_fields(self) -> bool:
        """Whether MongoDB evaluates a condition on anything but the id."""
        return not set(self.translation.query) <= {ID}

    def count(self) -> int:
        """Return the number of matches."""
        total = repeating(self._count)
        self.source.confirm()
        return total

    def _count(self) -> int:
        if not self.filter:
            return self.source.count(self.source.now())
        if not self.translation.exact:
            self.select(Projection(()))
            return sum(1 for _ in self._matches(Request()))
        source = self.source
        snapshot = reading(source, self.translation.query)
        with snapshot as (documents, options), source.query():
            source.settle()
            return documents.count_documents(self.stored_filter, source.session, **options)

    def find(self) -> list[Record]:
        """Return the result. With a limit, at most skip + limit documents are kept in memory."""
        return repeating(self._find)

    def _find(self) -> list[Record]:
        if self.limit == 0:
            return []
        order, leading = self._total_order(), sortable_prefix(self.order)
        if self.is_sortable(self.order) or has_flat_index(self.source, self.stored_filter, order):
            with suppress(MisorderedError):
                return self._sorted_by_server(order)
        elif leading and self.limit is not None:
            with suppress(MisorderedError):
                return self._sorted_here(self._with_ties(leading, self.skip + self.limit), order)
        if self.limit is not None and (found := self._sorted_by_keys(order)) is not None:
            return found
        return self._sorted_here(self._matches(Request()), order)

    def _sorted_by_keys(self, order: Sort) -> list[Record] | None:
        """Sort the keys, and then read the result. Return None if it has changed in between."""
        keys = self.keys(order)
        first = repeating(lambda: self._sorted_here(keys._matches(Request()), order))
        self.request, self.sent, self.received = keys.request, keys.sent, keys.received
        found = self.among([each.id for each in first])
        return found if [each.stamp for each in found] == [each.stamp for each in first] else None

    def among(self, ids: list[str]) -> list[Record]:
        """Read earlier matches again, and return those that still match, in the order of `ids`."""
        filter = {name: each for name, each in self.filter.items() if name != "$sampleRate"}
        query = Query(self.source, restricted(filter, ids), projection=self.projection)
        found = {record.id: record for record in query.find()}
        return [found[id] for id in ids if id in found]

    def stream(self) -> Generator[Record]:
        """Yield the result, in constant memory if MongoDB can sort it.

        Read it in `cursors.repeating`.
        """
        # A repetition has a new query, so a projection that this one had widened would be lost.
        self.projection.require(path_of(path)[:1] for path, _ in self.order)
        is_short = self.limit is not None and self.limit <= (_LISTED_MAX if self.order else BATCH)
        if is_short or not self._is_sorted_alike(self.order):
            yield from self.find()
            return
        request = Request(self._total_order())
        if not request.order and not self.filters_by_fields:
            # Without a snapshot, the natural order would repeat a reinserted document.
            request = Request(((ID, 1),))
        if self.translation.exact:
            request = Request(request.order, self.skip, self.limit)
        with closing(self._in_order(request, ())) as records:
            try:
                first = list(islice(records, 1))
            except MisorderedError:  # MongoDB rejects a tie-breaker of an index that it lacks
                yield from self.find()
                return
            rest = islice(chain(first, records), self.skip - request.skip, None)
            yield from islice(rest, self.limit)

    def _total_order(self) -> Sort:
        """Return the order with its tie-breakers, or none if the result needs no order."""
        if not self.order and not self.skip and self.limit is None:
            return ()
        return with_tie_breakers(self.order, self.translation.query, self.source.definition)

    def is_sortable(self, order: Sort) -> bool:
        """Whether MongoDB puts no match later in an order than our engine does."""
        if sortable_prefix(order) == order:
            return True
        paths = [path for path, _ in order]
        if len({path.partition(".")[0] for path in paths}) < len(paths):
            return False
        numbered = (path for path in paths if "." in path and path.rpartition(".")[2].isdigit())
        return not any(map(self._has_list_at, numbered))

    def _has_list_at(self, path: str) -> bool:
        """MongoDB sorts a list at a position as a whole, and we by one of its elements.

        Lists follow numbers and strings, so the last key, which an index provides, often tells.
        """
        order = ((path, -1),)
        if self.translation.exact:
            keys = self.keys(order)
            with suppress(MisorderedError):
                last = repeating(lambda: list(keys._in_order(Request(order, 0, 1), order)))
                if all(type(value_of(each, path)) in _BELOW_LISTS for each in last):
                    return False
        return self._has_match({encode_path(path): {"$type": "array"}})

    def lacks_lists(self, order: Sort) -> bool:
        """Whether the sort keys of all matches are known to be outside lists."""
        if any(has_position(path) for path, _ in order):
            return False
        return has_flat_index(self.source, self.stored_filter, order) or self._is_sorted_alike(
            order
        )

    def _is_sorted_alike(self, order: Sort) -> bool:
        """Whether MongoDB sorts all matches as we do. This examines all of them."""
        if not order or order[0][0] == ID:
            return True
        if any(has_position(path) for path, _ in order):
            return False
        return not self._has_match(sorted_differently(order))

    def _has_match(self, condition: Stored) -> bool:
        source, query = self.source, {"$and": [self.stored_filter, condition]}

        def first() -> Stored | None:
            with reading(source, query) as (documents, options), source.query():
                return documents.find_one(query, {ID: 1}, session=source.session, **options)

        return repeating(first) is not None

    def _sorted_by_server(self, order: Sort) -> list[Record]:
        if self.translation.exact:
            return self._page(self.sliced(order, self.order))
        limit = self.limit
        if limit is not None and self.translation.query and "$sampleRate" not in self.filter:
            # Most candidates usually match, so a short page does not need a whole reply of them.
            candidates = 2 * (self.skip + limit) + _SPARE
            if candidates < BATCH:
                found = self._page(Request(order, 0, candidates))
                if len(found) == limit or self.received < candidates:
                    return found
        return self._page(Request(order))

    def head(self, count: int) -> list[Stored]:
        """Return conditions that end the scan of an index after the ties of the first matches."""
        source, order = self.source, self.order[:1]
        if not self.translation.exact or source.state is None or count > _COUNT_MAX:
            return []
        if not has_flat_index(source, self.stored_filter, order):
            return []
        [(path, direction)], keys = order, self.keys(order)
        found = repeating(lambda: list(keys._matches(Request(order, count - 1, 1))))
        if not found or not is_sorted_alike(found[0], order):
            return []
        # $expr compares across types as an index does, except that a missing field precedes null.
        if (value := value_of(found[0], path)) is None and direction < 0:
            return []
        operands = [f"${encode_path(path)}", {"$literal": encode_value(value)}]
        return [{"$expr": {"$lte" if direction > 0 else "$gte": operands}}]

    def sliced(self, order: Sort, checked: Sort) -> Request:
        """Return the request for an exact filter. `checked` is the part of `order` that matters."""
        skip = self.skip
        # A skipped document could be misplaced without a trace, if its key is inside a list.
        if any("." in path for path, _ in checked):
            skip = skip if skip > _SKIPPED_MAX and self.lacks_lists(checked) else 0
        if skip < self.skip:
            transfer.note("the client skips the offset", "Continue from the last sort key instead")
        return Request(order, skip, None if self.limit is None else self.skip - skip + self.limit)

    def _page(self, request: Request) -> list[Record]:
        """Without a snapshot, a scan can meet an id again that was deleted and inserted."""
        found: dict[str, Record] = {}
        with closing(self._in_order(request, self.order)) as records:
            for record in islice(records, self.skip - request.skip, None):
                found.setdefault(record.id, record)
                if len(found) == self.limit:
                    break
        return list(found.values())

    def _with_ties(self, order: Sort, count: int) -> Iterator[Record]:
        """Yield the first matches in an order, and those that tie with the last of them."""
        last = None
        with closing(self._in_order(Request(order), order)) as records:
            for at, record in enumerate(records):
                key = key_of(record, order)
                if at >= count and key != last:
                    return
                last = key
                yield record

    def note_sort(self, order: Sort) -> None:
        self.sorts = True
        transfer.note(
            f"the client sorts by {_listed(path for path, _ in self.order or order)}",
            "Sort by fields that hold no lists, objects or bytes",
        )

    def _sorted_here(self, records: Iterable[Record], order: Sort) -> list[Record]:
        """`records` must not have sent their request yet."""
        self.note_sort(order)
        self.projection.require(path_of(path) for path, _ in order)
        key = partial(key_of, order=order)
        first = sorted_first(records, key, None if self.limit is None else self.skip + self.limit)
        found: dict[str, Record] = {}
        for record in first[self.skip :]:
            found.setdefault(record.id, record)
        return list(found.values())

    def _in_order(self, request: Request, order: Sort) -> Generator[Record]:
        """Yield the matches for as long as they are certainly in our order."""
        sort = self.source.definition.number, request.order
        if self.source.session is not None and sort in _rejected_sorts:
            raise MisorderedError
        try:
            with closing(self._matches(request)) as records:
                for record in records:
                    if not is_sorted_alike(record, order):
                        raise MisorderedError
                    yield record
        except (RejectedError, SchemaError) as error:
            if not is_unsortable(error):
                raise
            _rejected_sorts.append(sort)
            if self.source.session is not None:
                raise AbortedError(str(error), "not-applied") from error
            raise MisorderedError from error

    def matcher(self) -> Callable[[Record], bool]:
        """Return the test of whether a document that MongoDB has sent matches the whole filter."""
        if self.translation.exact:
            return lambda _: True
        transfer.note(
            f"the client evaluates the filter's {_listed(self.remaining)}",
            "Add a selective condition that MongoDB evaluates, such as an equality or a range",
            unfiltered=not self.translation.query,
        )
        matches = self._compiled.matches
        if names_id(self.filter):
            return lambda record: matches({**record.fields, ID: record.id})
        return lambda record: matches(record.fields)

    def _matches(self, request: Request) -> Generator[Record]:
        """Yield the documents of a request that match the whole filter."""
        self.request, self.sent, self.received = request, [], 0
        matches = self.matcher()
        read = OrderedRead(self.source, self.stored_filter, request, self._found)
        with closing(read.records() if read.leading else self._found([], request)) as records:
            for record in records:
                self.received += 1
                if matches(record):
                    yield record

    def with_conditions(self, conditions: list[Stored]) -> Stored:
        return {"$and": [self.stored_filter, *conditions]} if conditions else self.stored_filter

    def _found(
        self, conditions: list[Stored], request: Request, keys: Projection | None = None
    ) -> Records:
        source, projection = self.source, keys or self.projection
        if keys is None:
            self.sent[1:] = [(conditions, request)]
        cursor = results(
            source,
            [*self.translation.query, *(path for path, _ in self.request.order)],
            lambda documents, options: documents.find(
                self.with_conditions(conditions),
                projection.stored,
                sort=list(stored_order(request.order)) or None,
                skip=request.skip,
                limit=request.limit or 0,
                batch_size=BATCH,
                allow_disk_use=True,
                session=source.session,
                **options,
            ),
        )
        with closing(cursor):
            yield from map(projection.decode, cursor)


def _listed(names: Iterable[str]) -> str:
    return ", ".join(map(repr, names))[:200]
