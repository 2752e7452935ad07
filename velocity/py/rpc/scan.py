"""RemoteScan: a scan that fetches its pages from a server."""

from __future__ import annotations

import threading
from typing import TYPE_CHECKING, Any

from velocity.py.api.collection import Collection
from velocity.py.api.paged_scan import PagedScan

if TYPE_CHECKING:
    from velocity.py.rpc.backend import RpcBackend


class WriteCount(threading.local):
    """Counts the current thread's calls that may have written."""

    count = 0


class SharedWriteCount:
    """Like WriteCount, for all threads together."""

    count = 0


class RemoteScan(PagedScan):
    """A page is valid until the caller's next write."""

    def __init__(self, backend: RpcBackend, collection: Collection, *arguments: Any) -> None:
        super().__init__(*arguments)
        self._backend, self._collection = backend, collection
        self._writes = -1  # the write count when the page was fetched

    def _fetch(self, size: int) -> tuple[list[Any], bool]:
        self._writes = self._backend.writes.count
        page, more = self._backend.call(
            "scan_page", self._collection, self._low, self._high, self._reverse, size, self._ids
        )
        return list(page), more  # the page is a list of ids, or a QueryResult

    def _is_current(self) -> bool:
        return self._writes == self._backend.writes.count and not self._backend.closed
