"""The wait of one executor for a process. It uses callbacks, which cost less than a task."""

import asyncio
from collections.abc import Callable
from functools import cache
from http import HTTPStatus
from typing import NamedTuple

from velocity.py.colonyos.server.protocol.envelope import Reply, failure
from velocity.py.colonyos.server.protocol.errors import RequestError
from velocity.py.colonyos.server.results import Revocable
from velocity.py.colonyos.server.thread_pool import Done
from velocity.py.colonyos.server.waiting.matching import Supply
from velocity.py.colonyos.server.waiting.pool import PoolKey, Pools, Waiter
from velocity.py.colonyos.server.waiting.waits import Waits


class Miss(NamedTuple):
    """The result of a look that found no process."""

    pool: PoolKey
    supply: Supply
    is_paused: bool
    mark: object  # of the pools, before the look


class LongPoll:
    """Used only on the event loop. A look that has begun completes before the wait ends."""

    _is_looking = _is_woken = _is_closed = False
    _last_reply: Reply | None = None  # set when the wait ends

    def __init__(
        self, pools: Pools, waits: Waits, look: Callable[[Done], None], finish: Done
    ) -> None:
        self._pools, self._waits, self._look, self._finish = pools, waits, look, finish

    def join(self, miss: Miss) -> None:
        self._miss, self._waiter = miss, Waiter(miss.supply, self._wake)
        self._pool = self._pools.join(miss.pool, self._waiter)
        self._pool.is_paused = miss.is_paused
        if miss.mark is not self._pools.mark:
            self._pool.wake(self._waiter)

    def end(self) -> None:
        self._end_with(nothing(self._pool.is_paused and not self._waits.is_stopped))

    def interrupt(self, outage: str) -> None:
        self._end_with(failure(RequestError(HTTPStatus.SERVICE_UNAVAILABLE, outage)))

    def close(self) -> None:
        if not self._is_closed:
            self._is_closed = True
            self._waits.remove(self)
            self._pools.leave(self._miss.pool, self._waiter)
            del self._waiter  # which refers to this object

    def _end_with(self, reply: Reply) -> None:
        self._last_reply = reply
        if not self._is_looking:
            self._answer(reply)

    def _answer(self, outcome: object) -> None:
        self.close()
        self._finish(outcome)

    def _wake(self) -> None:
        if not self._is_woken and not self._is_looking:
            self._look_soon()
        self._is_woken = True

    def _look_soon(self) -> None:
        asyncio.get_running_loop().call_soon(self._begin_look)

    def _begin_look(self) -> None:
        if not self._is_closed:
            self._is_woken, self._is_looking = False, True
            self._pool.begin_look(self._waiter)
            self._look(self._end_look)

    def _end_look(self, found: Revocable | Miss | Reply | Exception) -> None:
        if self._is_closed:
            if isinstance(found, Revocable):
                found.revoke()
        elif not isinstance(found, Miss):
            if isinstance(found, Revocable):
                self._pool.end_successful_look(self._waiter, found.value.processid)
            self._answer(found)
        elif self._last_reply is not None:
            self._answer(self._last_reply)
        else:
            self._wait_again(found)

    def _wait_again(self, miss: Miss) -> None:
        if (miss.pool, miss.supply) == (self._miss.pool, self._miss.supply):
            self._pool.end_empty_look(self._waiter)
        else:  # the executor has registered again
            self._pools.leave(self._miss.pool, self._waiter)
            self.join(miss._replace(mark=None))
        self._is_looking = False
        if self._is_woken:
            self._look_soon()


@cache
def nothing(is_paused: bool, status: HTTPStatus = HTTPStatus.REQUEST_TIMEOUT) -> Reply:
    """Return the reply to a poll that gets no process. `status` applies to a paused colony."""
    if is_paused:
        text = "no process is available: colony assignments are paused"
        return failure(RequestError(status, text))
    return failure(RequestError(HTTPStatus.NOT_FOUND, "No process available for assignment"))
