"""The transaction of a batch whose operations read documents.

Documents that a filter has matched may expire or be evicted before the commit. That is not a
conflict: their writes are skipped and not counted. As in every transaction, any concurrent write to
a collection that was searched is a conflict.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from velocity._core.document import Document
from velocity.py.api.backend import IF_PRESENT
from velocity.py.api.collection import Collection
from velocity.py.api.transaction import Transaction

if TYPE_CHECKING:
    from velocity.py.api.database import VelocityDB


class BatchTransaction(Transaction):
    """A transaction that tolerates the removal of documents that it found only through filters."""

    _search_check = "unwritten"

    def __init__(self, db: VelocityDB) -> None:
        super().__init__(db)
        self._matched: dict[tuple[str, str], int] = {}  # the timestamps of those documents
        self._origins: dict[int, int] = {}  # position of a write -> position of its operation

    def _handle(self, name: str) -> Collection:
        return self._db._handle(name)  # the backend has accepted the batch's collections

    def require(self, collection: str, id: str) -> None:
        """Make the commit depend on a document that an operation addresses by id."""
        self._matched.pop((collection, id), None)

    @contextmanager
    def writing_matches(
        self, position: int, collection: str, filter: Mapping[str, Any], limit: int | None
    ) -> Iterator[list[Document]]:
        """Yield the matches of the operation at `position`. The `with` block writes each one."""
        found = self._find(collection, filter, limit=limit).documents
        for document in found:
            if (collection, document.id) not in self._read:
                self._record_read(collection, document)
                self._matched[collection, document.id] = document._stamp
        first = len(self._ops)
        yield found
        self._origins.update(dict.fromkeys(range(first, len(self._ops)), position))

    def commit_results(self, results: list[Any]) -> list[Any]:
        """Commit, and return the operations' results without counting skipped documents."""
        optional = {}
        for at, position in self._origins.items():
            kind, handle, id, fields, ttl, _ = self._ops[at]
            if stamp := self._matched.get((handle.name, id or "")):
                self._ops[at] = IF_PRESENT[kind], handle, id, fields, ttl, stamp
                optional[at] = position
        for key in self._matched:
            del self._read[key]  # its writes check the timestamp
        written = self._commit()
        for at, position in optional.items():
            if not written[at]:
                results[position] -= 1
        return results
