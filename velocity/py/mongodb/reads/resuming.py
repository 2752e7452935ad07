"""Reads the result of a cursor, however long that takes.

It reads in an order that ends with the id, and remembers the last document. If MongoDB loses its
cursor, new ones continue after that document, in the same state. If MongoDB's order turns out to
differ from ours, the client sorts the keys of the remaining documents, and then reads them by id.
"""

from contextlib import closing, suppress
from functools import partial
from itertools import islice

from velocity._core.errors import SchemaError
from velocity.py.external.primitives import Record
from velocity.py.language.arguments import Sort
from velocity.py.language.id_field import ID
from velocity.py.mongodb.client.errors import RejectedError
from velocity.py.mongodb.layout import Stored
from velocity.py.mongodb.reads import cursors
from velocity.py.mongodb.reads.id_table import id_table
from velocity.py.mongodb.reads.outages import Patience
from velocity.py.mongodb.reads.projections import Projection, WidenedError, path_of
from velocity.py.mongodb.reads.queries import Query
from velocity.py.mongodb.reads.sorts import (
    is_unsortable,
    key_of,
    stored_order,
    up_to_id,
    with_tie_breakers,
)
from velocity.py.mongodb.reads.source import Source
from velocity.py.mongodb.reads.ties import MisorderedError, OrderedRead, Records, Request

_BY_ID: Sort = ((ID, 1),)


def stream(query: Query, batch: int) -> Records:
    """Yield the result of a query, of which each reply has at most `batch` documents."""
    if query.limit is not None and query.limit <= batch:
        yield from query.find()
        return
    order = with_tie_breakers(query.order, query.translation.query, query.source.definition)
    if not query.order and not query.is_sortable(order):
        order = _BY_ID
    with closing(_Result(query, order, batch).records()) as records:
        yield from islice(records, query.limit)
    Patience(query.source.connection).run(partial(_check_exists, query.source))


def _check_exists(source: Source) -> None:
    """For a moment, a collection that was dropped reads as empty."""
    with source.call():
        source.catalog.current(source.definition.number)


class _Result:
    """The matches of a query after its offset, each of them once."""

    def __init__(self, query: Query, order: Sort, batch: int) -> None:
        self._query, self._order, self._batch = query, up_to_id(order), batch
        self._skip = query.skip  # what remains for the client

    def records(self) -> Records:
        query, order = self._query, self._order
        request = Request(order)
        if query.translation.exact:
            request = query.sliced(order, order)
        self._skip -= request.skip
        walk = _Walk(query, request, self._batch)
        if order[0][0] == ID:
            yield from self._selected(walk.matches())
            return
        if order[-1][0] == ID and (query.is_sortable(order) or query.lacks_lists(order)):
            with suppress(MisorderedError):
                yield from self._selected(walk.matches())
                return
        if walk.position is None:
            self._skip = query.skip
        yield from self._selected(self._sorted_here(walk.key))

    def _selected(self, records: Records) -> Records:
        with closing(records):
            for record in records:
                self._skip -= 1
                if self._skip < 0:
                    yield record

    def _sorted_here(self, after: bytes) -> Records:
        query, order = self._query, self._order
        query.note_sort(order)
        walk = _Walk(query.keys(order), Request(_BY_ID), cursors.BATCH)
        with id_table() as table, closing(walk.matches()) as records:
            for record in records:
                if (key := key_of(record, order)) > after:
                    table.add(key, record.id)
            waiting = table.in_order()
            while ids := list(islice(waiting, self._batch)):
                yield from Patience(query.source.connection).run(partial(query.among, ids))


class _Walk:
    """Follows MongoDB's order. `position` is the last document, whether or not it has matched."""

    def __init__(self, query: Query, request: Request, batch: int) -> None:
        self._query, self._request, self._order, self._batch = query, request, request.order, batch
        self._half = batch // 2
        self.position: Record | None = None
        query.projection.require(path_of(path) for path, _ in self._order)

    @property
    def key(self) -> bytes:
        return b"" if self.position is None else key_of(self.position, self._order)

    def matches(self) -> Records:
        """Raises MisorderedError before a document that could be misplaced."""
        source, matches = self._query.source, self._query.matcher()
        patience = Patience(source.connection, has_begun=False)
        while True:
            with patience, suppress(WidenedError), closing(self._rest()) as records:
                for record in records:
                    patience.reset()
                    is_wanted = matches(record)
                    self.position = record
                    if is_wanted and record.is_live(source.now()):  # MongoDB's filter is older
                        yield record
                return

    def _rest(self) -> Records:
        if self.position is None:
            yield from (first := self._read(self._request)).records()
            if first.left:  # otherwise expired documents may have used up the limit
                return
        yield from self._read(Request(self._order)).records(self.position)

    def _read(self, request: Request) -> OrderedRead:
        query = self._query
        return OrderedRead(query.source, query.stored_filter, request, self._found, self._half)

    def _found(
        self, conditions: list[Stored], request: Request, keys: Projection | None
    ) -> Records:
        source, projection = self._query.source, keys or self._query.projection
        # A reply in the order of an index is discarded if it starts with a large tie.
        first = self._batch if request.order[-1][0] == ID else self._half
        command = {
            "find": source.definition.stored_name,
            "filter": self._query.with_conditions(conditions),
            "projection": projection.stored or {},
            "sort": dict(stored_order(request.order)),
            "skip": request.skip,
            # A router also fetches the skipped documents in batches of this size.
            "batchSize": cursors.BATCH if request.skip > cursors.BATCH else first,
            "allowDiskUse": True,
            **({"limit": request.limit} if request.limit else {}),
        }
        start = partial(cursors.open_cursor, source.documents, command, self._batch)
        try:
            with closing(cursors.drained(source, start, resumable=True, first=first)) as found:
                yield from map(projection.decode, found)
        except (RejectedError, SchemaError) as error:
            if is_unsortable(error):
                raise MisorderedError from error
            raise
