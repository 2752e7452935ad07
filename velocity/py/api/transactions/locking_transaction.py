"""LockingTransaction: an attempt of `run_transaction` that locks the documents that it reads.

It follows several conflicts, on a backend that can lock single documents. Its commit has the usual
conditions, so the lock only prevents conflicts.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import AbstractContextManager
from itertools import islice
from typing import TYPE_CHECKING, Any, Protocol

from velocity._core.document import Document
from velocity._core.reprs import lazy_repr
from velocity.py.api.transactions.transaction import Transaction

if TYPE_CHECKING:
    from velocity.py.api.collection import Collection


SCANNED_AT_ONCE = 100  # documents


class ReadLock(Protocol):
    """A lock on the documents that are read under it. One thread at a time may use it."""

    def applied(self, ids: Mapping[int, Iterable[str]]) -> AbstractContextManager[None]:
        """Put this thread's calls under the lock. `ids` adds documents, by collection number."""

    def release(self) -> None:
        """Let other writers continue until the next read."""


class LockingTransaction(Transaction):
    """`_release` releases the lock, which the attempts of one call share.

    The first read of a collection also locks the documents that the failed attempt has read in it.
    """

    def __init__(self, failed: Transaction, lock: ReadLock) -> None:
        super().__init__(failed._db)
        self._lock = lock
        self._expected: dict[str, list[str]] = {}
        for name, id in failed._read:
            self._expected.setdefault(name, []).append(id)

    def _locking(self, handle: Collection) -> AbstractContextManager[None]:
        return self._lock.applied({handle._number: self._expected.pop(handle.name, ())})

    def _release(self) -> None:
        self._lock.release()

    def _commit(self) -> list[int]:
        with self._lock.applied({}):
            return super()._commit()

    def _read_by_id[T](self, collection: str, read: Callable[[Collection], T]) -> T:
        with self._locking(self._handle(collection)):
            return super()._read_by_id(collection, read)

    def _query[T](self, handle: Collection, read: Callable[[Collection], T]) -> T:
        with self._locking(handle):
            return super()._query(handle, read)

    def _scan(self, handle: Collection, low: bytes, high: bytes | None, reverse: bool) -> Any:
        def read(ids: list[str]) -> list[Document | None]:
            return self._read_by_id(handle.name, lambda c: c.get_many(ids))

        return _Scan(super()._scan(handle, low, high, reverse), read)


class _Scan(Iterator[Document]):
    """A scan whose documents are read again, under the lock."""

    __repr__ = lazy_repr("Scan")

    def __init__(
        self, scan: Iterator[Document], read: Callable[[list[str]], list[Document | None]]
    ) -> None:
        self._scan, self._read = scan, read
        self._locked: deque[Document] = deque()

    def __next__(self) -> Document:
        while not self._locked:
            if not (ids := [each.id for each in islice(self._scan, SCANNED_AT_ONCE)]):
                raise StopIteration
            self._locked.extend(each for each in self._read(ids) if each is not None)
        return self._locked.popleft()

    def next_nowait(self) -> Document | None:
        """Like Scan.next_nowait."""
        return self._locked.popleft() if self._locked else None
