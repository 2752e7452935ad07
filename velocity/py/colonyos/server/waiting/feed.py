"""Delivers the changes of a collection to listeners on the event loop.

The watch is open only while somebody listens, so that a busy server with no waiting requests does
not pay for it. Listeners therefore cannot assume that it is open: whenever it opens, they read what
they may have missed. The same step recovers from any failure of the watch.

The event loop reads the watch itself after a request, so the server's own writes need no other
thread. A thread reports all other writes, and rests after each report.
"""

import asyncio
import threading
from collections.abc import Callable
from contextlib import suppress
from typing import Any, NamedTuple

from velocity._core.errors import VelocityError
from velocity._core.loggers import child_logger
from velocity.py.api.reads.watch import Watch
from velocity.py.records.change_event import ChangeEvent

_log = child_logger("colonyos")

IDLE_CHECK_PERIOD = 2.0  # seconds
RETRY_DELAY = 0.25  # seconds
WAIT_SLICE = 2.0  # seconds between checks that an idle watch is still valid
BATCH = 256  # changes per pass of the event loop


class FeedCallbacks(NamedTuple):
    """Callbacks, which run on the event loop."""

    is_listening: Callable[[], bool]
    wants: Callable[[ChangeEvent], bool]
    on_change: Callable[[ChangeEvent], None]
    on_open: Callable[[], None]  # earlier changes may have been missed
    on_failure: Callable[[], None] = lambda: None  # changes are missed until on_open


class Feed:
    """Used only on the event loop. `rest` is the most seconds by which a report is delayed."""

    def __init__(self, open_watch: Callable[[], Watch], rest: float) -> None:
        self.listeners: list[FeedCallbacks] = []
        self.is_open = False
        self._open_watch, self._rest = open_watch, rest
        self._reader: _Reader | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._was_needed = self._is_closed = False

    def need(self) -> None:
        """Open the watch in the background, unless it is open. Call this for each new wait."""
        self._was_needed = True
        if self._reader is None and not self._is_closed:
            self._reader = _Reader(self, self._open_watch, self._rest)
            self._reader.start()
            self._stop_if_idle()

    def read_soon(self) -> None:
        """Deliver the durable changes in the next pass of the event loop, if the watch is open."""
        if self._reader is not None:
            self._reader.read_soon()

    async def close(self) -> None:
        self._is_closed = True
        if reader := self._stop():
            # Without a leader, opening a watch blocks until the database closes.
            await asyncio.to_thread(reader.join, 1.0)

    def set_open(self, is_open: bool) -> None:
        self.is_open = is_open
        for listener in self.listeners:
            if is_open:
                listener.on_open()
            else:
                listener.on_failure()

    def _stop_if_idle(self) -> None:
        if self._was_needed or any(each.is_listening() for each in self.listeners):
            self._was_needed = False
            loop = asyncio.get_running_loop()
            self._timer = loop.call_later(IDLE_CHECK_PERIOD, self._stop_if_idle)
        else:
            self._stop()

    def _stop(self) -> _Reader | None:
        reader, self._reader, self.is_open = self._reader, None, False
        if reader is not None and self._timer is not None:
            self._timer.cancel()
            reader.stop()
        return reader


class _Reader(threading.Thread):
    """Waits for a watch to become readable, and opens another whenever it fails."""

    def __init__(self, feed: Feed, open_watch: Callable[[], Watch], rest: float) -> None:
        super().__init__(name="velocity-colonyos-watch", daemon=True)
        self._feed, self._open_watch, self._rest = feed, open_watch, rest
        self._loop = asyncio.get_running_loop()
        self._watch: Watch | None = None
        self._stopping = threading.Event()
        self._will_read = self._is_failing = False

    def stop(self) -> None:
        self._stopping.set()
        if self._watch is not None:
            self._watch.close()

    def read_soon(self) -> None:
        if not self._will_read:
            self._will_read = True
            self._loop.call_soon(self._read)

    def run(self) -> None:
        while not self._stopping.is_set():
            try:
                with self._open_watch() as self._watch:
                    self._is_failing = False
                    self._post(self._feed.set_open, True)
                    self._report_changes(self._watch)
            except Exception as error:
                self._log_failure(error)
            self._post(self._feed.set_open, False)
            self._stopping.wait(RETRY_DELAY)

    def _report_changes(self, watch: Watch) -> None:
        # stop() may have run before the watch existed.
        while not watch.closed and not self._stopping.is_set():
            if watch._reader.wait(watch._reader.sequence, WAIT_SLICE):
                self._post(self.read_soon)
                self._stopping.wait(self._rest)

    def _read(self) -> None:
        """Runs on the event loop."""
        self._will_read, watch = False, self._watch
        if watch is None or not self._feed.is_open:
            return
        try:
            for _ in range(BATCH):
                if (event := watch.next(0)) is None:
                    return
                for listener in self._feed.listeners:
                    if listener.wants(event):
                        listener.on_change(event)
        except Exception as error:
            self._log_failure(error)
            watch.close()
        else:
            self.read_soon()

    def _log_failure(self, error: Exception) -> None:
        if not self._is_failing and not self._stopping.is_set():
            trace = None if isinstance(error, VelocityError) else error
            _log.warning("reopening a change stream: %s", error, exc_info=trace)
        self._is_failing = True

    def _post(self, function: Callable[..., None], *arguments: Any) -> None:
        with suppress(RuntimeError):  # the event loop is closed
            self._loop.call_soon_threadsafe(self._call, function, *arguments)

    def _call(self, function: Callable[..., None], *arguments: Any) -> None:
        if not self._stopping.is_set():
            function(*arguments)
