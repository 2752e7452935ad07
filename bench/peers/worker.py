"""Runs one store in a separate process, controlled by compare.py.

    python -m bench.peers.worker VARIANT DIRECTORY DATASET

Each line of standard input is a request {"do": name, ...arguments}. The reply is one line of JSON.
"""

import gc
import json
import os
import sys
import time
from array import array
from contextlib import closing
from dataclasses import asdict
from itertools import pairwise
from pathlib import Path
from typing import Any

from bench.harness.background import Background
from bench.harness.costs import TAIL, Costs, written_bytes
from bench.harness.processes import tree_cpu_ns
from bench.harness.timing import percentile
from bench.peers.datasets import Dataset
from bench.peers.mix import Mix, Workload
from bench.peers.registry import VARIANTS


class Worker:
    """A measurement is `begin`, then `prepare` and `run` for each round, and `end`."""

    def __init__(self, key: str, directory: Path, dataset: Dataset) -> None:
        variant, tuning = VARIANTS[key], dataset.tuning()
        self.peer = variant.open_tuned(directory, tuning) if tuning else variant.open(directory)
        self._mix = Mix(self.peer, dataset)

    def warm_up(self, workload: dict[str, Any], calls: int) -> None:
        for call, arguments in self._mix.take(Workload(**workload), calls):
            call(*arguments)

    def begin(self, idle_s: float) -> None:
        self._background = Background(idle_s, lambda: tree_cpu_ns([os.getpid()]))
        self._written_before = written_bytes(os.getpid())
        self._costs = Costs()
        self._latencies = array("q")

    def prepare(self, workload: dict[str, Any], calls: int) -> None:
        """Build a round's calls in advance, so that the store gets no pauses between them."""
        self._calls = self._mix.take(Workload(**workload), calls)
        self._costs.operations += calls * workload["batch"]

    def run(self) -> None:
        """Make the calls, and wait for the background work that they cause."""
        clock = time.perf_counter_ns
        times = array("q", [clock()])
        record = times.append
        cpu_start = time.thread_time_ns()
        for call, arguments in self._calls:
            call(*arguments)
            record(clock())
        self._costs.caller_ns += time.thread_time_ns() - cpu_start
        self._costs.wall_ns += times[-1] - times[0]
        self._latencies.extend(end - start for start, end in pairwise(times))
        self._calls.clear()
        self._background.wait()

    def end(self) -> dict[str, int]:
        self._costs.background_ns = self._background.total_ns()
        self._costs.written_bytes = written_bytes(os.getpid()) - self._written_before
        self._costs.tail_ns = percentile(self._latencies, TAIL)
        self._mix.verify()
        return asdict(self._costs)


def main() -> None:
    # Reserve standard output for the replies, and redirect library output to standard error.
    answers = os.fdopen(os.dup(1), "w")
    os.dup2(2, 1)
    gc.disable()
    key, directory, dataset = sys.argv[1:]
    worker = Worker(key, Path(directory), Dataset(**json.loads(dataset)))
    with closing(worker.peer):
        for line in sys.stdin:
            command = json.loads(line)
            answer = getattr(worker, command.pop("do"))(**command)
            print(json.dumps(answer), file=answers, flush=True)


if __name__ == "__main__":
    main()
