"""Group commit: with sync_writes, outcomes wait for a sync instead of the writes themselves.

Reads see writes that are not durable yet, so every outcome waits for all writes that precede it.
The sync runs in a thread, so a stalled disk does not stop the event loop. The loop waits briefly
for it, which costs less CPU than competing for the GIL and waking for each new request.
"""

import asyncio
import threading
from collections import deque
from collections.abc import Callable
from functools import partial
from queue import SimpleQueue
from time import monotonic
from typing import Any

from velocity._core.engine import Engine, sync_progress, wait_synced
from velocity._core.errors import StorageError
from velocity.py.colonyos.server.results import Revocable
from velocity.py.colonyos.server.thread_pool import Done, outcome_of
from velocity.py.runtime.wakeup import Wakeup

# Seconds.
DELAY_MAX = 0.002  # of a sync, while each pass of the event loop adds outcomes to it
WAIT_MAX = 0.003  # of the event loop for a sync


class GroupCommit:
    """Used only on the event loop."""

    def __init__(self, engine: Engine) -> None:
        # After a failure, the engine has only durable writes and refuses new ones.
        self.has_failed = False
        self._engine = engine
        self._loop = asyncio.get_running_loop()
        self._calls: SimpleQueue[Callable[[], object] | None] = SimpleQueue()  # for the thread
        self._synced = Wakeup()
        self._error: Exception | None = None  # of the last sync
        self._thread = threading.Thread(target=self._work, name="velocity-colonyos-sync")
        self._held: deque[tuple[int, Done, Any]] = deque()  # each with the write that it awaits
        self._is_syncing = False
        self._thread.start()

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
        self._calls.put(None)
        self._thread.join()

    def _schedule(self) -> None:
        self._is_syncing = True
        self._loop.call_soon(self._begin, len(self._held), monotonic() + DELAY_MAX)

    def _begin(self, held_before: int, deadline: float) -> None:
        if len(self._held) > held_before and monotonic() < deadline:
            self._loop.call_soon(self._begin, len(self._held), deadline)
            return
        self._calls.put(self._sync)
        if self._synced.wait(WAIT_MAX):
            self._release(self._error)
        else:
            self._calls.put(self._report_late)

    def _work(self) -> None:
        while (call := self._calls.get()) is not None:
            call()

    def _sync(self) -> None:
        self._error = outcome_of(partial(wait_synced, self._engine))
        self._synced.set()

    def _report_late(self) -> None:
        self._synced.wait(0)  # resets it for the next sync
        self._loop.call_soon_threadsafe(self._release, self._error)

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
