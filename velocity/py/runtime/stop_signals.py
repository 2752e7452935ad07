"""Tells workers and commands of requests to stop, and ignores the copies of their signals."""

import os
import signal
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import FrameType
from typing import Any, NamedTuple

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

    def is_copy(self, number: int) -> bool:
        """Return whether this signal would be a copy if it arrived now."""
        return number == self._number and time.monotonic() - self._time < COPY_INTERVAL

    def add(self, number: int) -> bool:
        """Count a signal that has just arrived. Return False if it is a copy."""
        if self.is_copy(number):
            return False
        self._time = time.monotonic()
        self._number = number
        self.count += 1
        return True


class _Listener(NamedTuple):
    call: Callable[[bool], object]
    is_exclusive: bool


class _CopyFilter:
    """Stands in for a handler while a copy of a signal may still be on its way."""

    def __init__(self, requests: StopRequests, handler: Any) -> None:
        self._requests = requests
        self.handler = handler

    def __call__(self, number: int, frame: FrameType | None) -> None:
        if not self._requests.is_copy(number):
            signal.signal(number, self.handler)
            signal.raise_signal(number)


def terminate_on_next_request(number: int) -> None:
    """Ignore the copies of a signal that has just arrived. A later one ends the process."""
    requests = StopRequests()
    requests.add(number)
    signal.signal(number, _CopyFilter(requests, signal.SIG_DFL))


def handler_of(number: int) -> Any:
    """Like `signal.getsignal`, but return the handler behind a filter of copies."""
    handler = signal.getsignal(number)
    return handler.handler if isinstance(handler, _CopyFilter) else handler


def restore_handler(number: int, handler: Any) -> None:
    """Like `signal.signal`, but a filter of copies stays in front of the handler."""
    if isinstance(current := signal.getsignal(number), _CopyFilter):
        current.handler = handler
    else:
        signal.signal(number, handler)


_listeners: dict[StopRequests, _Listener] = {}
_previous: dict[int, Any] = {}
_forking = threading.local()


@contextmanager
def on_stop_signals(
    listener: Callable[[bool], object], is_exclusive: bool = False
) -> Iterator[None]:
    """Call `listener(is_repeated)` for each request to stop, if this is the main thread.

    The signals then neither terminate nor interrupt the program. Its own handlers still run, unless
    the listener `is_exclusive`.
    """
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    requests = StopRequests()
    _listeners[requests] = _Listener(listener, is_exclusive)
    try:
        for number in (signal.SIGTERM, signal.SIGINT):
            # None is a handler that was installed from C, and could not be restored.
            if number not in _previous and (handler := handler_of(number)) is not None:
                _previous[number] = handler
                signal.signal(number, _handle)
        yield
    finally:
        del _listeners[requests]
        if not _listeners:
            _restore(requests)


def _handle(number: int, frame: FrameType | None) -> None:
    listeners = _listeners.copy()
    for requests, listener in listeners.items():
        if requests.add(number):
            listener.call(requests.count > 1)
    is_withheld = any(listener.is_exclusive for listener in listeners.values())
    if callable(handler := _previous.get(number)) and not (is_withheld or _interrupts(handler)):
        handler(number, frame)


def _interrupts(handler: Any) -> bool:
    """Whether this is Python's handler of SIGINT, or its replacement within asyncio.run."""
    module = getattr(getattr(handler, "func", None), "__module__", None)
    return handler is signal.default_int_handler or module == "asyncio.runners"


def _restore(requests: StopRequests | None = None) -> None:
    while _previous:
        number, handler = _previous.popitem()
        ends_program = handler is signal.SIG_DFL or _interrupts(handler)
        if ends_program and requests is not None and requests.is_copy(number):
            handler = _CopyFilter(requests, handler)
        if signal.getsignal(number) is _handle:
            signal.signal(number, handler)


def _block_for_fork() -> None:
    """Python discards a signal that reaches its handler before the child has resumed."""
    if numbers := set(_previous):
        _forking.blocked = numbers - signal.pthread_sigmask(signal.SIG_BLOCK, numbers)


def _unblock_after_fork() -> None:
    if numbers := vars(_forking).pop("blocked", None):
        signal.pthread_sigmask(signal.SIG_UNBLOCK, numbers)


# Without these, a job could not terminate its child processes.
os.register_at_fork(after_in_child=_restore)
os.register_at_fork(
    before=_block_for_fork, after_in_parent=_unblock_after_fork, after_in_child=_unblock_after_fork
)
