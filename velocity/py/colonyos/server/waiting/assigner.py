"""Assigns processes to executors, which wait without polling if there is none."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from http import HTTPStatus
from typing import NamedTuple

from velocity._core.document import Document
from velocity._core.errors import StorageError
from velocity.py.colonyos.adapter import ColonyOSAdapter
from velocity.py.colonyos.scheduling.long_polls import (
    Profile,
    find_claimable,
    is_claimable,
    profile_of,
)
from velocity.py.colonyos.server.protocol.errors import RequestError
from velocity.py.colonyos.server.waiting.feed import Feed, Listener
from velocity.py.colonyos.server.waiting.matching import Demand, Supply
from velocity.py.colonyos.server.waiting.pool import Pool, Waiter
from velocity.py.colonyos.server.waiting.results import Later, Revocable, hand_over, in_task
from velocity.py.colonyos.server.waiting.returns import Returns
from velocity.py.colonyos.server.waiting.waits import Wait, Waits
from velocity.py.colonyos.server.workers import Workers
from velocity.py.records.change_event import ChangeEvent

PoolKey = tuple[str, str]  # a colony's name and an executor type


class Poll(NamedTuple):
    """An executor's request for a process."""

    colony: str
    executor_id: str
    cpu: int
    memory: int
    seconds: int  # negative for no wait
    is_connected: Callable[[], bool]


class _Miss(NamedTuple):
    """The result of a look that found no process."""

    profile: Profile
    is_paused: bool
    mark: object  # of the assigner, before the look


class Assigner:
    def __init__(
        self,
        adapter: ColonyOSAdapter,
        workers: Workers,
        returns: Returns,
        processes: Feed,
        pauses: Feed,
        waits: Waits,
    ) -> None:
        self._adapter, self._workers, self._returns = adapter, workers, returns
        self._feeds, self._waits = (processes, pauses), waits
        self._loop = asyncio.get_running_loop()
        self._pools: dict[PoolKey, Pool] = {}
        self._mark = object()  # replaced whenever a process may have become available
        is_listening, catch_up = self._is_listening, self._catch_up
        processes.listeners.append(Listener(is_listening, self._wants, self._offer, catch_up))
        pauses.listeners.append(Listener(is_listening, lambda _: True, catch_up, catch_up))

    def assign(self, poll: Poll) -> Revocable | Later:
        """Claim a process, or prepare to wait for one. Runs in the request's worker thread."""
        self._waits.check_running()
        found = self._look(poll)
        if isinstance(found, Revocable):
            return found
        if poll.seconds < 0:
            raise _nothing(found.is_paused, HTTPStatus.SERVICE_UNAVAILABLE)
        return in_task(partial(self._wait, poll, found))

    def _is_listening(self) -> bool:
        return bool(self._pools)

    def _wants(self, event: ChangeEvent) -> bool:
        process = event.document
        if process is None or not is_claimable(process):
            return False
        self._mark = object()  # first, for an executor that is about to join the pool
        return _pool_key(process) in self._pools

    def _offer(self, event: ChangeEvent) -> None:
        process = event.document
        if process is not None and (pool := self._pools.get(_pool_key(process))):
            pool.offer(Demand.of(process))

    def _catch_up(self, _: ChangeEvent | None = None) -> None:
        """Offer the processes that may have become available without a change being delivered."""
        self._mark = object()
        for key, pool in self._pools.items():
            limit = len(pool.waiters) + 1
            reading = self._workers.run(self._read_queue, key, limit, colony=key[0])
            reading.add_done_callback(partial(_offer_queue, pool, limit))

    def _look(self, poll: Poll) -> Revocable | _Miss:
        if not poll.is_connected():
            raise _nothing(is_paused=False)
        adapter, colony, id, mark = self._adapter, poll.colony, poll.executor_id, self._mark
        try:
            process = adapter.assign_process(colony, id, poll.cpu, poll.memory, approved=True)
        except StorageError:  # others may have seen a claim that a failed sync has rolled back
            self._loop.call_soon_threadsafe(self._catch_up)
            raise
        if process is not None:
            return Revocable(process, partial(self._returns.put_back, process))
        return _Miss(profile_of(adapter, colony, id), adapter.are_assignments_paused(colony), mark)

    async def _wait(self, poll: Poll, miss: _Miss) -> Revocable:
        with self._waits.open(poll.seconds, poll.colony, poll.executor_id) as wait:
            while isinstance(found := await self._wait_in_pool(poll, miss, wait), _Miss):
                miss = found
            return found

    async def _wait_in_pool(self, poll: Poll, miss: _Miss, wait: Wait) -> Revocable | _Miss:
        """Return a _Miss if the executor has registered again with another profile."""
        waiter = Waiter(Supply.of(miss.profile, poll.cpu, poll.memory), wait)
        look = partial(self._workers.call, partial(self._look, poll), colony=poll.colony)
        with self._joined((poll.colony, miss.profile.type), waiter) as pool:
            pool.is_paused = miss.is_paused
            if miss.mark is not self._mark:
                pool.wake(waiter)
            while await wait.until_woken():
                pool.begin_look(waiter)
                found: Revocable | _Miss = await hand_over(look)
                if isinstance(found, Revocable):
                    pool.end_successful_look(waiter, found.value.processid)
                    return found
                if found.profile != miss.profile:
                    return found._replace(mark=None)
                pool.end_empty_look(waiter)
            raise _nothing(pool.is_paused and not self._waits.is_stopped)

    @contextmanager
    def _joined(self, key: PoolKey, waiter: Waiter) -> Iterator[Pool]:
        for feed in self._feeds:
            feed.need()
        if key not in self._pools:
            self._pools[key] = Pool()
        pool = self._pools[key]
        pool.add(waiter)
        try:
            yield pool
        finally:
            pool.remove(waiter)
            if not pool.waiters:
                del self._pools[key]

    def _read_queue(self, key: PoolKey, limit: int) -> list[Document] | None:
        """Return None if the colony is paused."""
        if self._adapter.are_assignments_paused(key[0]):
            return None
        return find_claimable(self._adapter, *key, limit)


def _offer_queue(pool: Pool, limit: int, reading: asyncio.Future[list[Document] | None]) -> None:
    """Offer the processes that were read. If they may not be all, wake every executor instead."""
    if not reading.cancelled() and reading.exception() is None:
        processes = reading.result()
        pool.is_paused = processes is None
        if len(processes or []) < limit:
            for process in processes or []:
                pool.offer(Demand.of(process))
            return
    for waiter in pool.waiters:
        pool.wake(waiter)


def _pool_key(process: Document) -> PoolKey:
    return process["colonyname"], process["executortype"]


def _nothing(is_paused: bool, status: HTTPStatus = HTTPStatus.REQUEST_TIMEOUT) -> RequestError:
    """`status` applies to a paused colony."""
    if is_paused:
        return RequestError(status, "no process is available: colony assignments are paused")
    return RequestError(HTTPStatus.NOT_FOUND, "No process available for assignment")
