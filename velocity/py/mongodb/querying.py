"""QueryingCollection: the methods of a handle that push a query down."""

from __future__ import annotations

import time
from collections.abc import Callable, Generator, Mapping, Sequence, Set
from contextlib import closing
from itertools import islice
from typing import TYPE_CHECKING, Any, TypeVar

from velocity._core.document import Document
from velocity._core.engine import make_documents
from velocity.py.api.collection import Level
from velocity.py.api.cursor import Batches
from velocity.py.language.aggregate.group import Group
from velocity.py.language.aggregate.simple_group import SimpleGroup, simple_group
from velocity.py.language.arguments import Sort
from velocity.py.language.id_field import ID
from velocity.py.mongodb.layout import id_range
from velocity.py.mongodb.reads import cursors, groups
from velocity.py.mongodb.reads.excess import MeasuredBatches, Subject
from velocity.py.mongodb.reads.explain import explain
from velocity.py.mongodb.reads.queries import Query
from velocity.py.mongodb.reads.searches import Count, Find, Ids, Searches
from velocity.py.mongodb.reads.source import Source
from velocity.py.storage.handle import StorageCollection
from velocity.py.storage.primitives import Record
from velocity.py.values.equality import copied

if TYPE_CHECKING:
    from velocity.py.api.aggregation import PipelineInput, PushedDown
    from velocity.py.language.aggregate.registry import Stage
    from velocity.py.mongodb.backend import MongoBackend

T = TypeVar("T")

_ENCODED_AT_ONCE = 20  # documents of a stream, which then share their field names


class QueryingCollection(StorageCollection):
    """The reading half of `MongoCollection`."""

    _backend: MongoBackend
    _searches: Searches | None = None  # on a transaction's handle, its searches so far
    _join_batch = 500

    @property
    def _source(self) -> Source:
        return self._backend.source_of(self)

    def _count(self, filter: Mapping[str, Any]) -> int:
        began, query = time.monotonic(), Query(self._source, filter)
        total = self._backend.admin.excess.measure(Subject(self.name, "count", filter), query.count)
        if self._searches is not None:
            self._searches.append(Count(copied(filter), total, time.monotonic() - began))
        return total

    def _matching(
        self, filter: Mapping[str, Any], order: Sort, skip: int, limit: int | None
    ) -> list[Document]:
        began, query = time.monotonic(), Query(self._source, filter, order, skip, limit)
        subject = Subject(self.name, "find", filter, list(order) or None)
        records = self._backend.admin.excess.measure(subject, query.find)
        if self._searches is not None:
            seconds = time.monotonic() - began
            self._searches.append(Find(filter, order, skip, limit, records, seconds))
        return make_documents(records)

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
    ) -> Generator[Document, None, None]:
        query = Query(self._source, filter, order, skip, limit)
        with closing(query.stream(names)) as records:
            while documents := make_documents(list(islice(records, _ENCODED_AT_ONCE))):
                self._backend._check_name(self)
                yield from documents

    def _batches(self, query: Mapping[str, Any], size: Any, consistency: Level) -> Batches:
        batches = super()._batches(query, size, consistency)
        return MeasuredBatches(batches, self._backend.admin.excess, self.name, query)

    def _repeatable(self, read: Callable[[], T]) -> T:
        return cursors.repeating(read)

    def _push_down(self, input: PipelineInput, stages: list[Stage]) -> PushedDown | None:
        if input.is_sliced or not stages or not isinstance(stages[0], Group):
            return None
        simple = simple_group(stages[0])
        rows = None if simple is None else groups.group(Query(self._source, input.filter), simple)
        return None if rows is None else (rows, stages[1:])

    def _distinct(self, path: str, filter: Mapping[str, Any]) -> list[dict[str, Any]] | None:
        return groups.group(Query(self._source, filter), SimpleGroup(path, [path], []))

    def _explain(
        self, filter: Mapping[str, Any], sort: Any, order: Sort, skip: int, limit: int | None
    ) -> dict[str, Any]:
        return explain(Query(self._backend.current_source(self), filter, order, skip, limit))

    def _scanned(
        self, low: bytes, high: bytes | None, reverse: bool, page: Sequence[Record]
    ) -> None:
        if self._searches is not None:
            filter, order = {ID: id_range(low, high)}, ((ID, -1 if reverse else 1),)
            self._searches.append(Find(filter, order, 0, len(page) or 1, page, 0.0))
