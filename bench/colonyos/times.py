"""Times the calls of a single client."""

import random
import statistics
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from bench.colonyos.interface import CLIENT, TYPES, Side, process

OPERATIONS = ("Add", "Get", "Find ten waiting", "Assign", "Mark successful")


@dataclass
class Times:
    """The mean seconds per call of each round, and the seconds of every call."""

    rounds: list[float] = field(default_factory=list)
    calls: list[float] = field(default_factory=list)

    def add(self, seconds: float, calls: list[float]) -> None:
        """Record the total duration of a round, and that of each of its calls."""
        self.rounds.append(seconds / len(calls))
        self.calls += calls

    def nanoseconds(self) -> list[float]:
        return [1e9 * seconds for seconds in self.rounds]

    def rates(self) -> list[float]:
        return [1 / seconds for seconds in self.rounds]

    def p99(self) -> float:
        return statistics.quantiles(self.calls, n=100)[98]


def timed(call: Callable[..., Any], *arguments: Any) -> tuple[float, Any]:
    start = time.perf_counter()
    answer = call(*arguments)
    return time.perf_counter() - start, answer


class Client:
    """A client that tracks which processes exist and which it has assigned."""

    def __init__(self, side: Side, loaded: int) -> None:
        self._side, self._next = side, loaded
        self._random = random.Random(1)
        self._assigned: list[str] = []
        calls = (self._add, self._get, self._find, self._assign, self._mark)
        self._run = dict(zip(OPERATIONS, calls, strict=True))

    def run(self, operation: str, calls: int) -> list[float]:
        """Return the seconds of each call. Marking finishes the most recently assigned batch."""
        return self._run[operation](calls)

    def _add(self, calls: int) -> list[float]:
        processes = [process(number) for number in range(self._next, self._next + calls)]
        self._next += calls
        return [timed(self._side.add, each)[0] for each in processes]

    def _get(self, calls: int) -> list[float]:
        numbers = [self._random.randrange(self._next) for _ in range(calls)]
        found = [timed(self._side.get, number) for number in numbers]
        assert None not in [process for _, process in found]
        return [seconds for seconds, _ in found]

    def _find(self, calls: int) -> list[float]:
        found = [timed(self._side.find_waiting, self._random.choice(TYPES)) for _ in range(calls)]
        assert {count for _, count in found} == {10}
        return [seconds for seconds, _ in found]

    def _assign(self, calls: int) -> list[float]:
        taken = [timed(self._side.assign, CLIENT, self._random.choice(TYPES)) for _ in range(calls)]
        self._assigned = [id for _, id in taken]
        assert None not in self._assigned and len(set(self._assigned)) == calls
        return [seconds for seconds, _ in taken]

    def _mark(self, calls: int) -> list[float]:
        return [timed(self._side.mark_successful, id)[0] for id in self._assigned]


def measure_clients(
    clients: dict[str, Client], calls: dict[str, int], rounds: int
) -> dict[str, dict[str, Times]]:
    """Return the times by operation and client. An additional first round is a warm-up."""
    results = {each: {name: Times() for name in clients} for each in OPERATIONS}
    for number in range(rounds + 1):
        for operation in OPERATIONS:
            for name, client in clients.items():
                seconds = client.run(operation, calls[name])
                if number:
                    results[operation][name].add(sum(seconds), seconds)
    return results
