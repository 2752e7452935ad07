"""Decides where a call of the database runs: on the event loop, or in its colony's threads."""

import asyncio
from collections.abc import Callable
from enum import Enum, auto
from functools import partial
from typing import Any

from velocity._core.engine import WouldBlock, without_sync_wait
from velocity._core.loggers import child_logger
from velocity.py.api.database import VelocityDB
from velocity.py.cluster.node.request_scope import RequestScope
from velocity.py.colonyos.server.group_commit import GroupCommit
from velocity.py.colonyos.server.thread_pool import Done, Lane, ThreadPool
from velocity.py.colonyos.server.time_shares import BulkPacer, InlineQueues
from velocity.py.embedded.backend import engine_of

_log = child_logger("colonyos")

THREADS = 64
NODE_SHARE = 32  # threads per colony on a cluster node, where their writes share a Raft round
SINGLE_SHARE = 4  # on a single server, where more would only compete for the GIL
BULK_SHARE = 2  # further threads per colony, for bulk calls


class Cost(Enum):
    BOUNDED = auto()  # and can be repeated if it has raised WouldBlock
    MODERATE = auto()
    BULK = auto()  # grows with the colony's data or with the request
    READING = auto()  # of a large request, whose colony is not known yet


class Workers:
    """Used only on the event loop. Leaving its `async with` block waits for all calls.

    The colony of a call is "" for the server and its owner, and None for unknown callers.
    """

    def __init__(self, db: VelocityDB, threads: int = THREADS) -> None:
        self.pending = 0  # calls that are queued, running or waiting for a sync
        self._pending: dict[str | None, int] = {}  # by colony
        self._loop = asyncio.get_running_loop()
        self._threads = ThreadPool(threads)
        self._is_single = db.config.cluster is None
        self._share = SINGLE_SHARE if self._is_single else NODE_SHARE
        is_synced = self._is_single and db.config.sync_writes
        self._commit = GroupCommit(engine_of(db)) if is_synced else None
        self._inline, self._pacer = InlineQueues(), BulkPacer()
        self._drained: asyncio.Event | None = None

    def has_room(self, colony: str | None, pending_max: int) -> bool:
        """A colony may have only as many pending calls as it leaves room for."""
        return self._pending.get(colony, 0) < pending_max - self.pending

    def call(
        self, function: Callable[[], Any], done: Done, colony: str | None, cost: Cost = Cost.BOUNDED
    ) -> None:
        """Call `function`, and then `done` once all that it has read and written is durable.

        Both may run before this method returns. On a cluster node, the function's reads share one
        read barrier.
        """
        self.pending += 1
        self._pending[colony] = self._pending.get(colony, 0) + 1
        done = partial(self._finish, colony, done)
        if self._commit is not None and not self._commit.has_failed:
            done = partial(self._commit.when_durable, done)
        if cost is not Cost.READING:
            self._pacer.note_call(colony)
        if cost is Cost.BOUNDED and self._is_single:
            self._inline.run(colony, partial(self._call_inline, function, done, colony))
        else:
            self._call_in_thread(function, done, colony, cost)

    def run[T](
        self,
        function: Callable[..., T],
        *arguments: Any,
        colony: str | None = "",
        cost: Cost = Cost.MODERATE,
    ) -> asyncio.Future[T]:
        """Like `call`, with a future. Once the call has begun, cancellation does not stop it."""
        future = _Future(loop=self._loop)
        future.function = partial(function, *arguments)
        self.call(future.call, future.settle, colony, cost)
        return future

    async def __aenter__(self) -> Workers:
        return self

    async def __aexit__(self, *error: object) -> None:
        try:
            while self.pending:
                self._drained = asyncio.Event()
                await self._drained.wait()
        finally:
            self._threads.close()
            if self._commit is not None:
                self._commit.close()

    def _call_inline(self, function: Callable[[], Any], done: Done, colony: str | None) -> None:
        try:
            result = without_sync_wait(function, True)
        except WouldBlock:
            self._call_in_thread(function, done, colony, Cost.BOUNDED)
        except Exception as error:
            done(error)
        else:
            done(result)

    def _call_in_thread(
        self, function: Callable[[], Any], done: Done, colony: str | None, cost: Cost
    ) -> None:
        if self._is_single:
            function = partial(without_sync_wait, function, False)
        else:
            function = partial(RequestScope().run, function)
        if colony is None or cost is Cost.BULK:
            lane = Lane((colony, cost), 1 if colony is None else BULK_SHARE)
            function = partial(self._pacer.run, colony, function)
        else:
            lane = Lane(colony, self._share)
        self._threads.submit(lane, function, done)

    def _finish(self, colony: str | None, done: Done, outcome: Any) -> None:
        self.pending -= 1
        if left := self._pending.pop(colony) - 1:
            self._pending[colony] = left
        if self._drained is not None:
            self._drained.set()
        try:
            done(outcome)
        except Exception:  # the other calls of the same sync must still finish
            _log.exception("cannot finish a request")


class _Future(asyncio.Future[Any]):
    function: Callable[[], Any] | None

    def cancel(self, msg: Any = None) -> bool:
        self.function = None  # frees the arguments, although the call stays in its queue
        return super().cancel(msg)

    def call(self) -> Any:
        function = self.function
        return None if function is None else function()

    def settle(self, outcome: Any) -> None:
        if self.cancelled():
            return
        if isinstance(outcome, StopIteration):  # which a future refuses
            self.set_exception(RuntimeError(outcome))
        elif isinstance(outcome, Exception):
            self.set_exception(outcome)
        else:
            self.set_result(outcome)
