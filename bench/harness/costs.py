"""The costs of a fixed amount of work in one store, and their table."""

import os
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from bench.harness.sizes import disk_bytes
from bench.harness.tables import VELOCITY, latency_cell, microseconds, table, throughput_cell

SAMPLE_S = 0.05  # between two measurements of the disk space
TAIL = 0.999
HEAD = ["ops/s", "Caller's CPU", "Total CPU", "p99.9", "Bytes written", "Peak disk, MB"]


@dataclass
class Costs:
    """Totals of all rounds. A median would omit compactions, which come in bursts."""

    operations: int = 0
    wall_ns: int = 0
    caller_ns: int = 0  # CPU time of the calling threads
    background_ns: int = 0  # CPU time of all other threads, including a server's
    tail_ns: int = 0  # p99.9 of the wall time of a call
    written_bytes: int = 0
    peak_disk_bytes: int = 0

    @property
    def throughput(self) -> float:
        return 1e9 * self.operations / self.wall_ns

    @property
    def cpu_per_operation(self) -> float:
        return (self.caller_ns + self.background_ns) / self.operations


Comparison = dict[str, dict[str, Costs]]  # by workload and store


def written_bytes(pid: int) -> int:
    """Return the size of the file pages that a process and its reaped children have made dirty."""
    lines = Path(f"/proc/{pid}/io").read_text().splitlines()
    return int(dict(line.split(": ") for line in lines)["write_bytes"])


def write_back(directory: Path) -> None:
    """Sync all files, because a change to a page that is already dirty is not counted."""
    for path in filter(Path.is_file, directory.rglob("*")):
        with suppress(FileNotFoundError), path.open("rb") as file:
            os.fsync(file.fileno())


def peak_disk_bytes(directory: Path, ends_within: Callable[[float], bool]) -> int:
    """Sample the disk space until some work ends. *ends_within* waits for that, with a timeout."""
    peak = 0
    while not ends_within(SAMPLE_S):
        peak = max(peak, disk_bytes(directory))
    return max(peak, disk_bytes(directory))


def _reference(stores: dict[str, Costs], store: str) -> list[Costs]:
    return [stores[VELOCITY]] if store != VELOCITY and VELOCITY in stores else []


def rate_cell(stores: dict[str, Costs], store: str) -> str:
    ours = [each.throughput for each in _reference(stores, store)]
    return throughput_cell([stores[store].throughput], ours)


def cpu_cell(stores: dict[str, Costs], store: str) -> str:
    ours = [each.cpu_per_operation for each in _reference(stores, store)]
    return latency_cell([stores[store].cpu_per_operation], ours)


def costs_table(comparison: Comparison) -> str:
    rows = [
        [
            "" if position else workload,
            store,
            rate_cell(stores, store),
            microseconds(costs.caller_ns / costs.operations),
            cpu_cell(stores, store),
            microseconds(costs.tail_ns),
            f"{costs.written_bytes / costs.operations:,.0f}",
            f"{costs.peak_disk_bytes / 1e6:,.0f}",
        ]
        for workload, stores in comparison.items()
        for position, (store, costs) in enumerate(stores.items())
    ]
    return table(["Workload", "Store", *HEAD], rows, labels=2)
