"""The results of handlers that need more from the event loop than sending a reply."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any, NamedTuple

from velocity.py.colonyos.server.workers import Workers


class Later(NamedTuple):
    """The handler continues on the event loop, unless the request was cancelled before."""

    resume: Callable[[], Awaitable[Any]]


class Revocable(NamedTuple):
    """A result that is revoked if the client has gone. Any thread may call `revoke`."""

    value: Any
    revoke: Callable[[], object]


async def hand_over(
    workers: Workers, function: Callable[[], Any], is_connected: Callable[[], bool]
) -> Any:
    """Call a function in a worker thread, and return its result or the value of a Revocable.

    A Revocable is revoked exactly once if this call is cancelled at any point, or if the connection
    has closed by the time it returns.
    """
    undelivered: list[Revocable] = []
    is_abandoned = False

    def revoke() -> None:
        with suppress(IndexError):  # pop() decides which thread revokes
            undelivered.pop().revoke()

    def call() -> Any:
        result = function()
        if not isinstance(result, Revocable):
            return result
        undelivered.append(result)
        if is_abandoned:
            revoke()
        return result.value

    try:
        result = await workers.run(call)
    except BaseException:
        is_abandoned = True
        revoke()
        raise
    if undelivered and not is_connected():
        revoke()
    return result
