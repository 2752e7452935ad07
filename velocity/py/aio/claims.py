"""Completes a claim whose task is cancelled, so that the claimed document reaches the task."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Awaitable, Callable
from typing import Any, TypeVar

T = TypeVar("T")


async def uninterrupted_claim(claim: Awaitable[T], stop: Callable[[], object] = int) -> T:
    """Await a claim to its end. If it returns a document, a cancellation takes effect at the task's
    next suspension instead. A cancellation calls `stop`, which may end the claim early.
    """
    running = asyncio.ensure_future(claim)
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
        running.get_loop().call_soon(_cancel_again, asyncio.current_task(), cancellation.args[:1])
    return running.result()


def _cancel_again(task: Any, message: tuple[Any, ...]) -> None:
    if sys.version_info >= (3, 11):
        if task.done() or not task.cancelling():  # a timeout has withdrawn its request
            return
        task.uncancel()
    task.cancel(*message)
