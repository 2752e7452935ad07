"""Observes whether the calls of velocity.aio use a thread."""

import sys
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from typing import Any

from support.waiting import attempts
from velocity.py.runtime.runner import Runner


@contextmanager
def thread_calls() -> Iterator[list[Any]]:
    """Yield a list to which each call that goes to the executor is added."""
    calls, wait = [], Runner.wait

    def recording(self: Runner, call: Any, /, *args: Any, **kwargs: Any) -> Any:
        calls.append(call)
        return wait(self, call, *args, **kwargs)

    Runner.wait = recording
    try:
        yield calls
    finally:
        Runner.wait = wait


async def uses_thread(call: Awaitable[Any]) -> bool:
    with thread_calls() as calls:
        await call
    return bool(calls)


async def without_thread(call: Callable[[], Awaitable[Any]]) -> Any:
    """Repeat a call until it uses no thread, and return that result.

    The first may have to plan or connect, and any may find a lock held by a background thread.
    """
    line = sys._getframe(1).f_lineno
    for _ in attempts(lambda: f"the call in line {line} always uses a thread"):
        with thread_calls() as calls:
            result = await call()
        if not calls:
            return result
