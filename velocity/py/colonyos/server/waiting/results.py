"""The results of handlers that need more from the event loop than sending a reply."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any, NamedTuple

from velocity.py.colonyos.server.thread_pool import Done


class Later(NamedTuple):
    """The handler continues on the event loop, unless the client has gone.

    `start` receives a function to call with the outcome, and returns one that cancels the wait.
    """

    start: Callable[[Done], Callable[[], object]]


class Revocable(NamedTuple):
    """A result that is revoked if the client has gone. Any thread may call `revoke`."""

    value: Any
    revoke: Callable[[], object]


def in_task(resume: Callable[[], Awaitable[Any]]) -> Later:
    async def run(finish: Done) -> None:
        try:
            finish(await resume())
        except Exception as error:
            finish(error)

    return Later(lambda finish: asyncio.create_task(run(finish)).cancel)


async def hand_over(call: Callable[[Done], None]) -> Any:
    """Return the result of a call. A Revocable is revoked if this is cancelled at any point."""
    future = asyncio.get_running_loop().create_future()
    call(future.set_result)
    try:
        outcome = await asyncio.shield(future)
    except asyncio.CancelledError:
        future.add_done_callback(
            lambda f: isinstance(f.result(), Revocable) and f.result().revoke()
        )
        raise
    if isinstance(outcome, Exception):
        raise outcome
    return outcome
