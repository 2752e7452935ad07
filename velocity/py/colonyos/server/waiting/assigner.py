"""Assigns processes to executors, which wait without polling if there is none."""

import asyncio
from collections.abc import Callable
from functools import partial
from http import HTTPStatus
from typing import NamedTuple

from velocity._core.document import Document
from velocity.py.colonyos.adapter import ColonyOSAdapter
from velocity.py.colonyos.processes.candidates import RESOURCE_MAX, is_claimable
from velocity.py.colonyos.processes.lazy import stored_process
from velocity.py.colonyos.scheduling.long_polls import (
    find_claimable,
    profile_of,
)
from velocity.py.colonyos.server.protocol.envelope import Reply
from velocity.py.colonyos.server.results import Later, Revocable, process_result
from velocity.py.colonyos.server.thread_pool import Done
from velocity.py.colonyos.server.waiting.feed import Feed, FeedCallbacks
from velocity.py.colonyos.server.waiting.long_poll import LongPoll, Miss, nothing
from velocity.py.colonyos.server.waiting.matching import Demand, Supply
from velocity.py.colonyos.server.waiting.pool import Pool, PoolKey, Pools
from velocity.py.colonyos.server.waiting.returns import Returns
from velocity.py.colonyos.server.waiting.waits import Waits
from velocity.py.colonyos.server.workers import Workers
from velocity.py.records.change_event import ChangeEvent


class Poll(NamedTuple):
    """An executor's request for a process."""

    colony: str
    executor_id: str
    cpu: int
    memory: int
    seconds: int  # negative for no wait
    is_connected: Callable[[], bool]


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
        self._pools = Pools()
        is_listening, catch_up = self._is_listening, self._catch_up
        processes.listeners.append(FeedCallbacks(is_listening, self._wants, self._offer, catch_up))
        pauses.listeners.append(FeedCallbacks(is_listening, lambda _: True, catch_up, catch_up))

    def assign(self, poll: Poll) -> Revocable | Later | Reply:
        """Claim a process, or prepare to wait for one. Any thread may call this."""
        self._waits.check_running()
        found = self._look(poll)
        if not isinstance(found, Miss):
            return found
        if poll.seconds < 0:
            return nothing(found.is_paused, HTTPStatus.SERVICE_UNAVAILABLE)
        return Later(partial(self._wait, poll, found))

    def _is_listening(self) -> bool:
        return bool(self._pools)

    def _wants(self, event: ChangeEvent) -> bool:
        process = event.document
        if process is None or not is_claimable(process):
            return False
        self._pools.mark = object()  # for an executor that is about to join the pool
        return _pool_key(process) in self._pools

    def _offer(self, event: ChangeEvent) -> None:
        process = event.document
        if process is not None and (pool := self._pools.get(_pool_key(process))):
            pool.offer(Demand.of(process))

    def _catch_up(self, _: ChangeEvent | None = None) -> None:
        """Offer the processes that may have become available without a change being delivered."""
        self._pools.mark = object()
        for key, pool in self._pools.items():
            limit = len(pool.waiters) + 1
            reading = self._workers.run(self._read_queue, key, limit, colony=key[0])
            reading.add_done_callback(partial(_offer_queue, pool, limit))

    def _look(self, poll: Poll) -> Revocable | Miss | Reply:
        if not poll.is_connected():
            return nothing(is_paused=False)
        adapter, colony, id, mark = self._adapter, poll.colony, poll.executor_id, self._pools.mark
        sizes = poll.cpu, poll.memory, RESOURCE_MAX
        document = adapter._assign_document(adapter._data, colony, id, *sizes, approved=True)
        if document is not None:
            put_back = partial(self._returns.put_back, stored_process(document))
            return Revocable(process_result(adapter._data, document), put_back)
        profile = profile_of(adapter, colony, id)
        supply = Supply.of(profile, poll.cpu, poll.memory)
        return Miss((colony, profile.type), supply, adapter.are_assignments_paused(colony), mark)

    def _wait(self, poll: Poll, miss: Miss, finish: Done) -> Callable[[], None]:
        look = partial(self._workers.call, partial(self._look, poll), colony=poll.colony)
        waiting = LongPoll(self._pools, self._waits, look, finish)
        self._waits.add(waiting, poll.seconds, poll.colony, poll.executor_id)
        for feed in self._feeds:
            feed.need()
        waiting.join(miss)
        return waiting.close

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
