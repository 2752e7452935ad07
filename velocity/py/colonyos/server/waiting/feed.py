"""Delivers the changes of a collection to listeners on the event loop.

The watch is open only while somebody listens, so that a busy server with no waiting requests does
not pay for it. Listeners therefore cannot assume that it is open: whenever it opens, they read what
they may have missed. The same step recovers from any failure of the watch.
"""

from __future__ import annotations

import asyncio
import logging
import threading
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any, NamedTuple

from velocity._core.errors import VelocityError
from velocity.py.api.watch import Watch
from velocity.py.records.change_event import ChangeEvent

_log = logging.getLogger("velocity.colonyos")

IDLE_CHECK_PERIOD = 2.0  # seconds
RETRY_DELAY = 0.25  # seconds
BACKLOG_MAX = 256  # calls that the event loop has not run yet; further changes stay in the log


class Listener(NamedTuple):
    """Callbacks. `wants` runs in the watch's thread, and the others on the event loop."""

    is_listening: Callable[[], bool]
    wants: Callable[[ChangeEvent], bool]
    on_change: Callable[[ChangeEvent], None]
    on_open: Callable[[], None]  # earlier changes may have been missed
    on_failure: Callable[[], None] = lambda: None  # changes are missed until on_open


class Feed:
    """Used only on the event loop."""

    def __init__(self, open_watch: Callable[[], Watch]) -> None:
        self.listeners: list[Listener] = []
        self.is_open = False
        self._open_watch = open_watch
        self._reader: _Reader | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._was_needed = self._is_closed = False

    def need(self) -> None:
        """Open the watch in the background, unless it is open. Call this for each new wait."""
        self._was_needed = True
        if self._reader is None and not self._is_closed:
            self._reader = _Reader(self, self._open_watch)
            self._reader.start()
            self._stop_if_idle()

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
    """Reads a watch, and opens another whenever it fails."""

    def __init__(self, feed: Feed, open_watch: Callable[[], Watch]) -> None:
        super().__init__(name="velocity-colonyos-watch", daemon=True)
        self._feed, self._open_watch = feed, open_watch
        self._loop = asyncio.get_running_loop()
        self._watch: Watch | None = None
        self._stopping = threading.Event()
        self._room = threading.Semaphore(BACKLOG_MAX)

    def stop(self) -> None:
        self._stopping.set()
        if self._watch is not None:
            self._watch.close()

    def run(self) -> None:
        is_failing = False
        while not self._stopping.is_set():
            try:
                with self._open_watch() as self._watch:
                    is_failing = False
                    self._post(self._feed.set_open, True)
                    self._read(self._watch)
            except Exception as error:
                if not is_failing and not self._stopping.is_set():
                    is_bug = not isinstance(error, VelocityError)
                    _log.warning("reopening a change stream: %s", error, exc_info=is_bug)
                is_failing = True
                self._post(self._feed.set_open, False)
                self._stopping.wait(RETRY_DELAY)

    def _read(self, watch: Watch) -> None:
        if self._stopping.is_set():  # stop() may have run before the watch existed
            return
        for event in watch:
            for listener in self._feed.listeners:
                if listener.wants(event):
                    self._post(listener.on_change, event)

    def _post(self, function: Callable[[Any], None], argument: Any) -> None:
        while not self._room.acquire(timeout=RETRY_DELAY):
            if self._stopping.is_set():
                return
        with suppress(RuntimeError):  # the event loop is closed
            self._loop.call_soon_threadsafe(self._call, partial(function, argument))

    def _call(self, function: Callable[[], None]) -> None:
        self._room.release()
        if not self._stopping.is_set():
            function()
