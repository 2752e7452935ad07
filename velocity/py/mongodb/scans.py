"""MongoScan: a scan that reads no fields for ids, and continues after an outage."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from velocity.py.mongodb.reads.outages import Patience
from velocity.py.storage.primitives import Record
from velocity.py.storage.reads import StorageScan

if TYPE_CHECKING:
    from velocity.py.mongodb.backend import MongoBackend


class MongoScan(StorageScan):
    _backend: MongoBackend

    def _records(self, size: int) -> list[Record]:
        patience = Patience(self._backend.connection, has_begun=self._taken > 0)
        return patience.run(partial(self._page_of, size))

    def _page_of(self, size: int) -> list[Record]:
        source = self._backend.source_of(self._collection)
        page = source.page(self._low, self._high, self._reverse, size, ids=self._ids)
        if not page:
            self._backend.entry_of(self._collection)  # raises NotFoundError if it was dropped
        return page
