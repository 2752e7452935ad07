"""Measure contended claims on a cluster of three nodes, optionally against another version.

    python -m bench.workloads.cluster.claims [--against COMMIT_OR_DIRECTORY] [--plain]

Threads in all three nodes take the first waiting job of one indexed queue with
`find_one_and_update`. The jobs have distinct priorities, or all the same.
"""

import time
from contextlib import ExitStack
from typing import Any

from bench.against import library_of
from bench.harness.command import (
    add_rounds,
    add_seconds,
    parser_for,
    progress,
    temporary_directory,
)
from bench.harness.data import SCATTER
from bench.harness.tables import VELOCITY, counted, table, throughput_cell
from bench.harness.timing import WrongAnswerError
from bench.workloads.cluster.calls import ETCD, Rounds
from bench.workloads.cluster.cluster_load import COUNT, ORDER, WAITING
from bench.workloads.cluster.nodes import RATE, Nodes, Process, issue_certificates

THREADS = 16  # per node
KEYS = ("distinct", "tied")


class Queue:
    """A collection of *count* waiting jobs. *keys* is one of KEYS."""

    def __init__(self, nodes: Nodes, keys: str, count: int) -> None:
        self._nodes, self._name = nodes, f"jobs_{keys}"
        self._priorities = {
            f"job{n}": n * SCATTER % 2**32 if keys == "distinct" else 0 for n in range(count)
        }
        with nodes.connect() as db:
            jobs = db.create_collection(self._name, consistency="strong")
            jobs.create_index(ORDER, where=WAITING, name="waiting")

    def claims_per_second(self, threads: int, seconds: float) -> float:
        """Fill the queue, claim jobs on all nodes, and verify the result."""
        waiting = [(id, {**WAITING, "priority": each}) for id, each in self._priorities.items()]
        with self._nodes.connect(self._nodes.leader()) as db:
            jobs, processes = db[self._name], self._nodes.processes
            for first in range(0, len(waiting), 1000):
                jobs.put_many(waiting[first : first + 1000])
            start = time.perf_counter()
            for name, process in processes.items():
                process.send("claim", self._name, name, threads, seconds)
            claims = [(id, name) for name, each in processes.items() for id in each.receive()[1:]]
            rate = len(claims) / (time.perf_counter() - start)
            error = self._error_in(jobs, claims)
        if error:
            raise WrongAnswerError(f"claims: {error}")
        return rate

    def _error_in(self, jobs: Any, claims: list[tuple[str, str]]) -> str | None:
        running = [(each.id, each["executor"]) for each in jobs.find({"state": "running"})]
        if sorted(running) != sorted(claims):
            return "a job was claimed twice, or a claim was not stored"
        claimed = sorted(self._priorities[id] for id, _ in claims)
        if claimed != sorted(self._priorities.values())[: len(claims)]:
            return "a job was claimed out of order"
        return None


def measure(
    clusters: dict[str, Nodes],
    etcd: Process | None,
    rounds: int,
    seconds: float,
    count: int = COUNT,
    threads: int = THREADS,
) -> Rounds:
    """Return the claims per second, by workload and cluster."""
    results: Rounds = {}
    for keys in KEYS:
        progress(f"cluster: claims with {keys} sort keys")
        queues = {label: Queue(nodes, keys, count) for label, nodes in clusters.items()}
        rates = []
        for _ in range(rounds + 1):
            rate = {
                label: each.claims_per_second(threads, seconds) for label, each in queues.items()
            }
            if etcd:
                rate[ETCD] = etcd.measure(RATE, "claim", 3 * threads, seconds)
            rates.append(rate)
        title = f"`find_one_and_update` claims/s, {keys} sort keys"
        results[title] = {label: [each[label] for each in rates[1:]] for label in rates[0]}
    return results


def claims_table(results: Rounds) -> str:
    rows, (first, *others) = [], next(iter(results.values()))
    for title, rates in results.items():
        cells = (throughput_cell(rates[it], rates[first]) if it in rates else "" for it in others)
        rows.append([title, throughput_cell(rates[first]), *cells])
    return table(["Workload", first, *others], rows)


def main(arguments: list[str] | None = None) -> None:
    parser = parser_for(__spec__, __doc__, COUNT)
    add_rounds(parser, 5)
    add_seconds(parser, 1.0, "one cluster's block in a round")
    add = parser.add_argument
    add("--threads", type=int, default=THREADS, help="claimers per node (default: %(default)s)")
    add("--against", help="a commit, or a directory with a built package `velocity`, to compare")
    add("--plain", action="store_true", help="use plain TCP instead of TLS")
    options = parser.parse_args(arguments)
    with temporary_directory(options.dir) as folder, ExitStack() as stack:
        certificates = "" if options.plain else issue_certificates(folder)
        clusters = {VELOCITY: Nodes(folder / "tree", stack, certificates)}
        if against := options.against:
            clusters[against] = Nodes(folder / "other", stack, certificates, library_of(against))
        results = measure(
            clusters, None, options.rounds, options.seconds, options.count, options.threads
        )
    transport = "plain TCP" if options.plain else "mutual TLS"
    rounds = counted(options.rounds, "round")
    print(f"**Contended claims** ({options.count:,} jobs, {transport}, {rounds})\n")
    print(claims_table(results))


if __name__ == "__main__":
    main()
