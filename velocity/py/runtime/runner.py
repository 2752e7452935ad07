"""Runner: runs the blocking calls of asyncio tasks on a thread pool, and paces the others."""

import asyncio
import functools
import threading
import time
import weakref
from collections.abc import Awaitable, Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from contextvars import copy_context
from typing import Any

from velocity._core.engine import after_fork, close_block, detect_fork, open_block, own_blocks
from velocity._core.limits import Limits

THREADS_MAX = 16  # this many writers can share one fsync
CHECK_CALLS = 16  # inline calls between two checks of a task's turn
TURN = 0.001  # seconds for which a task may make inline calls before it yields


class _Turn(threading.local):
    """The task of this thread that made inline calls last, and when it must yield."""

    task: Callable[[], object] = object
    end = 0.0


_turn = _Turn()


class _Executor:
    """A thread pool that is replaced in a forked child, where its threads no longer exist."""

    def __init__(self) -> None:
        self.restart()

    def restart(self) -> None:
        self.pool = ThreadPoolExecutor(THREADS_MAX, "velocity-aio")


def _after[T](barriers: set[threading.Event], call: Callable[[], T]) -> T:
    for barrier in barriers:
        barrier.wait()
    return call()


@contextmanager
def within_blocks(transactions: Sequence[object]) -> Iterator[None]:
    """Extend a task's `own_blocks` to a thread or another task that makes a call for it."""
    for each in transactions:
        open_block(each)
    try:
        yield
    finally:
        for each in transactions:
            close_block(each)


class Runner:
    """Runs the blocking calls of one database on its executor."""

    def __init__(self, other: Runner | None = None) -> None:
        """If `other` is given, share its executor."""
        detect_fork()
        self._executor: _Executor = other._executor if other else _Executor()
        # Calls wait for the barriers that exist when they begin, and only threads can do that.
        self.barriers: set[threading.Event] = other.barriers if other else set()
        self.inline: Any = None  # a handle whose calls raise WouldBlock instead of waiting
        self.calls_left = CHECK_CALLS
        self.reads_may_wait = True
        self.writes_may_wait = True
        self.engine: Any = None  # whose reads begin to wait if it outgrows its memory
        self._ended = False  # only the event loop's thread changes it
        _runners.add(self)

    loop = staticmethod(asyncio.get_running_loop)  # for modules that avoid importing asyncio

    async def wait[T](self, call: Callable[..., T], *args: Any, **kwargs: Any) -> T:
        if self._ended:
            return call(*args, **kwargs)  # the database is closed, so this returns at once
        detect_fork()
        loop = asyncio.get_running_loop()
        bound: Callable[[], T] = functools.partial(call, *args, **kwargs)
        if self.barriers:
            bound = functools.partial(_after, self.barriers.copy(), bound)
        if blocks := own_blocks():
            bound = within_blocks(blocks)(bound)
        context = copy_context()  # it holds the parent of a tracing span
        try:
            outcome = loop.run_in_executor(self._executor.pool, context.run, bound)
        except RuntimeError:  # the main thread has exited, which shuts down all executors
            return bound()
        return await outcome

    async def wait_or_stop[T](self, call: Callable[..., T], /, *args: Any, **kwargs: Any) -> T:
        """Like `wait`, but cancelling the task also stops the call."""
        limits = Limits(kwargs.pop("timeout", None))  # includes the wait for a thread
        try:
            return await self.wait(limits.run, call, *args, **kwargs)
        except asyncio.CancelledError:
            limits.cancel()
            raise

    def start(self, call: Callable[[], object]) -> None:
        """Run a call that no task waits for."""
        detect_fork()
        try:
            self._executor.pool.submit(call)
        except RuntimeError:  # the executor has been shut down
            call()

    def must_yield(self) -> bool:
        """Return whether the running task has used up its turn. Call it once `calls_left` is 0.

        A task's first call never yields, so tasks that make one call each keep their order.
        """
        self.calls_left = CHECK_CALLS
        try:
            task, now = asyncio.current_task(), time.monotonic()
        except RuntimeError:  # asyncio is not driving this coroutine
            return False
        is_same = task is _turn.task()
        if task is None or (is_same and now < _turn.end):
            return False
        _turn.task, _turn.end = weakref.ref(task), now + TURN
        return is_same

    async def is_current(self) -> bool:
        """Return True if the name of this runner's collection is known to still refer to it."""
        return False

    def send(
        self, of: Any, name: str, args: tuple[Any, ...], kwargs: dict[str, Any]
    ) -> Awaitable[Any] | None:
        """Make a call on the event loop, in another process or node. None if it needs a thread."""
        return None

    def end(self) -> None:
        detect_fork()
        self._ended = True
        self._executor.pool.shutdown(wait=False)


_runners: weakref.WeakSet[Runner] = weakref.WeakSet()
_inherited_pools: list[ThreadPoolExecutor] = []


@after_fork
def _restart_runners() -> None:
    runners = list(_runners)
    for executor in {runner._executor for runner in runners}:
        # Freeing a pool would wake its threads, whose stacks a fork without hooks reuses.
        _inherited_pools.append(executor.pool)
        executor.restart()
    for runner in runners:
        runner.barriers.clear()
        # A fork reaches the database through a socket, if at all.
        runner.reads_may_wait = runner.writes_may_wait = True
