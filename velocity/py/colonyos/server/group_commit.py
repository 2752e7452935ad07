"""Group commit: with sync_writes, outcomes wait for a sync instead of the writes themselves.

Reads see writes that are not durable yet, so every outcome waits for all writes that precede it.
The sync runs in a thread, and begins once the current pass of the event loop has ended.
"""

from __future__ import annotations

import asyncio
from collections import deque
from functools import partial
from typing import Any

from velocity._core.engine import Engine, sync_progress, wait_synced
from velocity._core.errors import StorageError
from velocity.py.colonyos.server.results import Revocable
from velocity.py.colonyos.server.thread_pool import Done, Lane, ThreadPool

_LANE = Lane("sync", 1)


class GroupCommit:
    """Used only on the event loop."""

    def __init__(self, engine: Engine) -> None:
        # After a failure, the engine has only durable writes and refuses new ones.
        self.has_failed = False
        self._engine, self._sync = engine, partial(wait_synced, engine)
        self._loop = asyncio.get_running_loop()
        self._thread = ThreadPool(1)
        self._held: deque[tuple[int, Done, Any]] = deque()  # each with the write that it awaits
        self._is_syncing = False

    def when_durable(self, done: Done, outcome: Any) -> None:
        """Pass on the outcome once all writes so far are durable, or else the error of the sync."""
        durable, newest = sync_progress(self._engine)
        if durable >= newest:
            done(outcome)
            return
        self._held.append((newest, done, outcome))
        if not self._is_syncing:
            self._schedule()

    def close(self) -> None:
        self._thread.close()

    def _schedule(self) -> None:
        self._is_syncing = True
        self._loop.call_soon(self._thread.submit, _LANE, self._sync, self._release)

    def _release(self, error: Exception | None) -> None:
        self.has_failed |= isinstance(error, StorageError)
        held, durable = self._held, sync_progress(self._engine)[0]
        while held and (held[0][0] <= durable or error is not None):
            awaited, done, outcome = held.popleft()
            if awaited > durable and isinstance(outcome, Revocable):
                outcome.revoke()
            done(error if awaited > durable else outcome)
        self._is_syncing = False
        if held:
            self._schedule()
