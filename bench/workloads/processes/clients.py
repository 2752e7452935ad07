"""Client processes that make the same number of concurrent calls to each server."""

import multiprocessing
import time
from array import array
from contextlib import ExitStack
from itertools import pairwise
from multiprocessing.connection import Connection
from typing import NamedTuple

from bench.harness.background import Background
from bench.harness.costs import TAIL, Costs, peak_disk_bytes, written_bytes
from bench.harness.processes import tree_cpu_ns
from bench.harness.timing import collector_off, percentile
from bench.workloads.processes.servers import STEP, Endpoint

CLIENTS = 8
START_S = 0.02  # lets all clients start at the same time


class Task(NamedTuple):
    endpoint: Endpoint
    operation: str
    calls: int
    start: float  # on the monotonic clock


class Report(NamedTuple):
    cpu_ns: int
    times: array  # monotonic nanoseconds before the first call, and after each


def run_client(endpoints: list[Endpoint], pipe: Connection) -> None:
    """Reply to each task from the pipe with a report."""
    clock = time.monotonic_ns
    with ExitStack() as stack, collector_off():
        calls = {endpoint: endpoint.connect(stack) for endpoint in endpoints}
        pipe.send("ready")
        while task := pipe.recv():
            call = calls[task.endpoint][task.operation]
            time.sleep(max(0, task.start - time.monotonic()))
            cpu_start = time.process_time_ns()
            times = array("q", [clock()])
            for number in range(0, task.calls * STEP, STEP):
                call(number)
                times.append(clock())
            pipe.send(Report(time.process_time_ns() - cpu_start, times))


class Clients:
    """Starts the processes. *stack* stops them, and *idle_s* is as for `Background`."""

    def __init__(self, endpoints: list[Endpoint], stack: ExitStack, idle_s: float) -> None:
        context = multiprocessing.get_context("spawn")
        self._endpoints, self._idle_s = endpoints, idle_s
        self._pipes = []
        for _ in range(CLIENTS):
            pipe, child_end = context.Pipe()
            process = context.Process(target=run_client, args=(endpoints, child_end))
            process.start()
            child_end.close()
            stack.callback(process.join)
            stack.callback(pipe.send, None)
            self._pipes.append(pipe)
        for pipe in self._pipes:
            pipe.recv()

    def measure(self, operation: str, calls: int, rounds: int) -> dict[Endpoint, Costs]:
        """Return the costs of interleaved rounds, in which each client makes *calls* calls."""
        costs = {endpoint: Costs() for endpoint in self._endpoints}
        latencies: dict[Endpoint, list[int]] = {endpoint: [] for endpoint in self._endpoints}
        for endpoint in self._endpoints * rounds:
            for report in self._run_round(endpoint, operation, calls, costs[endpoint]):
                latencies[endpoint] += (end - start for start, end in pairwise(report.times))
        for endpoint, each in costs.items():
            each.tail_ns = percentile(latencies[endpoint], TAIL)
        return costs

    def _run_round(
        self, endpoint: Endpoint, operation: str, calls: int, costs: Costs
    ) -> list[Report]:
        """Add the costs of one round to *costs*."""
        server = Background(
            self._idle_s, lambda: tree_cpu_ns([endpoint.pid]) + time.thread_time_ns()
        )
        written_before = written_bytes(endpoint.pid)
        task = Task(endpoint, operation, calls, time.monotonic() + START_S)
        for pipe in self._pipes:
            pipe.send(task)
        peak = peak_disk_bytes(endpoint.directory, self._end_within)
        reports = [pipe.recv() for pipe in self._pipes]
        start = min(report.times[0] for report in reports)
        costs.operations += CLIENTS * calls
        costs.wall_ns += max(report.times[-1] for report in reports) - start
        costs.caller_ns += sum(report.cpu_ns for report in reports)
        costs.background_ns += server.total_ns()
        costs.written_bytes += written_bytes(endpoint.pid) - written_before
        costs.peak_disk_bytes = max(costs.peak_disk_bytes, peak)
        return reports

    def _end_within(self, seconds: float) -> bool:
        return all(pipe.poll(seconds) for pipe in self._pipes)
