"""Lets any number of workers in the main thread hear of SIGTERM and SIGINT."""

from __future__ import annotations

import os
import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import FrameType
from typing import Any

_listeners: list[Callable[[], object]] = []
_previous: dict[int, Any] = {}


@contextmanager
def on_stop_signals(listener: Callable[[], object]) -> Iterator[None]:
    """Call `listener` instead of terminating or interrupting the program, if this is its main
    thread. The program's own handlers still run.
    """
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    _listeners.append(listener)
    try:
        for number in (signal.SIGTERM, signal.SIGINT):
            # None is a handler that was installed from C, and could not be restored.
            if number not in _previous and (handler := signal.getsignal(number)) is not None:
                _previous[number] = handler
                signal.signal(number, _handle)
        yield
    finally:
        _listeners.remove(listener)
        if not _listeners:
            _restore()


def _handle(number: int, frame: FrameType | None) -> None:
    for listener in _listeners:
        listener()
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
