"""Keeps a cancelled handler running until the threads that it has awaited have returned.

Cancelling `asyncio.to_thread` does not stop its thread. So a supervisor must still kill it.
"""

import asyncio
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from contextvars import ContextVar
from typing import Any

# The unfinished calls of the job whose task, or a task that it has started, is running.
job_calls: ContextVar[set[Future[Any]]] = ContextVar("job_calls")


class JobExecutor(ThreadPoolExecutor):
    """A default executor for an event loop, which records its calls in `job_calls`."""

    def submit[T](self, function: Callable[..., T], /, *args: Any, **kwargs: Any) -> Future[T]:
        call = super().submit(function, *args, **kwargs)
        if (calls := job_calls.get(None)) is not None:
            calls.add(call)
            call.add_done_callback(calls.discard)
        return call


async def outlast_job_calls() -> None:
    """Wait for the calls of the current job, despite further cancellations."""
    while calls := [call for call in job_calls.get(set()).copy() if not call.done()]:
        with suppress(Exception, asyncio.CancelledError):
            await asyncio.wrap_future(calls[0])
