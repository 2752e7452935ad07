"""Measure the calls of a scheduler on three nodes with mutual TLS, each relative to a baseline.

python -m bench.workloads.cluster.scheduler [--only PART ...] [--baseline COMMIT]
"""

import argparse
import time
from collections.abc import Callable, Collection, Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from bench.against import library_of
from bench.harness.command import add_rounds, add_seconds, parser_for, progress, temporary_directory
from bench.harness.rounds import Rounds, in_rounds, verify
from bench.harness.tables import counted, latency_cell, quotient, table, throughput_cell
from bench.workloads.cluster.nodes import (
    CALLS,
    P50,
    Etcd,
    Nodes,
    Process,
    cpu_ns,
    has_etcd,
    issue_certificates,
)
from bench.workloads.cluster.scheduler_load import BATCH, BODY, PLAIN, QUEUE, TASKS, THREADS

PARTS = ("jobs", "queue", "reads", "write")
RELEASES = {"0.4.0": "3fe6edc2"}
WORKERS = 3 * THREADS


@dataclass
class Row:
    """One figure per round: nanoseconds, or jobs per second."""

    title: str
    baseline: str
    ours: list[float]
    theirs: list[float]


@dataclass
class Results:
    rounds: int
    rates: list[Row]
    costs: list[Row]


def ask(processes: Collection[Process], *words: object) -> list[str]:
    for process in processes:
        process.send(*words)
    return [word for process in processes for word in process.receive()[1:]]


class Backlog:
    """A queue that is refilled before each block. *style* is a key of CONSUMERS."""

    def __init__(self, nodes: Nodes, style: str, in_client: bool) -> None:
        self._name, self._style = f"jobs_{in_client:d}", style
        leader = nodes.leader()
        self._producer = [nodes.processes[leader]]
        self._consumers = [nodes.client(leader)] if in_client else [*nodes.processes.values()]
        self._size, self._left = 2000, 0

    def jobs_per_second(self, seconds: float) -> float:
        """Consume jobs. If they run out, repeat that with more."""
        concurrency = WORKERS // len(self._consumers)
        while True:
            ask(self._producer, "enqueue", self._name, self._size - self._left)
            start = time.perf_counter()
            ids = ask(self._consumers, self._style, self._name, concurrency, seconds)
            rate = len(ids) / (time.perf_counter() - start)
            (self._left,) = map(int, ask(self._producer, "enqueue", self._name, 0))
            verify("distinct jobs", len(set(ids)), len(ids))
            verify("remaining jobs", self._left, self._size - len(ids))
            if self._left:
                return rate
            self._size *= 4


def job_rates(nodes: Nodes, old: Nodes, label: str, rounds: int, seconds: float) -> Iterator[Row]:
    progress("scheduler: jobs per second")
    for in_client, where in ((False, "on three nodes"), (True, "in one client")):
        blocks = {
            style: partial(Backlog(cluster, style, in_client).jobs_per_second, 2 * seconds)
            for style, cluster in (("handlers", nodes), ("workers", old))
        }
        title = f"`queue.work`, {WORKERS} handlers {where}"
        yield Row(title, f"{WORKERS} workers on {label}", *in_rounds(blocks, rounds).values())


def step_costs(
    callers: list[Process], charged: list[Process], steps: str, count: float, rounds: int
) -> Rounds:
    """Return the CPU time of the *charged* processes per call of each step."""

    def cost(step: str) -> float:
        start = cpu_ns(charged)
        calls = sum(map(int, ask(callers, "step", step, max(1, round(count)))))
        return (cpu_ns(charged) - start) / calls

    return in_rounds({step: partial(cost, step) for step in steps.split()}, rounds)


def queue_costs(nodes: Nodes, rounds: int, seconds: float) -> Iterator[Row]:
    progress("scheduler: queue calls")
    servers, client = [*nodes.processes.values()], nodes.client(nodes.leader())
    costs = step_costs(servers, servers, "write put claim done", 500 * seconds, rounds)
    for step in ("put", "claim", "done"):
        title = f"Queue `{step}`, {WORKERS} threads on three nodes"
        yield Row(title, "`strong` `put`", costs[step], costs["write"])
    costs = step_costs([client], [client, *servers], "put_many claim_many", 1000 * seconds, rounds)
    title = f"`claim_many({BATCH})` of a client, per job"
    yield Row(title, "The queue's `put_many`", costs["claim_many"], costs["put_many"])


