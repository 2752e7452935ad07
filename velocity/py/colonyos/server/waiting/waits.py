"""Waits on the event loop, which end at a timeout, in an outage or at shutdown."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from http import HTTPStatus

from velocity.py.colonyos.server.protocol.errors import RequestError
from velocity.py.colonyos.server.waiting.quota import Owner, Quota


class Wait:
    """The wait of one request. A wake-up is remembered until the request waits again."""

    def __init__(self) -> None:
        self.has_ended = False
        self._woken = asyncio.Event()
        self._outage: str | None = None

    def wake(self) -> None:
        self._woken.set()

    def end(self) -> None:
        self.has_ended = True
        self._woken.set()

    def interrupt(self, outage: str) -> None:
        self._outage = outage
        self._woken.set()

    async def until_woken(self) -> bool:
        """Return False if the wait has ended. Raises RequestError if it was interrupted."""
        if not self.has_ended:
            await self._woken.wait()
            self._woken.clear()
        if self._outage is not None:
            raise RequestError(HTTPStatus.SERVICE_UNAVAILABLE, self._outage)
        return not self.has_ended


class Waits:
    """The open waits of one kind, and their limit."""

    def __init__(self, what: str, limit: int) -> None:
        self.is_stopped = False
        self._quota = Quota(what, limit)
        self._callers: dict[Wait, Owner] = {}

    def __len__(self) -> int:
        return len(self._callers)

    def callers(self) -> set[tuple[str, str]]:
        """Return the colony name and the id of each caller that is waiting."""
        return {(colony, caller) for colony, caller in self._callers.values()}

    @contextmanager
    def open(self, seconds: float, *owner: str) -> Iterator[Wait]:
        """Raises RequestError at the limit, or after stop()."""
        self.check_running()
        self._quota.take(owner)
        wait = Wait()
        self._callers[wait] = owner
        timer = asyncio.get_running_loop().call_later(seconds, wait.end)
        try:
            yield wait
        finally:
            timer.cancel()
            self._quota.release(self._callers.pop(wait))

    def check_running(self) -> None:
        if self.is_stopped:
            raise RequestError(HTTPStatus.SERVICE_UNAVAILABLE, "the server is shutting down")

    def interrupt(self, outage: str) -> None:
        """Answer the open waits with 503 and this message."""
        for wait in self._callers:
            wait.interrupt(outage)

    def stop(self) -> None:
        self.is_stopped = True
        for wait in self._callers:
            wait.end()
