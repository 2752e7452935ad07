"""QueryingCollection: the methods of a handle that push a query down."""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

from velocity._core.document import Document
from velocity._core.engine import make_documents
from velocity.py.backends.storage.handle import StorageCollection
from velocity.py.backends.storage.primitives import Record
from velocity.py.language.arguments import Sort
from velocity.py.language.id_field import ID
from velocity.py.mongodb import queries
from velocity.py.mongodb.layout import id_range
from velocity.py.mongodb.searches import Count, Find, Searches
from velocity.py.mongodb.source import Source
from velocity.py.values.equality import copied

if TYPE_CHECKING:
    from velocity.py.mongodb.backend import MongoBackend


class QueryingCollection(StorageCollection):
    """The reading half of `MongoCollection`."""

    _backend: MongoBackend
    _searches: Searches | None = None  # on a transaction's handle, its searches so far

    @property
    def _source(self) -> Source:
        return self._backend.source(self._number)

    def _count(self, filter: Mapping[str, Any]) -> int:
        began = time.monotonic()
        total = queries.count(self._source, filter)
        if self._searches is not None:
            self._searches.append(Count(copied(filter), total, time.monotonic() - began))
        return total

    def _matching(
        self, filter: Mapping[str, Any], order: Sort, skip: int, limit: int | None
    ) -> list[Document]:
        began = time.monotonic()
        records = queries.find(self._source, filter, order, skip, limit)
        if self._searches is not None:
            seconds = time.monotonic() - began
            self._searches.append(Find(filter, order, skip, limit, records, seconds))
        return make_documents(records)

    def _scanned(
        self, low: bytes, high: bytes | None, reverse: bool, page: Sequence[Record]
    ) -> None:
        if self._searches is not None:
            filter, order = {ID: id_range(low, high)}, ((ID, -1 if reverse else 1),)
            self._searches.append(Find(filter, order, 0, len(page) or 1, page, 0.0))
