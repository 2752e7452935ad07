"""The cursors that a server keeps open between two batches.

A connection has at most one, which ends with it. A process has at most CURSORS_MAX, and closes one
that is not read for IDLE_MAX seconds.
"""

import time
from collections.abc import Mapping
from typing import Any

from velocity._core.document import Document
from velocity._core.engine import QueryResult, after_fork
from velocity._core.errors import DatabaseClosedError, UnavailableError
from velocity._core.waiting import Wait
from velocity.py.api.collection import Collection
from velocity.py.api.reads.cursor import LocalBatches
from velocity.py.runtime.threads import BackgroundThread, native_lock

CURSORS_MAX = 1000
IDLE_MAX = 600.0  # seconds

_open: set[ServedCursor] = set()
_open_lock = native_lock()
after_fork(_open.clear)


def lost_cursor() -> UnavailableError:
    return UnavailableError(
        "the cursor was lost before its last result: its connection or its server has changed, or "
        f"it was not read for {IDLE_MAX:g} seconds. Open a new one",
        "not-applied",
    )


class ServedCursor:
    """A client's cursor. Its batches are numbered from 0, and each can be read once, in turn."""

    def __init__(self, collection: Collection, query: Mapping[str, Any], size: Any) -> None:
        self._name = collection.name
        self._batches = LocalBatches(collection, query, size)
        self._next: int | None = 0  # None while a batch is read, and once the cursor is closed
        self._deadline = time.monotonic() + IDLE_MAX
        self._lock = native_lock()  # guards `_next` and `_closed`
        self._closed = False
        self._ended = Wait()

    def read(self, collection: Collection, number: Any) -> Any:
        """Return a batch: documents as a QueryResult, and other results as (results, more).

        `number` must be the next one, so a request that is resent on another connection cannot skip
        a batch.
        """
        with self._lock:
            if self._next is None or (number, collection.name) != (self._next, self._name):
                raise lost_cursor()
            self._next = None
        try:
            results, more = self._batches.fetch()
            if more:
                self._keep(number + 1)
        except BaseException as error:
            # A node closes its replica when it installs a snapshot.
            is_replaced = isinstance(error, DatabaseClosedError) and not collection._backend.closed
            is_lost = self._closed or is_replaced
            self.close()
            if is_lost:
                raise lost_cursor() from None
            raise
        if not more:
            self.close()
        if results and type(results[0]) is Document:
            return QueryResult(results, more, 0)
        return results, more

    def _keep(self, number: int) -> None:
        with self._lock:
            if self._closed:
                raise lost_cursor()
            self._next, self._deadline = number, time.monotonic() + IDLE_MAX
            if number > 1:
                return
            with _open_lock:
                if len(_open) >= CURSORS_MAX:
                    raise UnavailableError(
                        f"the server has {CURSORS_MAX} open cursors, which is the limit. Close "
                        "the cursors that are not read to their end",
                        "not-applied",
                    )
                _open.add(self)
        BackgroundThread("velocity-cursor", self._expire)

    def _expire(self) -> None:
        while not self._closed:
            left = IDLE_MAX if self._next is None else self._deadline - time.monotonic()
            if left <= 0:
                self.close()
            else:
                self._ended.wait(left)

    def close(self) -> None:
        """Release the cursor. Idempotent and thread-safe."""
        with self._lock:
            self._closed, self._next = True, None
        self._batches.close()
        with _open_lock:
            _open.discard(self)
        self._ended.end()
