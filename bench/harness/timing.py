"""Interleaved timing of several cases.

Each round runs one block of every case, so a temporary slowdown of the machine affects all of them.
The median over all rounds is reported. Two clocks are recorded: wall time and CPU time.
"""

import gc
import statistics
import threading
import time
from collections.abc import Callable, Iterable
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from bench.harness.background import Background
from bench.harness.data import Access

# Documents per timed chunk. The arguments are built before each chunk. With a larger one they would
# drop out of the CPU caches, and the store would be charged for the misses.
CHUNK = 1_000
IDLE_BLOCKS = 5  # background work counts as finished after a pause of this many blocks


@dataclass
class Case:
    """One implementation of an operation. *prepare* builds the arguments, and *run* is timed."""

    name: str
    access: Access
    prepare: Callable[[list[int]], Any]
    run: Callable[[Any], int]
    # The result that `run` must return for these document numbers.
    expect: Callable[[list[int]], int]
    # Verifies the store after a block, given the last numbers. False aborts the benchmark.
    check: Callable[[list[int]], bool] = lambda numbers: True
    chunk: int = CHUNK
    # The cases with this flag share the CPU time of the process's other threads.
    background: bool = False


class Block(NamedTuple):
    """Nanoseconds per document. The CPU time is that of the calling thread."""

    cpu: float
    wall: float
    documents: int


@dataclass
class Samples:
    """Nanoseconds per document, one item per round."""

    cpu: list[float] = field(default_factory=list)
    wall: list[float] = field(default_factory=list)

    def cpu_median(self) -> float:
        return statistics.median(self.cpu)


def samples_of(blocks: list[Block], background_ns: float) -> Samples:
    """*background_ns* is the CPU time of other threads per document."""
    return Samples([each.cpu + background_ns for each in blocks], [each.wall for each in blocks])


class WrongAnswerError(AssertionError):
    """A store returned a wrong result during a benchmark."""


@contextmanager
def collector_off():
    """Disable the garbage collector, so that no collection is charged to a timed block."""
    was_enabled = gc.isenabled()
    gc.collect()
    gc.disable()
    try:
        yield
    finally:
        if was_enabled:
            gc.enable()


def run_block(case: Case, block_s: float) -> Block:
    """Run *case* for *block_s* of CPU time."""
    cpu_ns = wall_ns = count = 0
    limit_ns = block_s * 1e9
    # A block that waits for the disk uses little CPU time, so wall time is limited as well.
    while cpu_ns < limit_ns and wall_ns < 4 * limit_ns:
        numbers = case.access.take(case.chunk)
        arguments = case.prepare(numbers)
        wall_start = time.perf_counter_ns()
        cpu_start = time.thread_time_ns()
        answer = case.run(arguments)
        cpu_ns += time.thread_time_ns() - cpu_start
        wall_ns += time.perf_counter_ns() - wall_start
        count += case.chunk
        expected = case.expect(numbers)
        if answer != expected:
            raise WrongAnswerError(f"{case.name}: expected {expected!r}, got {answer!r}")
    if not case.check(numbers):
        raise WrongAnswerError(f"{case.name}: a document differs from what was written")
    return Block(cpu_ns / count, wall_ns / count, count)


def measure(cases: list[Case], rounds: int, block_s: float) -> dict[str, Samples]:
    blocks: dict[str, list[Block]] = {case.name: [] for case in cases}
    with collector_off():
        for case in cases:
            run_block(case, block_s)
        background = Background(IDLE_BLOCKS * block_s)
        for case in cases * rounds:
            blocks[case.name].append(run_block(case, block_s))
    documents = sum(it.documents for case in cases if case.background for it in blocks[case.name])
    share = background.total_ns() / documents if documents else 0
    return {
        case.name: samples_of(blocks[case.name], share if case.background else 0) for case in cases
    }


def percentile(values: Iterable[int], share: float) -> int:
    """Return the percentile for a *share* from 0 to 1. With too few values, this is the maximum."""
    ordered = sorted(values)
    return ordered[min(int(len(ordered) * share), len(ordered) - 1)]


def run_threads(loop: Callable[[int], None], threads: int) -> float:
    """Run loop(0), loop(1), ... in concurrent threads, and return the elapsed seconds."""
    starting = threading.Barrier(threads + 1)

    def begin(place: int) -> None:
        starting.wait()
        loop(place)

    workers = [threading.Thread(target=begin, args=(place,)) for place in range(threads)]
    for worker in workers:
        worker.start()
    starting.wait()
    start = time.perf_counter()
    for worker in workers:
        worker.join()
    return time.perf_counter() - start
