"""The six mixes of YCSB's core workloads, run against one store."""

import random
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from bench.harness.data import SEED, age_of, document, document_id
from bench.harness.timing import WrongAnswerError, collector_off
from bench.harness.zipf import Latest, Scrambled
from bench.peers.interface import Peer

SCAN_MAX = 100  # documents; the lengths are uniform from 1
# Operations are built in chunks, and each chunk is timed. The chunk size doubles until a chunk
# takes CHUNK_NS, so that slow operations do not make a block overrun.
CHUNK_NS, CHUNK_MAX = 5_000_000, 1_000
LATENCIES_MAX = 10_000  # per block


@dataclass(frozen=True)
class Workload:
    title: str
    shares: dict[str, int]  # percent
    latest: bool = False


WORKLOADS = {
    "A": Workload("50 read, 50 update", {"read": 50, "update": 50}),
    "B": Workload("95 read, 5 update", {"read": 95, "update": 5}),
    "C": Workload("read only", {"read": 100}),
    "D": Workload("95 read latest, 5 insert", {"read": 95, "insert": 5}, latest=True),
    "E": Workload("95 short scan, 5 insert", {"scan": 95, "insert": 5}),
    "F": Workload("50 read, 50 read-modify-write", {"read": 50, "modify": 50}),
}

# A function and its argument.
Operation = tuple[Callable[[Any], int], Any]


class Mix:
    """Builds and runs operations on *peer*, which holds the documents below *count*."""

    def __init__(self, peer: Peer, count: int) -> None:
        self.peer = peer
        self.count = count
        self.random = random.Random(SEED)
        self.scrambled = Scrambled(self.random)
        self.latest: Latest | None = None
        self.chunk = dict.fromkeys(WORKLOADS, 1)
        self.builders = {
            "read": self._read,
            "update": self._update,
            "insert": self._insert,
            "scan": self._scan,
            "modify": self._modify,
        }

    def _read(self, number: int) -> tuple[Operation, int]:
        return (self.read, document_id(number)), age_of(number)

    def _update(self, number: int) -> tuple[Operation, int]:
        return (self.update, (document_id(number), {"priority": self.random.randrange(10)})), 1

    def _insert(self, _: int) -> tuple[Operation, int]:
        number, self.count = self.count, self.count + 1
        return (self.insert, (document_id(number), document(number))), 1

    def _scan(self, number: int) -> tuple[Operation, int]:
        return (self.scan, (document_id(number), self.random.randint(1, SCAN_MAX))), age_of(number)

    def _modify(self, number: int) -> tuple[Operation, int]:
        argument = document_id(number), self.random.randrange(10)
        return (self.modify, argument), age_of(number)

    # The timed operations. Every read builds a dict of all five fields.

    def read(self, id: str) -> int:
        return self.peer.read(id)["age"]

    def update(self, argument: tuple[str, Any]) -> int:
        self.peer.update(*argument)
        return 1

    def insert(self, argument: tuple[str, Any]) -> int:
        self.peer.put(*argument)
        return 1

    def scan(self, argument: tuple[str, int]) -> int:
        return self.peer.scan(*argument)[0]["age"]

    def modify(self, argument: tuple[str, int]) -> int:
        """Read, modify and rewrite a document. As in YCSB, this is not atomic in any store."""
        id, priority = argument
        fields = self.peer.read(id)
        fields["priority"] = priority
        self.peer.put(id, fields)
        return fields["age"]

    def take(self, workload: Workload, amount: int) -> tuple[list[Operation], int]:
        """Return the next operations, and the expected sum of their results."""
        names = list(workload.shares)
        kinds = self.random.choices(names, weights=list(workload.shares.values()), k=amount)
        if workload.latest and self.latest is None:
            self.latest = Latest(self.count, self.random)
        chooser = self.latest if workload.latest else self.scrambled
        operations, total = [], 0
        for kind in kinds:
            operation, expected = self.builders[kind](chooser.take(self.count))
            operations.append(operation)
            total += expected
        return operations, total

    def run(self, name: str, seconds: float) -> dict[str, Any]:
        """Run one block for throughput, then one that times each call for latency."""
        with collector_off():
            count, nanoseconds, _ = self._block(name, seconds, _run_chunk)
            latencies = self._block(name, seconds, _time_each, LATENCIES_MAX)[2]
        return {"operations": count, "nanoseconds": nanoseconds, "latencies": latencies}

    def _block(
        self, name: str, seconds: float, timed: Callable[..., int], limit: int | None = None
    ) -> tuple[int, int, list[int]]:
        count = spent = 0
        latencies: list[int] = []
        while spent < seconds * 1e9 and (limit is None or count < limit):
            chunk = self.chunk[name]
            operations, expected = self.take(WORKLOADS[name], chunk)
            start = time.perf_counter_ns()
            answer = timed(operations, latencies)
            elapsed = time.perf_counter_ns() - start
            if answer != expected:
                raise WrongAnswerError(f"YCSB {name}: expected {expected}, got {answer}")
            count += chunk
            spent += elapsed
            if elapsed < CHUNK_NS:
                self.chunk[name] = min(2 * chunk, CHUNK_MAX)
        return count, spent, latencies


def _run_chunk(operations: list[Operation], _: list[int]) -> int:
    total = 0
    for act, argument in operations:
        total += act(argument)
    return total


def _time_each(operations: list[Operation], latencies: list[int]) -> int:
    clock, total = time.perf_counter_ns, 0
    for act, argument in operations:
        start = clock()
        total += act(argument)
        latencies.append(clock() - start)
    return total
