"""MongoScan: a scan that reads no fields for ids, and continues after an outage."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from velocity.py.external.primitives import Record
from velocity.py.external.reads import StorageScan
from velocity.py.mongodb.reads.outages import Patience

if TYPE_CHECKING:
    from velocity.py.mongodb.backend import MongoBackend
    from velocity.py.mongodb.querying import QueryingCollection


class MongoScan(StorageScan):
    _backend: MongoBackend
    _collection: QueryingCollection

    def _records(self, size: int) -> list[Record]:
        patience = Patience(self._backend.connection, has_begun=self._taken > 0)
        return patience.run(partial(self._page_of, size))

    def _is_current(self) -> bool:
        state = self._collection._state
        if state is None:
            return super()._is_current()
        self._backend.check_open()
        state.check_open()
        return state.now() < self._expires

    def _page_of(self, size: int) -> list[Record]:
        source = self._collection._pinned_if_strong()._source
        source.catch_up(may_lag=True)
        page = source.page(self._low, self._high, self._reverse, size, ids=self._ids)
        if not page:
            self._backend.entry_of(self._collection)  # raises NotFoundError if it was dropped
        return page
