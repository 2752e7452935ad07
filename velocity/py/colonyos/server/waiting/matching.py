"""Finds a waiting executor for a process, by the rules of processes/candidates.py."""

from bisect import bisect_left, insort
from collections import OrderedDict
from itertools import count
from typing import NamedTuple

from velocity._core.document import Document
from velocity.py.colonyos.processes.demands import Key, keys_of_executor, keys_of_process
from velocity.py.colonyos.scheduling.long_polls import Profile


class Demand(NamedTuple):
    """What a process requires of an executor of its colony and type."""

    id: str
    keys: frozenset[Key]
    cpu: int
    memory: int

    @classmethod
    def of(cls, process: Document) -> Demand:
        keys = keys_of_process(process["executornames"], process["locationname"])
        return cls(process.id, keys, process["cpu"], process["mem"])


class Supply(NamedTuple):
    """What an executor offers."""

    keys: frozenset[Key]
    cpu: int
    memory: int

    @classmethod
    def of(cls, profile: Profile, cpu: int, memory: int) -> Supply:
        return cls(keys_of_executor(profile.name, profile.location), cpu, memory)

    def meets(self, demand: Demand) -> bool:
        has_resources = self.cpu >= demand.cpu and self.memory >= demand.memory
        return has_resources and not self.keys.isdisjoint(demand.keys)


class _Group:
    """The supplies that share a key, by arrival and by each resource."""

    def __init__(self) -> None:
        self.by_arrival: OrderedDict[int, Supply] = OrderedDict()
        self._by_cpu: list[tuple[int, int]] = []
        self._by_memory: list[tuple[int, int]] = []

    def add(self, number: int, supply: Supply) -> None:
        self.by_arrival[number] = supply
        insort(self._by_cpu, (supply.cpu, number))
        insort(self._by_memory, (supply.memory, number))

    def remove(self, number: int) -> None:
        supply = self.by_arrival.pop(number)
        del self._by_cpu[bisect_left(self._by_cpu, (supply.cpu, number))]
        del self._by_memory[bisect_left(self._by_memory, (supply.memory, number))]

    def find(self, demand: Demand) -> int | None:
        """Return the oldest if it suffices, else the smallest in the scarcer resource that does."""
        number, oldest = next(iter(self.by_arrival.items()))
        if oldest.meets(demand):
            return number
        cpu = bisect_left(self._by_cpu, (demand.cpu,))
        memory = bisect_left(self._by_memory, (demand.memory,))
        entries = self._by_cpu if cpu > memory else self._by_memory
        for at in range(max(cpu, memory), len(entries)):
            number = entries[at][1]
            if self.by_arrival[number].meets(demand):
                return number
        return None


class Matcher[T]:
    """The idle executors of one colony and type."""

    def __init__(self) -> None:
        self._groups: dict[Key, _Group] = {}
        self._items: dict[int, T] = {}
        self._entries: dict[T, tuple[int, Supply]] = {}
        self._numbers = count()

    def add(self, item: T, supply: Supply) -> None:
        number = next(self._numbers)
        self._items[number], self._entries[item] = item, (number, supply)
        for key in supply.keys:
            if key not in self._groups:
                self._groups[key] = _Group()
            self._groups[key].add(number, supply)

    def discard(self, item: T) -> None:
        if item not in self._entries:
            return
        number, supply = self._entries.pop(item)
        del self._items[number]
        for key in supply.keys:
            self._groups[key].remove(number)
            if not self._groups[key].by_arrival:
                del self._groups[key]

    def find(self, demand: Demand) -> T | None:
        found = (self._groups[key].find(demand) for key in demand.keys if key in self._groups)
        number = min((each for each in found if each is not None), default=None)
        return None if number is None else self._items[number]