def read_costs(nodes: Nodes, rounds: int, seconds: float) -> Iterator[Row]:
    progress("scheduler: reads")
    servers, leader = [*nodes.processes.values()], nodes.processes[nodes.leader()]
    costs = step_costs([leader], [leader], "get await_get find_one", 100_000 * seconds, rounds)
    title = f"`await get` on the leader, {TASKS} tasks"
    yield Row(title, "`get`", costs["await_get"], costs["get"])
    yield Row("Indexed `find_one` on the leader", "`get`", costs["find_one"], costs["get"])
    follower = next(each for each in servers if each is not leader)
    costs = step_costs([follower], servers, "await_get await_put", 10_000 * seconds, rounds)
    yield Row(f"`await get` on a follower, {TASKS} tasks", "`await put`", *costs.values())


def single_writes(nodes: Nodes, etcd: Etcd, rounds: int, seconds: float) -> Iterator[Row]:
    progress("scheduler: single writes")
    stores = {
        "strong.put": (nodes.client(nodes.leader()), [*nodes.processes.values()]),
        "put": (etcd.client, etcd.members),
    }
    latencies: Rounds = {operation: [] for operation in stores}

    def cost(operation: str) -> float:
        client, servers = stores[operation]
        start, reply = cpu_ns(servers), client.run(operation, 1, seconds)
        latencies[operation].append(reply[P50])
        return (cpu_ns(servers) - start) / reply[CALLS]

    costs = in_rounds({operation: partial(cost, operation) for operation in stores}, rounds)
    yield Row("A single write, the three servers", "etcd", *costs.values())
    yield Row("A single write, p50 latency", "etcd", *(each[1:] for each in latencies.values()))


def measure(
    rounds: int, seconds: float, baseline: str, parent: Path | None, parts: Collection[str] = PARTS
) -> Results:
    results = Results(rounds, [], [])
    with temporary_directory(parent) as folder, ExitStack() as stack:
        certificates = issue_certificates(folder)
        nodes = Nodes(folder / "tree", stack, certificates)
        with nodes.connect(nodes.leader()) as db:
            db.create_collection(PLAIN, consistency="strong").create_index("task")
            db[PLAIN].put("k0", BODY)
            db.queue(QUEUE)
        if "write" in parts and has_etcd():
            with ExitStack() as others:
                etcd = Etcd(folder, others, certificates)
                results.costs += single_writes(nodes, etcd, rounds, seconds)
        if "reads" in parts:
            results.costs += read_costs(nodes, rounds, seconds)
        if "queue" in parts:
            results.costs += queue_costs(nodes, rounds, seconds)
        if "jobs" in parts:
            library = library_of(RELEASES.get(baseline, baseline))
            old = Nodes(folder / "baseline", stack, certificates, library)
            results.rates += job_rates(nodes, old, baseline, rounds, seconds)
    return results


def scheduler_tables(results: Results) -> str:
    def cells(row: Row, cell: Callable[[list[float]], str]) -> list[str]:
        figures = cell(row.ours), cell(row.theirs)
        return [row.title, row.baseline, *figures, quotient(*figures)]

    head = ["Compared with", "Measured", "Baseline", "Ratio"]
    rates = [
        [*cells(row, throughput_cell), f"{min(row.ours):,.0f} to {max(row.ours):,.0f}"]
        for row in results.rates
    ]
    costs = [cells(row, latency_cell) for row in results.costs]
    rounds = counted(results.rounds, "round")
    parts = [
        f"**A scheduler on three nodes with mutual TLS** (`persistent`, medians of {rounds})",
        rates and table(["Jobs per second", *head, "Range of the rounds"], rates, labels=2),
        costs and table(["CPU time in µs", *head], costs, labels=2),
    ]
    return "\n\n".join(filter(None, parts))


def add_baseline(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--baseline",
        default="0.4.0",
        help="the version whose workers `queue.work` is compared with: a commit, or a directory "
        "with a built package `velocity` (default: release %(default)s)",
    )


def main(arguments: list[str] | None = None) -> None:
    parser = parser_for(__spec__, __doc__, None)
    add_rounds(parser, 5)
    add_seconds(parser, 1.0, "a block, approximately")
    add_baseline(parser)
    parser.add_argument("--only", nargs="+", choices=PARTS, default=PARTS, help="the parts to run")
    options = parser.parse_args(arguments)
    results = measure(options.rounds, options.seconds, options.baseline, options.dir, options.only)
    print(scheduler_tables(results))


if __name__ == "__main__":
    main()
