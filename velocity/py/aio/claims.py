"""Completes a claim whose task is cancelled, so that the claimed document reaches the task."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Awaitable, Callable
from typing import Any, TypeVar

T = TypeVar("T")


class _UncancellableTask(asyncio.Task[T]):
    """A task that also survives a shutdown that cancels all tasks, such as that of asyncio.run."""

    def cancel(self, msg: Any = None) -> bool:
        return False


async def uninterrupted_claim(
    claim: Callable[[], Awaitable[T]], stop: Callable[[], object] = int
) -> T:
    """Run a claim to its end. If it returns a document, a cancellation takes effect at the task's
    next suspension instead. A cancellation calls `stop`, which may end the claim early.
    """

    async def run() -> T:
        return await claim()

    await asyncio.sleep(0)  # raises the cancellation that the previous claim has postponed
    task: Any = asyncio.current_task()
    earlier = task.cancelling() if sys.version_info >= (3, 11) else 0
    running = _UncancellableTask(run())
    cancellation = None
    while not running.done():
        try:
            await asyncio.wait([running])
        except asyncio.CancelledError as error:
            cancellation = error
            stop()
    if cancellation is not None:
        if running.cancelled():
            raise cancellation
        if running.exception() is not None or running.result() is None:
            raise cancellation from running.exception()
        running.get_loop().call_soon(_cancel_again, task, earlier, cancellation.args[:1])
    return running.result()


def _cancel_again(task: Any, earlier: int, message: tuple[Any, ...]) -> None:
    """`earlier` is the number of the task's cancellation requests that precede the claim."""
    if sys.version_info >= (3, 11):
        if task.done() or task.cancelling() <= earlier:  # a timeout has withdrawn its request
            return
        task.uncancel()
    task.cancel(*message)
