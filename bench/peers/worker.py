"""Runs one store in a separate process, controlled by compare.py.

    python -m bench.peers.worker VARIANT DIRECTORY

Each line of standard input is a request {"do": name, ...arguments}. The reply is one line of JSON.
"""

import itertools
import json
import os
import sys
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from bench.harness.background import Background
from bench.harness.data import Fields, Fresh, Uniform, document, document_id, pairs
from bench.harness.processes import tree_cpu_ns
from bench.harness.rows import BATCH, ages_of, batches_of, ids_of
from bench.harness.sizes import disk_bytes, private_bytes_with_children
from bench.harness.timing import Block, Case, WrongAnswerError, collector_off, run_block
from bench.peers.interface import Peer
from bench.peers.mix import Mix
from bench.peers.registry import VARIANTS


def load(peer: Peer, count: int) -> None:
    source = pairs(range(count))
    while batch := list(itertools.islice(source, 1_000)):
        peer.put_batch(batch)
    peer.flush()
    if peer.count() != count:
        raise WrongAnswerError(f"expected {count} documents after loading, got {peer.count()}")


class Worker:
    def __init__(self, variant: str, directory: Path) -> None:
        self.directory = directory
        self.private_before = private_bytes_with_children()
        self.peer = VARIANTS[variant].open(directory)
        self.synced = VARIANTS[variant].durability == "fsync"
        self.chunk = 1_000
        self.revision = 0
        self.cases: dict[str, Case] = {}

    def load(self, count: int) -> dict[str, Any]:
        load(self.peer, count)
        if self.synced:
            # Each put may wait milliseconds for the disk, so check the clock more often.
            self.chunk = max(10, min(100, count // 100))
        self.cases = {
            "get": Case("get", Uniform(count), ids_of, self.read, ages_of),
            "put": self.writing("put", Uniform(count), self.prepare, self.write),
            "new": self.writing("new", Fresh(count), self.prepare, self.write),
            "batch": self.writing("batch", Uniform(count), self.batches, self.write_batches),
            "delete": self.deleting(count),
        }
        self.ycsb = Mix(self.peer, count)
        return self.sizes()

    def sizes(self) -> dict[str, int]:
        return {
            "private": private_bytes_with_children() - self.private_before,
            "disk": disk_bytes(self.directory),
        }

    def writing(self, name: str, access: Any, prepare: Any, run: Any) -> Case:
        chunk = 1_000 if name == "batch" else self.chunk
        return Case(name, access, prepare, run, len, self.check, chunk)

    def deleting(self, count: int) -> Case:
        """Delete documents that were just inserted, with numbers that no other case uses."""

        def prepare(numbers: list[int]) -> list[str]:
            self.peer.put_batch(self.prepare(numbers))
            return ids_of(numbers)

        def gone(numbers: list[int]) -> bool:
            return self.peer.get(document_id(numbers[-1])) is None

        access = Fresh(1000 * count)
        return Case("delete", access, prepare, self.remove, len, gone, self.chunk)

    def prepare(self, numbers: list[int]) -> list[tuple[str, Fields]]:
        self.revision += 1
        return [(document_id(number), document(number, self.revision)) for number in numbers]

    def batches(self, numbers: list[int]) -> list[list[tuple[str, Fields]]]:
        return batches_of(self.prepare(numbers))

    def read(self, ids: list[str]) -> int:
        read = self.peer.read
        total = 0
        for id in ids:
            total += read(id)["age"]
        return total

    def write(self, pairs: list[tuple[str, Fields]]) -> int:
        put = self.peer.put
        for id, fields in pairs:
            put(id, fields)
        return len(pairs)

    def write_batches(self, batches: list[list[tuple[str, Fields]]]) -> int:
        for batch in batches:
            self.peer.put_batch(batch)
        return BATCH * len(batches)

    def remove(self, ids: list[str]) -> int:
        delete = self.peer.delete
        for id in ids:
            delete(id)
        return len(ids)

    def check(self, numbers: list[int]) -> bool:
        found = self.peer.get(document_id(numbers[-1]))
        return same(found, document(numbers[-1], self.revision))

    def block(self, case: str, seconds: float) -> Block:
        with collector_off():
            return run_block(self.cases[case], seconds)

    def start_background(self, idle_s: float) -> None:
        """Start to count the CPU time of the store's other threads, and of its server."""
        self.background = Background(idle_s, lambda: tree_cpu_ns([os.getpid()]))

    def background_ns(self) -> int:
        return self.background.total_ns()

    def latency(self) -> dict[str, list[int]]:
        """Return the wall nanoseconds of individual calls, including about 50 for the clock."""
        read, put, clock = self.peer.read, self.peer.put, time.perf_counter_ns
        gets, puts = [], []
        with collector_off():
            for id in ids_of(self.cases["get"].access.take(1_000)):
                start = clock()
                read(id)["age"]
                gets.append(clock() - start)
            for id, fields in self.prepare(self.cases["put"].access.take(self.chunk)):
                start = clock()
                put(id, fields)
                puts.append(clock() - start)
        return {"get": gets, "put": puts}

    def ordered(self) -> bool:
        return hasattr(self.peer, "scan")

    def mix(self, workload: str, seconds: float) -> dict[str, Any]:
        return self.ycsb.run(workload, seconds)

    def stop(self) -> dict[str, Any]:
        self.peer.close()
        return {}


def same(found: Mapping[str, object] | None, expected: Fields) -> bool:
    return found is not None and dict(found) == expected


def main() -> None:
    # Reserve standard output for the replies, and redirect library output to standard error.
    answers = os.fdopen(os.dup(1), "w")
    os.dup2(2, 1)
    worker = Worker(sys.argv[1], Path(sys.argv[2]))
    for line in sys.stdin:
        command = json.loads(line)
        answer = getattr(worker, command.pop("do"))(**command)
        print(json.dumps(answer), file=answers, flush=True)


if __name__ == "__main__":
    main()
