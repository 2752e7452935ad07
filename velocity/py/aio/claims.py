"""Completes a claim whose task is cancelled, so that what it has claimed is not lost."""

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any

from velocity._core.engine import own_blocks
from velocity.py.runtime.runner import within_blocks
from velocity.py.runtime.threads import no_op


class _UncancellableTask[T](asyncio.Task[T]):
    """A task that also survives a shutdown that cancels all tasks, such as that of asyncio.run."""

    def cancel(self, msg: Any = None) -> bool:
        return False


async def _run_to_end[T](
    call: Callable[[], Awaitable[T]], stop: Callable[[], object] = no_op
) -> tuple[asyncio.Task[T], asyncio.CancelledError | None]:
    """Return the finished task of a call, and the caller's cancellation during it, if any."""
    blocks = own_blocks()

    async def run() -> T:
        with within_blocks(blocks):
            return await call()

    running, cancellation = _UncancellableTask(run()), None
    while not running.done():
        try:
            await asyncio.wait([running])
        except asyncio.CancelledError as error:
            cancellation = error
            stop()
    return running, cancellation


async def revocable_claim[T](
    claim: Callable[[], Awaitable[T]],
    stop: Callable[[], object] = no_op,
    undo: Callable[[T], Awaitable[object]] | None = None,
) -> T:
    """Run a claim to its end. A cancellation calls `stop`, and takes effect once `undo` has
    finished with the claim's result.
    """
    running, cancellation = await _run_to_end(claim, stop)
    if cancellation is None:
        return running.result()
    if not running.cancelled() and running.exception() is None and undo and running.result():
        undoing, _ = await _run_to_end(partial(undo, running.result()))
        raise cancellation from undoing.exception()
    raise cancellation


async def uninterrupted_claim[T](
    claim: Callable[[], Awaitable[T]], stop: Callable[[], object] = no_op
) -> T:
    """Run a claim to its end. If it returns a document, a cancellation takes effect at the task's
    next suspension instead. A cancellation calls `stop`, which may end the claim early.
    """
    await asyncio.sleep(0)  # raises the cancellation that the previous claim has postponed
    task: Any = asyncio.current_task()
    earlier = task.cancelling()
    running, cancellation = await _run_to_end(claim, stop)
    if cancellation is not None:
        if running.cancelled():
            raise cancellation
        if running.exception() is not None or running.result() is None:
            raise cancellation from running.exception()
        running.get_loop().call_soon(_cancel_again, task, earlier, cancellation.args[:1])
    return running.result()


def _cancel_again(task: Any, earlier: int, message: tuple[Any, ...]) -> None:
    """`earlier` is the number of the task's cancellation requests that precede the claim."""
    if not task.done() and task.cancelling() > earlier:  # or a timeout has withdrawn its request
        task.uncancel()
        task.cancel(*message)
