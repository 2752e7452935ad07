"""Runner: the thread pool on which blocking asyncio calls run."""

from __future__ import annotations

import asyncio
import functools
import weakref
from collections.abc import Callable, Coroutine
from concurrent.futures import ThreadPoolExecutor
from typing import Any, TypeVar

from velocity._core.engine import after_fork, detect_fork

T = TypeVar("T")
THREADS_MAX = 16  # this many writers can share one fsync


class _Executor:
    """A thread pool that is replaced in a forked child, where its threads no longer exist."""

    def __init__(self) -> None:
        self.restart()

    def restart(self) -> None:
        self.pool = ThreadPoolExecutor(THREADS_MAX, "velocity-aio")


class Runner:
    """Runs the blocking calls of one database on its executor."""

    def __init__(self, other: Runner | None = None) -> None:
        """If `other` is given, share its executor."""
        detect_fork()
        self._executor: _Executor = other._executor if other else _Executor()
        self.reads_may_wait = True
        self.writes_may_wait = True
        self._ended = False  # only the event loop's thread changes it
        _runners.add(self)

    loop = staticmethod(asyncio.get_running_loop)  # for modules that avoid importing asyncio

    async def wait(self, call: Callable[..., T], *args: Any, **kwargs: Any) -> T:
        if self._ended:
            return call(*args, **kwargs)  # the database is closed, so this returns at once
        detect_fork()
        loop = asyncio.get_running_loop()
        bound = functools.partial(call, *args, **kwargs)
        try:
            outcome = loop.run_in_executor(self._executor.pool, bound)
        except RuntimeError:  # the main thread has exited, which shuts down all executors
            return bound()
        return await outcome

    def begin(
        self, of: Any, name: str, args: tuple[Any, ...], kwargs: dict[str, Any]
    ) -> Coroutine[Any, Any, Any]:
        """Like `wait`, for a method called by name. A subclass may run it without a thread."""
        return self.wait(getattr(of, name), *args, **kwargs)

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
        runner.reads_may_wait = True  # a fork reaches the database through a socket, if at all
