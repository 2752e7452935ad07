"""Threads and tasks that wait for what others do, and how they wake."""

from __future__ import annotations

import contextlib
import threading
from collections import deque
from collections.abc import Callable, Iterable
from typing import Any


class Wait:
    """For what another thread does. A bare lock costs a fraction of what an Event does."""

    __slots__ = ("_open", "gone")

    def __init__(self, gone: bool = False) -> None:
        self.gone = gone  # no thread waits for it any more
        self._open = threading.Lock()
        self._open.acquire()

    def wait(self, timeout: float) -> bool:
        """Return when it has ended, or after seconds; whether it has."""
        return self._open.acquire(True, timeout)

    def end(self) -> None:
        """Any thread, more than once."""
        try:
            if self._open.locked():
                self._open.release()
        except RuntimeError:  # another thread was quicker
            pass


class Line:
    """Threads whose waits have ended. Each wakes the next one.

    If all were woken at once, they would only wait again, for the GIL: that takes three times the
    processor's time.
    """

    def __init__(self, ended: Callable[[], object]) -> None:
        """ended: called when all are awake."""
        self._waits: deque[Wait] = deque()
        self._ended = ended

    def __len__(self) -> int:
        """How many are still to be woken."""
        return len(self._waits)

    def holds_back(self, waiting: int, underway: bool) -> bool:
        """Whether to wait for more of them, who may call again at once: so many wait already, and
        others are under way. If none are, half of them go first: then some always are, and nobody
        waits for nothing."""
        return bool(self._waits) and (underway or waiting < len(self._waits))

    def wake(self, waits: Iterable[Wait]) -> None:
        self._waits.extend(waits)
        self.go_on()

    def go_on(self) -> None:
        """Wake the next one."""
        while self._waits:
            try:
                wait = self._waits.popleft()
            except IndexError:  # another thread was quicker
                return
            wait.end()
            if not self._waits:
                self._ended()
            if not wait.gone:
                return

    def wait(self, wait: Wait, timeout: float) -> bool:
        """Return when it has ended, or after seconds; whether it has."""
        woken = False
        try:
            woken = wait.wait(timeout)
        finally:  # also when a signal ends it
            wait.gone = not woken
            if woken or wait.wait(0):
                self.go_on()
        return woken


def finish_futures(loop: Any, results: list[tuple[Any, Any]]) -> None:
    """Give futures of an event loop their results, in one turn of it. Any thread."""
    with contextlib.suppress(RuntimeError):  # the loop is closed
        loop.call_soon_threadsafe(_finish, results)


def _finish(results: list[tuple[Any, Any]]) -> None:
    for future, result in results:
        if not future.cancelled():
            future.set_result(result)
