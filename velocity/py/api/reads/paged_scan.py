"""PagedScan: a scan that fetches one page of documents at a time.

A document reflects the time at which its page was fetched. The caller's own later writes are
visible, because the page is fetched again after each. That page is as small as the used part of the
last, so a scan that writes each document fetches few that it does not return.
"""

import sys
import threading
from abc import abstractmethod
from collections.abc import Iterator
from typing import Any

from velocity._core.engine import detect_fork
from velocity._core.reprs import lazy_repr
from velocity.py.runtime.threads import released_on_fork

PAGE_FIRST = 32  # documents; small for a fast first result, then doubled for each page
PAGE_MAX = 1024


class PagedScan(Iterator[Any]):
    """The result of Backend.scan. Threads may share it."""

    __repr__ = lazy_repr("Scan")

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
                page, self._more = self._fetch(min(self._size, self._left))
                self._page, self._taken = page[::-1], 0
                self._size = min(2 * self._size, PAGE_MAX)
            if not self._left or not self._page:
                raise StopIteration
            return self._take()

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
