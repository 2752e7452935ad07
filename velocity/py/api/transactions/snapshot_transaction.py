"""SnapshotTransaction: the attempt that `run_transaction` makes after a reader has conflicted.

It reads one committed state, so without writes it is serializable at the time of that state and
needs no validation. It still records its reads. If it writes, or has to read anything from the live
database, its commit validates them like that of any transaction.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from velocity._core.document import Document
from velocity._core.errors import (
    DatabaseClosedError,
    HistoryLostError,
    NotFoundError,
    UnavailableError,
    VelocityError,
)
from velocity._core.reprs import lazy_repr
from velocity.py.api.transactions.overlay import id_bytes
from velocity.py.api.transactions.transaction import Transaction

if TYPE_CHECKING:
    from velocity.py.api.backend import Backend, BackendSnapshot
    from velocity.py.api.collection import Collection
    from velocity.py.api.database import VelocityDB


# The snapshot was revoked, or lost with its connection or its collection.
_LOST = (HistoryLostError, DatabaseClosedError, NotFoundError, UnavailableError)


class SnapshotTransaction(Transaction):
    """A transaction whose first read opens a snapshot. `_release` closes it."""

    def __init__(self, db: VelocityDB) -> None:
        super().__init__(db)
        self._sources = _Sources(db._backend)

    def _release(self) -> None:
        self._sources.close()

    def _commit(self) -> list[int]:
        if self._has_writes() or not self._sources.is_one_state:
            for searches in self._searched.values():
                searches.must_repeat = True  # their change counts are later than the snapshot
            return super()._commit()
        self._check_active()
        self._ended = "has already been committed"
        return []

    def _read_by_id[T](self, collection: str, read: Callable[[Collection], T]) -> T:
        return self._query(self._handle(collection), read)

    def _query[T](self, handle: Collection, read: Callable[[Collection], T]) -> T:
        return self._sources.read(handle, lambda source: read(self._db._traced(source)))

    def _scan(self, handle: Collection, low: bytes, high: bytes | None, reverse: bool) -> Any:
        return _Scan(self._sources, handle, low, high, reverse)

    def _frozen_count(
        self, handle: Collection, filter: Mapping[str, Any], count: Callable[[], int]
    ) -> Callable[[], int]:
        total = count()
        return lambda: total


class _Sources:
    """Runs reads on a snapshot until it fails to serve one, and from then on the live database."""

    def __init__(self, backend: Backend) -> None:
        self._backend = backend
        self._snapshot: BackendSnapshot | None = None
        self._views: dict[str, Collection] = {}
        self.is_one_state = True

    def read[T](self, handle: Collection, read: Callable[[Collection], T]) -> T:
        if self.is_one_state and (view := self._view(handle)) is not None:
            with suppress(*_LOST):
                return read(view)
        self.is_one_state = False
        return read(handle)

    def _view(self, handle: Collection) -> Collection | None:
        if handle.name not in self._views:
            try:
                if self._snapshot is None:
                    self._snapshot = handle._scope_snapshot(self._backend)
                self._views[handle.name] = self._snapshot.collection(handle.name)
            except VelocityError:  # the live read reports an error that also concerns it
                return None
        view = self._views[handle.name]
        return view if view._is_legacy == handle._is_legacy else None  # else it has migrated

    def close(self) -> None:
        self.is_one_state = False
        if self._snapshot is not None:
            self._snapshot.close()


class _Scan(Iterator[Document]):
    """A scan that continues after its last id when its source changes."""

    __repr__ = lazy_repr("Scan")

    def __init__(
        self, sources: _Sources, handle: Collection, low: bytes, high: bytes | None, reverse: bool
    ) -> None:
        self._sources, self._handle = sources, handle
        self._low, self._high, self._reverse = low, high, reverse
        self._last: Document | None = None
        self._scan: Any = None

    def __next__(self) -> Document:
        if self._scan is not None:
            try:
                self._last = document = next(self._scan)
                return document  # type: ignore[no-any-return]
            except _LOST:
                self._scan = None
        self._last = self._sources.read(self._handle, self._resume)
        return self._last

    def _resume(self, source: Collection) -> Document:
        low, high = self._low, self._high
        if self._last is not None:
            last = id_bytes(self._last.id)
            low, high = (low, last) if self._reverse else (last + b"\0", high)
        self._scan = scan = source._backend.scan(source, low, high, self._reverse)
        document: Document = next(scan)
        return document

    def next_nowait(self) -> Document | None:
        """Like Scan.next_nowait."""
        try:
            document: Document | None = None if self._scan is None else self._scan.next_nowait()
        except _LOST:
            self._scan = document = None
        if document is not None:
            self._last = document
        return document
