"""RemoteScan: a scan that fetches one page of documents at a time.

A document reflects the time at which its page was fetched. The caller's own later writes are
visible, because the page is fetched again after each.
"""

from __future__ import annotations

import sys
import threading
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from velocity._core.engine import detect_fork
from velocity._core.errors import DatabaseClosedError
from velocity.py.api.collection import Collection
from velocity.py.runtime.threads import released_on_fork

if TYPE_CHECKING:
    from velocity.py.client.rpc import RpcBackend

PAGE_FIRST = 32  # documents; small for a fast first result, then doubled for each page
PAGE_MAX = 1024


class WriteCount(threading.local):
    """Counts the current thread's calls that may have written."""

    count = 0


class SharedWriteCount:
    """Like WriteCount, for all threads together."""

    count = 0


class RemoteScan(Iterator[Any]):
    """The result of Backend.scan."""

    def __init__(
        self,
        backend: RpcBackend,
        collection: Collection,
        low: bytes,
        high: bytes | None,
        reverse: bool = False,
        limit: int | None = None,
        ids: bool = False,
    ) -> None:
        self._backend, self._collection = backend, collection
        self._low, self._high, self._reverse = low, high, reverse
        self._left = sys.maxsize if limit is None else limit
        self._ids = ids
        self._buffered: list[Any] = []  # in reverse order
        self._more = True
        self._size = PAGE_FIRST if limit is None else PAGE_MAX
        self._writes = -1  # the client's write count when the page was fetched
        self._lock = released_on_fork(threading.RLock())

    def __next__(self) -> Any:
        detect_fork()
        if self._backend.closed:
            raise DatabaseClosedError("the database is closed: open it again")
        with self._lock:
            if self._writes != self._backend.writes.count:
                self._buffered, self._more = [], self._more or bool(self._buffered)
            if self._left and not self._buffered and self._more:
                self._read()
            if not self._left or not self._buffered:
                raise StopIteration
            return self._take()

    def next_nowait(self) -> Any:
        """Return the next item if it is buffered, else None."""
        with self._lock:
            current = self._writes == self._backend.writes.count and not self._backend.closed
            return self._take() if current and self._left and self._buffered else None

    def _take(self) -> Any:
        item = self._buffered.pop()
        id = (item if self._ids else item.id).encode("utf-8", "surrogatepass")
        if self._reverse:
            self._high = id
        else:
            self._low = id + b"\0"
        self._left -= 1
        return item

    def _read(self) -> None:
        self._writes = self._backend.writes.count
        page, self._more = self._backend.call(
            "scan_page",
            self._collection,
            self._low,
            self._high,
            self._reverse,
            min(self._size, self._left),
            self._ids,
        )
        self._buffered = page[::-1]  # a list of ids, or a QueryResult
        self._size = min(2 * self._size, PAGE_MAX)
