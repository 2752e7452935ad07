"""QueryingCollection: the methods of a handle that push a query down."""

from __future__ import annotations

import time
import weakref
from collections.abc import Callable, Generator, Mapping, Sequence, Set
from contextlib import closing
from itertools import islice
from typing import TYPE_CHECKING, Any

from velocity._core.document import Document
from velocity._core.engine import make_documents
from velocity.py.api.collection import Filter, Level
from velocity.py.api.reads.cursor import Batches
from velocity.py.external.primitives import Record
from velocity.py.external.reads import is_id
from velocity.py.language.arguments import Sort, sort_of
from velocity.py.language.id_field import ID
from velocity.py.mongodb.aggregating import AggregatingCollection
from velocity.py.mongodb.layout import id_range
from velocity.py.mongodb.maintenance.statistics import estimated_count
from velocity.py.mongodb.pipelines import summaries
from velocity.py.mongodb.reads import cursors, resuming
from velocity.py.mongodb.reads.excess import MeasuredBatches, Subject
from velocity.py.mongodb.reads.explain import explain
from velocity.py.mongodb.reads.outages import Patience
from velocity.py.mongodb.reads.projections import Projection
from velocity.py.mongodb.reads.queries import Query
from velocity.py.mongodb.reads.searches import Count, Find, Ids, Searches
from velocity.py.mongodb.reads.source import METADATA
from velocity.py.mongodb.reads.states import ReadState
from velocity.py.mongodb.writes import locking
from velocity.py.values.equality import copied

if TYPE_CHECKING:
    from velocity.py.api.dataframes.columns import ColumnSource


_ENCODED_AT_ONCE = 20  # documents of a stream, which then share their field names


