"""Compares the stores of each durability class. All are loaded, and one runs at a time.

A round runs one block of each operation on each store, so all stores see the same conditions.
"""

import json
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from bench.harness.command import ROOT, Progress
from bench.harness.timing import percentile
from bench.peers.interface import DURABILITY, Variant

OPERATIONS = ("get", "put", "new", "batch", "delete")
WARM_UP_BLOCKS = 100  # of reads, so that caches are filled before timing starts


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


@dataclass
class Outcome:
    """The measurements of one variant. Times are wall nanoseconds per document."""

    loaded: dict[str, Any] = field(default_factory=dict)
    blocks: dict[str, list[float]] = field(default_factory=lambda: {o: [] for o in OPERATIONS})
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
        stores = {}
        for number, (key, variant) in enumerate(variants.items()):
            if variant.durability == durability:
                progress(f"loading {key}")
                process = stack.enter_context(Process(key, folder / str(number)))
                stores[key] = (process, process.request("load", count=count))
        yield stores
        for process, _ in stores.values():
            process.request("stop")


def each_class(
    variants: dict[str, Variant], count: int, parent: Path | None, progress: Progress
) -> Iterator[tuple[str, dict[str, tuple[Process, dict[str, Any]]]]]:
    """Yield each durability class with its loaded processes, by variant."""
    for durability in DURABILITY:
        with loaded(variants, durability, count, parent, progress) as stores:
            yield durability, stores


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
        for process, _ in stores.values():
            process.request("block", case="get", seconds=WARM_UP_BLOCKS * block_s)
        for number in range(rounds):
            progress(f"peers, {durability}: round {number + 1} of {rounds}")
            for operation in OPERATIONS:
                for key, (process, _) in stores.items():
                    block = process.request("block", case=operation, seconds=block_s)
                    outcomes[key].blocks[operation].append(block["wall"])
            for key, (process, _) in stores.items():
                for operation, nanoseconds in process.request("latency").items():
                    outcomes[key].latencies[operation] += nanoseconds
    return outcomes
