"""PagedScan: a scan that fetches one page of documents at a time.

A document reflects the time at which its page was fetched. The caller's own later writes are
visible, because the page is fetched again after each. That page is as small as the used part of the
last, so a scan that writes each document fetches few that it does not return.

Inserts at the end of the range can be faster than the consumer. So a long scan notes the last id of
its range. Every id beyond that was inserted during the scan, and it returns only a limited number.
"""

from __future__ import annotations

import sys
import threading
from abc import abstractmethod
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from velocity._core.engine import SCAN_SLACK, detect_fork
from velocity.py.runtime.threads import released_on_fork

if TYPE_CHECKING:
    from velocity.py.api.backend import Backend
    from velocity.py.api.collection import Collection

PAGE_FIRST = 32  # documents; small for a fast first result, then doubled for each page
PAGE_MAX = 1024


class PagedScan(Iterator[Any]):
    """The result of Backend.scan. Threads may share it."""

    _backend: Backend
    _collection: Collection

    def __init__(
        self, low: bytes, high: bytes | None, reverse: bool, limit: int | None, ids: bool
    ) -> None:
        self._low, self._high = low, high  # the range that remains
        self._reverse, self._ids = reverse, ids
        self._left = sys.maxsize if limit is None else limit
        self._page: list[Any] = []  # in reverse order
        self._more = True
        self._taken = 0  # items returned since the last fetch
        self._size = PAGE_FIRST if limit is None else PAGE_MAX
        self._is_limited = limit is not None
        self._end: bytes | None = None  # the last id of the range, after SCAN_SLACK items
        self._lock = released_on_fork(threading.RLock())

    @abstractmethod
    def _fetch(self, size: int) -> tuple[list[Any], bool]:
        """Return at most `size` items from the start of the range, and whether more may follow."""

    @abstractmethod
    def _is_current(self) -> bool:
        """Whether the last page is still valid."""

    def __next__(self) -> Any:
        detect_fork()
        with self._lock:
            if self._page and not self._is_current():
                self._page, self._more, self._size = [], True, self._taken
            if self._left and not self._page and self._more:
                if not self._is_limited:
                    self._limit_new_ids()
                page, self._more = self._fetch(min(self._size, self._left))
                self._page, self._taken = page[::-1], 0
                self._size = min(2 * self._size, PAGE_MAX)
            if not self._left or not self._page:
                raise StopIteration
            return self._take()

    def _limit_new_ids(self) -> None:
        """Note the last id of a long scan, or set a limit once the scan has passed that."""
        returned = sys.maxsize - self._left
        if returned < SCAN_SLACK:
            return
        if self._end is None:
            bounds = self._low, self._high
            last = self._backend.scan(self._collection, *bounds, not self._reverse, 1, True)
            self._end = next(last, "").encode("utf-8", "surrogatepass")
        if self._reverse:
            has_passed = self._high is not None and self._high <= self._end
        else:
            has_passed = self._low > self._end
        if has_passed or not self._end:
            self._left, self._is_limited = returned, True

    def next_nowait(self) -> Any:
        """Return the next item if it has been fetched, else None."""
        with self._lock:
            return self._take() if self._left and self._page and self._is_current() else None

    def _take(self) -> Any:
        item = self._page.pop()
        id = (item if self._ids else item.id).encode("utf-8", "surrogatepass")
        if self._reverse:
            self._high = id
        else:
            self._low = id + b"\0"
        self._left -= 1
        self._taken += 1
        return item