class QueryingCollection(AggregatingCollection):
    """The reading half of `MongoCollection`."""

    _searches: Searches | None = None  # on a transaction's handle, its searches so far

    def _pinned_for(self, filter: Mapping[str, Any]) -> QueryingCollection:
        """One document needs no snapshot, for which an idle shard can take 0.1 s."""
        handle = self._pinned_if_strong()
        return handle if isinstance(filter.get(ID), str) else handle._pinned()

    def _pinned_if_strong(self) -> QueryingCollection:
        """A strong query always reads a snapshot. With a state, `Source.catch_up` can keep it from
        waiting for a journal. A write's own search does without those round trips."""
        is_for_write = self._is_tentative and self._searches is None
        if is_for_write or self._state is not None or not self._backend.connection.is_sharded:
            return self
        is_strong = self._source.definition.is_strong
        return self._in(ReadState(self._backend.definitions)) if is_strong else self

    def __bool__(self) -> bool:
        return any(self._backend.scan(self, b"", None, limit=1, ids=True))

    def __contains__(self, id: object) -> bool:
        if not isinstance(id, str):
            return False
        source = self._source
        return is_id(id) and bool(cursors.repeating(lambda: source.read_live([id], METADATA)))

    def _estimated_count(self) -> int:
        return estimated_count(self._source)

    def _count(self, filter: Mapping[str, Any]) -> int:
        return self._counted(Query(self._pinned_for(filter)._source, filter), summaries.count)

    def _frozen_count(
        self, filter: Mapping[str, Any], count: Callable[[], int]
    ) -> Callable[[], int]:
        """A count examines all matches, so take a snapshot now and count it on demand."""
        source = self._source
        with source.call():
            session = source.connection.client.start_session(snapshot=True)
            query = Query(source._replace(session=session), filter)
            weakref.finalize(query, session.end_session)
            source.documents.find_one({ID: ""}, session=session)  # chooses the time
        return lambda: self._counted(query, Query.count)

    def _counted(self, query: Query, count: Callable[[Query], int]) -> int:
        began, filter = time.monotonic(), query.filter
        query.catch_up(may_lag=query.filters_by_fields)
        if query.source.is_tentative and (lock := locking.current(query.source)):
            count = lock.count
        subject = Subject(self.name, "count", filter)
        total = self._backend.admin.excess.measure(subject, lambda: count(query))
        if self._searches is not None:
            self._searches.append(Count(copied(filter), total, time.monotonic() - began))
        return total

    def _find_for(
        self, fields: Any, filter: Mapping[str, Any], sort: Any, skip: int, limit: int | None
    ) -> list[Document]:
        return self._pinned_for(filter)._matching(filter, sort_of(sort), skip, limit, fields)

    def _query(
        self, fields: Any, filter: Mapping[str, Any], order: Sort, skip: int, limit: int | None
    ) -> Query:
        query = Query(self._source, filter, order, skip, limit)  # validates the filter
        if fields is not None:
            query.select(Projection.of_fields(self._plain(fields), filter))
        return query

    def _matching(
        self,
        filter: Mapping[str, Any],
        order: Sort,
        skip: int,
        limit: int | None,
        fields: Any = None,
    ) -> list[Document]:
        began, query = time.monotonic(), self._query(fields, filter, order, skip, limit)
        query.catch_up(may_lag=query.filters_by_fields)  # the usual search takes one round trip
        subject = Subject(self.name, "find", filter, list(order) or None)
        records = self._backend.admin.excess.measure(subject, lambda: self._found(query))
        if self._searches is not None:
            seconds = time.monotonic() - began
            self._searches.append(Find(filter, order, skip, limit, records, seconds))
        return make_documents(records)

    def _found(self, query: Query) -> list[Record]:
        if self._is_tentative and (lock := locking.current(query.source)):
            return lock.find(query, is_repeated=self._searches is not None)
        return query.find()

    def _ids(self) -> list[str]:
        if self._searches is None:
            return super()._ids()
        self._searches.append(ids := Ids(self._source))
        return ids.result

    def _stream(
        self,
        call: str,
        filter: Mapping[str, Any],
        order: Sort = (),
        skip: int = 0,
        limit: int | None = None,
        names: Set[str] | None = None,
    ) -> Generator[Document]:
        query = Query(self._source, filter, order, skip, limit, Projection.of_names(names))
        yield from self._documents(query, cursors.cursor_batch.get())

    def _stream_for(
        self, fields: Any, filter: Mapping[str, Any], order: Sort, skip: int, limit: int | None
    ) -> Generator[Document]:
        query = self._query(fields, filter, order, skip, limit)
        return self._documents(query, cursors.cursor_batch.get())

    def _documents(self, query: Query, batch: int | None) -> Generator[Document]:
        """With the size of a batch, the stream keeps a position. Otherwise it may be repeated."""
        query.catch_up()
        with closing(query.stream() if batch is None else resuming.stream(query, batch)) as records:
            while documents := make_documents(list(islice(records, _ENCODED_AT_ONCE))):
                Patience(query.source.connection).run(lambda: self._source)  # checks the name
                yield from documents

    def _columnar(self, call: str, filter: Filter, fields: Any) -> tuple[ColumnSource, Filter]:
        from velocity.py.api.dataframes import columns

        query = Query(self._pinned()._source, self._plain_filter(filter))
        query.select(Projection.of_columns(fields))

        def matches() -> ColumnSource:
            with closing(self._documents(query, None if filter else cursors.BATCH)) as found:
                return columns.in_memory(self.name, found)

        return self._repeatable(matches), None

    def _batches(self, query: Mapping[str, Any], size: Any, consistency: Level) -> Batches:
        self._check_level(consistency, False)
        pinned = self._pinned()
        batches = cursors.CursorBatches(pinned, query, size, pinned._state)
        return MeasuredBatches(batches, self._backend.admin.excess, self.name, query)

    def _repeatable[T](self, read: Callable[[], T]) -> T:
        return cursors.repeating(read)

    def _explain(
        self, filter: Mapping[str, Any], sort: Any, order: Sort, skip: int, limit: int | None
    ) -> dict[str, Any]:
        return explain(Query(self._current_source(), filter, order, skip, limit))

    def _scanned(
        self, low: bytes, high: bytes | None, reverse: bool, page: Sequence[Record]
    ) -> None:
        if self._searches is not None:
            filter, order = {ID: id_range(low, high)}, ((ID, -1 if reverse else 1),)
            self._searches.append(Find(filter, order, 0, len(page) or 1, page, 0.0))
