"""Interleaved timing of several cases.

Each round runs one block of every case, and ratios are computed within a round, so a temporary
slowdown of the machine affects both sides. The median over all rounds is reported. Two clocks are
recorded: wall time, and the CPU time of the calling thread, which excludes other processes and the
store's background threads.
"""

import gc
import statistics
import threading
import time
from collections.abc import Callable, Iterable
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any

from bench.harness.data import Access

# Documents per timed chunk. The arguments are built before each chunk. With a larger one they would
# drop out of the CPU caches, and the store would be charged for the misses.
CHUNK = 1_000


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


@dataclass
class Samples:
    """Nanoseconds per document, one item per round."""

    cpu: list[float] = field(default_factory=list)
    wall: list[float] = field(default_factory=list)

    def cpu_median(self) -> float:
        return statistics.median(self.cpu)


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


def run_block(case: Case, block_s: float) -> tuple[float, float]:
    """Run *case* for *block_s* of CPU time. Return the CPU and wall nanoseconds per document."""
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
    return cpu_ns / count, wall_ns / count


def measure(cases: list[Case], rounds: int, block_s: float) -> dict[str, Samples]:
    samples = {case.name: Samples() for case in cases}
    with collector_off():
        for case in cases:
            run_block(case, block_s)
        for _ in range(rounds):
            for case in cases:
                cpu_ns, wall_ns = run_block(case, block_s)
                samples[case.name].cpu.append(cpu_ns)
                samples[case.name].wall.append(wall_ns)
    return samples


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
