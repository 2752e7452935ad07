"""An event loop whose callbacks run only while a server is paused or the commit lock is held.

The obstacle is lifted whenever the loop sleeps in its selector, and restored before it wakes. So a
call that awaits finishes, however slow the machine, and one that blocks at any of its steps is
deadlocked. The only timer ends that deadlock, and reports the loop's stack.
"""

import asyncio
import gc
import os
import selectors
import signal
import sys
import threading
import traceback
from collections.abc import Callable, Coroutine, Iterator
from contextlib import closing, contextmanager
from functools import partial
from typing import Any

from support.waiting import DEADLINE, join, wait_until_set, waitpid
from velocity import VelocityDB
from velocity._core.engine import with_commit_lock

PATIENCE = DEADLINE / 3  # seconds; below the timeouts that would end the blocked call

Obstacle = Callable[[Callable[[], None]], None]  # is in place while it calls its argument


class LoopBlockedError(AssertionError):
    """The event loop has waited for the obstacle."""


def commit_lock(db: VelocityDB) -> Obstacle:
    return partial(with_commit_lock, db._backend.engine)


def paused(pid: int) -> Obstacle:
    def obstacle(call: Callable[[], None]) -> None:
        os.kill(pid, signal.SIGSTOP)
        try:
            assert os.WIFSTOPPED(waitpid(pid, os.WUNTRACED)[1])
            call()
        finally:
            os.kill(pid, signal.SIGCONT)

    return obstacle


class _Guard:
    """Keeps an obstacle in place from a thread of its own."""

    def __init__(self, obstacle: Obstacle, patience: float) -> None:
        self._obstacle, self._patience = obstacle, patience
        self._loop_thread = threading.get_ident()
        self.blocked_at: str | None = None

    def place(self) -> None:
        self._placed, self._lifted = threading.Event(), threading.Event()
        self._thread = threading.Thread(target=self._obstacle, args=[self._hold], daemon=True)
        self._thread.start()
        wait_until_set(self._placed)

    def lift(self) -> None:
        self._lifted.set()
        join(self._thread)

    def _hold(self) -> None:
        self._placed.set()
        if self.blocked_at is None and not self._lifted.wait(self._patience):
            frame = sys._current_frames()[self._loop_thread]
            self.blocked_at = "".join(traceback.format_stack(frame, limit=16))


class _Selector(selectors.DefaultSelector):
    guard: _Guard | None = None

    def select(self, timeout: float | None = None) -> Any:
        if self.guard is None or timeout == 0:
            return super().select(timeout)
        self.guard.lift()
        try:
            return super().select(timeout)
        finally:
            self.guard.place()


def run(main: Coroutine[Any, Any, None]) -> None:
    """Like `run_async`, on a loop that supports `obstructed`."""
    with closing(asyncio.SelectorEventLoop(_Selector())) as loop:
        try:
            loop.run_until_complete(asyncio.wait_for(main, DEADLINE))
        finally:
            loop.run_until_complete(loop.shutdown_asyncgens())
            loop.run_until_complete(loop.shutdown_default_executor())


@contextmanager
def obstructed(obstacle: Obstacle, patience: float = PATIENCE) -> Iterator[None]:
    """Raise LoopBlockedError if the running loop blocks within the block.

    A test that expects that error may lower `patience`, which cannot hide a deadlock.
    """
    selector, guard = asyncio.get_running_loop()._selector, _Guard(obstacle, patience)
    gc.disable()  # a collection in the guard's thread could free something that takes the lock
    guard.place()
    selector.guard = guard
    try:
        yield
    finally:
        selector.guard = None
        guard.lift()
        gc.enable()
    if guard.blocked_at is not None:
        raise LoopBlockedError(f"the event loop was blocked at:\n{guard.blocked_at}")
