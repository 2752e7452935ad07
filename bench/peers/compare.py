"""Compares the stores of each durability class. All are loaded, and one runs at a time.

A round runs one block on each store, so all stores see the same conditions. The operations run one
after another, so that background work is charged to the operation that caused it.
"""

import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from bench.harness.command import ROOT, Progress
from bench.harness.timing import IDLE_BLOCKS, Block, Samples, percentile, samples_of
from bench.peers.interface import DURABILITY, Variant

# The relative length of each operation's blocks. Writes must last long enough for checkpoints.
OPERATIONS = {"get": 1, "put": 3, "batch": 3, "new": 1, "delete": 1}
WARM_UP_BLOCKS = 50  # of reads, so that caches are filled before timing starts


class Process:
    """Starts and controls a worker.py process."""

    def __init__(self, variant: str, directory: Path) -> None:
        directory.mkdir()
        self.variant = variant
        self.process = subprocess.Popen(
            [sys.executable, "-m", "bench.peers.worker", variant, str(directory)],
            cwd=ROOT,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )

    def request(self, do: str, **arguments: Any) -> Any:
        self.process.stdin.write(json.dumps({"do": do, **arguments}) + "\n")
        self.process.stdin.flush()
        answer = self.process.stdout.readline()
        if not answer:
            raise RuntimeError(f"{self.variant}: {do} exited with status {self.process.wait()}")
        return json.loads(answer)

    def __enter__(self) -> "Process":
        return self

    def __exit__(self, *exception: object) -> None:
        self.process.stdin.close()
        self.process.wait()
        self.process.stdout.close()


def request_all(processes: dict[str, Process], do: str, **arguments: Any) -> dict[str, Any]:
    """Make a request that is not timed, in several processes at once."""
    with ThreadPoolExecutor(os.cpu_count()) as threads:
        replies = threads.map(lambda each: each.request(do, **arguments), processes.values())
        return dict(zip(processes, replies))


@dataclass
class Outcome:
    """The measurements of one variant. Times are nanoseconds per document."""

    loaded: dict[str, Any] = field(default_factory=dict)
    samples: dict[str, Samples] = field(default_factory=dict)  # by operation
    latencies: dict[str, list[int]] = field(default_factory=lambda: {"get": [], "put": []})

    def p99(self, operation: str) -> int:
        return percentile(self.latencies[operation], 0.99)


@contextmanager
def loaded(
    variants: dict[str, Variant],
    durability: str,
    count: int,
    parent: Path | None,
    progress: Progress,
) -> Iterator[dict[str, tuple[Process, dict[str, Any]]]]:
    """Start and load the variants of a class. Yield each one's process and loading statistics."""
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=parent))).absolute()
        processes = {
            key: stack.enter_context(Process(key, folder / str(number)))
            for number, (key, variant) in enumerate(variants.items())
            if variant.durability == durability
        }
        progress(f"loading the stores of the class {durability}")
        sizes = request_all(processes, "load", count=count)
        yield {key: (process, sizes[key]) for key, process in processes.items()}
        for process in processes.values():
            process.request("stop")


def each_class(
    variants: dict[str, Variant], count: int, parent: Path | None, progress: Progress
) -> Iterator[tuple[str, dict[str, tuple[Process, dict[str, Any]]]]]:
    """Yield each durability class with its loaded processes, by variant."""
    for durability in DURABILITY:
        with loaded(variants, durability, count, parent, progress) as stores:
            yield durability, stores


def measure_operation(
    processes: dict[str, Process], operation: str, rounds: int, block_s: float
) -> dict[str, Samples]:
    blocks: dict[str, list[Block]] = {key: [] for key in processes}
    request_all(processes, "start_background", idle_s=IDLE_BLOCKS * block_s)
    for key, process in rounds * list(processes.items()):
        reply = process.request("block", case=operation, seconds=OPERATIONS[operation] * block_s)
        blocks[key].append(Block(*reply))
    return {
        key: samples_of(blocks[key], total / sum(each.documents for each in blocks[key]))
        for key, total in request_all(processes, "background_ns").items()
    }


def compare(
    variants: dict[str, Variant],
    count: int,
    rounds: int,
    block_s: float,
    parent: Path | None,
    progress: Progress,
) -> dict[str, Outcome]:
    outcomes = {}
    for durability, stores in each_class(variants, count, parent, progress):
        outcomes |= {key: Outcome(sizes) for key, (_, sizes) in stores.items()}
        processes = {key: process for key, (process, _) in stores.items()}
        request_all(processes, "block", case="get", seconds=WARM_UP_BLOCKS * block_s)
        for operation in OPERATIONS:
            progress(f"peers, {durability}: {operation}")
            for key, samples in measure_operation(processes, operation, rounds, block_s).items():
                outcomes[key].samples[operation] = samples
        for key, process in rounds * list(processes.items()):
            for operation, nanoseconds in process.request("latency").items():
                outcomes[key].latencies[operation] += nanoseconds
    return outcomes
