"""Decides which waiting executor looks for a process, so that none is stranded.

A new process wakes one idle executor that can run it. That executor is responsible for it until it
receives the process or finds the queue empty, and otherwise passes it on. If no idle executor can
run it, those that can and are looking at that moment look again, because they may have been too
early. An executor that arrives later looks anyway.
"""

from collections.abc import Callable
from dataclasses import dataclass

from velocity.py.colonyos.server.waiting.matching import Demand, Matcher, Supply

PoolKey = tuple[str, str]  # a colony's name and an executor type


@dataclass(eq=False)
class Waiter:
    supply: Supply
    wake: Callable[[], None]
    demand: Demand | None = None  # of the process that it is responsible for


class Pool:
    """The waiting executors of one colony and type. Each is idle, woken or looking."""

    def __init__(self) -> None:
        self.waiters: set[Waiter] = set()
        self.is_paused = False
        self._idle: Matcher[Waiter] = Matcher()
        self._looking: set[Waiter] = set()  # and not woken since they began

    def add(self, waiter: Waiter) -> None:
        """Add an executor that has just found nothing."""
        self.waiters.add(waiter)
        self._idle.add(waiter, waiter.supply)

    def remove(self, waiter: Waiter) -> None:
        self.waiters.remove(waiter)
        self._idle.discard(waiter)
        self._looking.discard(waiter)
        if waiter.demand is not None:
            self.offer(waiter.demand)

    def begin_look(self, waiter: Waiter) -> None:
        self._looking.add(waiter)

    def end_successful_look(self, waiter: Waiter, process_id: str) -> None:
        if waiter.demand is not None and waiter.demand.id == process_id:
            waiter.demand = None

    def end_empty_look(self, waiter: Waiter) -> None:
        waiter.demand = None
        if waiter in self._looking:
            self._looking.remove(waiter)
            self._idle.add(waiter, waiter.supply)

    def offer(self, demand: Demand) -> None:
        idle = self._idle.find(demand)
        if idle is not None:
            idle.demand = demand
            self.wake(idle)
            return
        for waiter in [each for each in self._looking if each.supply.meets(demand)]:
            self.wake(waiter)

    def wake(self, waiter: Waiter) -> None:
        self._idle.discard(waiter)
        self._looking.discard(waiter)
        waiter.wake()


class Pools(dict[PoolKey, Pool]):
    """The pools that have waiting executors."""

    mark = object()  # replaced whenever a process may have become available

    def join(self, key: PoolKey, waiter: Waiter) -> Pool:
        if key not in self:
            self[key] = Pool()
        self[key].add(waiter)
        return self[key]

    def leave(self, key: PoolKey, waiter: Waiter) -> None:
        self[key].remove(waiter)
        if not self[key].waiters:
            del self[key]
