"""Gives several stores the same work. All are loaded, and one runs at a time.

A round runs an equal part of a workload on each store, so all stores see the same conditions. The
workloads run one after another, so that background work is charged to the one that caused it.
"""

import json
import math
import select
import subprocess
from collections.abc import Sequence
from contextlib import ExitStack, closing
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

from bench.harness.command import ROOT, progress, temporary_directory
from bench.harness.costs import Comparison, Costs, peak_disk_bytes, write_back
from bench.harness.interpreters import python_for
from bench.peers.datasets import Dataset
from bench.peers.mix import LOAD, Workload
from bench.peers.registry import package_of


@dataclass(frozen=True)
class Schedule:
    """How a comparison runs."""

    rounds: int
    idle_s: float  # background work counts as finished after a pause of this length
    parent: Path | None  # of the temporary directory


class Process:
    """Starts and controls a worker.py process."""

    def __init__(self, variant: str, directory: Path, dataset: Dataset) -> None:
        directory.mkdir()
        self.variant, self.directory = variant, directory
        arguments = variant, str(directory), json.dumps(asdict(dataset))
        self._process = subprocess.Popen(
            [python_for(package_of(variant)), "-m", "bench.peers.worker", *arguments],
            cwd=ROOT,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )

    def send(self, do: str, **arguments: Any) -> None:
        print(json.dumps({"do": do, **arguments}), file=self._process.stdin, flush=True)

    def replies_within(self, seconds: float) -> bool:
        readable, _, _ = select.select([self._process.stdout], [], [], seconds)
        return bool(readable)

    def receive(self) -> Any:
        if not (answer := self._process.stdout.readline()):
            raise RuntimeError(f"{self.variant} exited with status {self._process.wait()}")
        return json.loads(answer)

    def close(self) -> None:
        self._process.communicate()


def request_all(processes: dict[str, Process], do: str, **arguments: Any) -> dict[str, Any]:
    """Make a request that is not timed, in all processes at once."""
    for process in processes.values():
        process.send(do, **arguments)
    return {store: process.receive() for store, process in processes.items()}


def warm_up(processes: dict[str, Process], workload: Workload, calls: int) -> None:
    request_all(processes, "warm_up", workload=asdict(workload), calls=calls)


def measure(
    processes: dict[str, Process], workload: Workload, calls: int, schedule: Schedule
) -> dict[str, Costs]:
    """Return the costs of all rounds, each of which makes *calls* calls."""
    peaks = dict.fromkeys(processes, 0)
    for process in processes.values():
        write_back(process.directory)
    request_all(processes, "begin", idle_s=schedule.idle_s)
    for _ in range(schedule.rounds):
        request_all(processes, "prepare", workload=asdict(workload), calls=calls)
        for store, process in processes.items():
            process.send("run")
            peak = peak_disk_bytes(process.directory, process.replies_within)
            peaks[store] = max(peaks[store], peak)
            process.receive()
    return {
        store: Costs(**costs | {"peak_disk_bytes": peaks[store]})
        for store, costs in request_all(processes, "end").items()
    }


def compare(
    variants: dict[str, str], dataset: Dataset, workloads: Sequence[Workload], schedule: Schedule
) -> Comparison:
    """Run the workloads on new stores. Loading them is measured if the first workload is LOAD.

    *variants* has the registry's key for the name of each store in the result.
    """
    comparison = {}
    with temporary_directory(schedule.parent) as folder, ExitStack() as stack:
        processes = {
            store: stack.enter_context(closing(Process(key, folder / str(number), dataset)))
            for number, (store, key) in enumerate(variants.items())
        }
        if LOAD not in workloads:
            warm_up(processes, LOAD, math.ceil(dataset.count / LOAD.batch))
        for workload in workloads:
            progress(f"{dataset.count:,} documents: {workload.title}")
            calls = math.ceil(workload.passes * dataset.count / workload.batch / schedule.rounds)
            if workload != LOAD:
                warm_up(processes, workload, calls)
            comparison[workload.title] = measure(processes, workload, calls, schedule)
    return comparison
