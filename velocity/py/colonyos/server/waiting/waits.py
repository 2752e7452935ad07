"""Waits on the event loop, which end at a timeout, in an outage or at shutdown."""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from http import HTTPStatus
from math import ceil
from time import monotonic
from typing import Protocol

from velocity.py.colonyos.server.protocol.errors import RequestError
from velocity.py.colonyos.server.waiting.quota import Owner, Quota

TICK = 0.1  # seconds; timeouts are rounded up, so that many share one wake-up of the server


class Endable(Protocol):
    def end(self) -> None: ...

    def interrupt(self, outage: str) -> None: ...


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
        self._callers: dict[Endable, tuple[Owner, int]] = {}  # with the tick at which each ends
        self._ticks: dict[int, tuple[asyncio.TimerHandle, set[Endable]]] = {}

    def __len__(self) -> int:
        return len(self._callers)

    def callers(self) -> set[tuple[str, str]]:
        """Return the colony name and the id of each caller that is waiting."""
        return {(colony, caller) for (colony, caller), _ in self._callers.values()}

    def add(self, wait: Endable, seconds: float, *owner: str) -> None:
        """Raises RequestError at the limit, or after stop()."""
        self.check_running()
        self._quota.take(owner)
        now = monotonic()
        tick = ceil((now + seconds) / TICK)
        self._callers[wait] = owner, tick
        if tick not in self._ticks:
            timer = asyncio.get_running_loop().call_later(tick * TICK - now, self._time_out, tick)
            self._ticks[tick] = timer, set()
        self._ticks[tick][1].add(wait)

    def remove(self, wait: Endable) -> None:
        owner, tick = self._callers.pop(wait)
        self._quota.release(owner)
        if tick in self._ticks:
            timer, waits = self._ticks[tick]
            waits.discard(wait)
            if not waits:
                timer.cancel()
                del self._ticks[tick]

    @contextmanager
    def open(self, seconds: float, *owner: str) -> Iterator[Wait]:
        """Add a Wait for the duration of the block."""
        wait = Wait()
        self.add(wait, seconds, *owner)
        try:
            yield wait
        finally:
            self.remove(wait)

    def check_running(self) -> None:
        if self.is_stopped:
            raise RequestError(HTTPStatus.SERVICE_UNAVAILABLE, "the server is shutting down")

    def interrupt(self, outage: str) -> None:
        """Answer the open waits with 503 and this message."""
        for wait in list(self._callers):
            wait.interrupt(outage)

    def stop(self) -> None:
        self.is_stopped = True
        for wait in list(self._callers):
            wait.end()

    def _time_out(self, tick: int) -> None:
        for wait in self._ticks.pop(tick)[1]:
            wait.end()
