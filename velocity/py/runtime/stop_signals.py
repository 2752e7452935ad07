"""Lets any number of workers in the main thread hear of SIGTERM and SIGINT."""

from __future__ import annotations

import os
import signal
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import FrameType
from typing import Any

COPY_INTERVAL = 1.0  # seconds after a signal in which the same signal is a copy of it


class StopRequests:
    """Tells a second request to stop from a copy of the first.

    A terminal or systemd signals a whole group of processes. A launcher in that group, such as
    `uv run` or `timeout`, also forwards the signal, so that its child receives it twice.
    """

    def __init__(self) -> None:
        self.count = 0
        self._number = 0
        self._time = 0.0

    def add(self, number: int) -> bool:
        """Count a signal that has just arrived. Return False if it is a copy."""
        now = time.monotonic()
        if number == self._number and now - self._time < COPY_INTERVAL:
            return False
        self.count += 1
        self._number = number
        self._time = now
        return True


_listeners: dict[StopRequests, Callable[[bool], object]] = {}
_previous: dict[int, Any] = {}


@contextmanager
def on_stop_signals(listener: Callable[[bool], object]) -> Iterator[None]:
    """Call `listener(is_repeated)` for each request to stop, if this is the main thread.

    The signals then neither terminate nor interrupt the program. Its own handlers still run.
    """
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    requests = StopRequests()
    _listeners[requests] = listener
    try:
        for number in (signal.SIGTERM, signal.SIGINT):
            # None is a handler that was installed from C, and could not be restored.
            if number not in _previous and (handler := signal.getsignal(number)) is not None:
                _previous[number] = handler
                signal.signal(number, _handle)
        yield
    finally:
        del _listeners[requests]
        if not _listeners:
            _restore()


def _handle(number: int, frame: FrameType | None) -> None:
    for requests, listener in list(_listeners.items()):
        if requests.add(number):
            listener(requests.count > 1)
    if callable(handler := _previous.get(number)) and not _interrupts(handler):
        handler(number, frame)


def _interrupts(handler: Any) -> bool:
    """Whether this is Python's handler of SIGINT, or its replacement within asyncio.run."""
    module = getattr(getattr(handler, "func", None), "__module__", None)
    return handler is signal.default_int_handler or module == "asyncio.runners"


def _restore() -> None:
    while _previous:
        number, handler = _previous.popitem()
        if signal.getsignal(number) is _handle:
            signal.signal(number, handler)


os.register_at_fork(after_in_child=_restore)  # or a job could not terminate its child processes
