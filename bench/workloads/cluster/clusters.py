"""Compare a cluster of three nodes with etcd, and measure replication and failover.

    python -m bench.workloads.cluster.clusters [--count N] [--rounds N] [--seconds S]

Both clusters sync a write before they acknowledge it, so the data directory must be on a real disk.
Both use mutual TLS between nodes and for a client, which runs in a separate process. VelocityDB is
also called from a node's own process. Calls go to the leader unless a row names a follower. etcd is
built and included if Go is installed.
"""

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from statistics import mean, median
from typing import Any

from bench.harness.command import add_rounds, add_seconds, parser_for, progress, temporary_directory
from bench.harness.data import document_id
from bench.harness.tables import VELOCITY, counted, table
from bench.harness.timing import percentile
from bench.workloads.cluster import calls, claims, job_queue
from bench.workloads.cluster.calls import Rounds
from bench.workloads.cluster.cluster_load import COUNT, IDS
from bench.workloads.cluster.nodes import (
    RATE,
    Etcd,
    Nodes,
    Process,
    has_etcd,
    issue_certificates,
    start_generator,
    wait_for,
)

BLOCK_S = 0.02
COUNT_MAX = 200_000  # documents that a joining node copies

Row = list[str]  # a scenario and its result


@dataclass
class Results:
    rounds: int
    calls: Rounds
    claims: Rounds
    cpu: Rounds
    scenarios: list[Row]
    details: list[Row]


@contextmanager
def in_background(step: Callable[[], object]) -> Iterator[None]:
    """Repeat *step* in a thread, at least once, until the block ends."""
    stopped = threading.Event()

    def loop() -> None:
        step()
        while not stopped.is_set():
            step()

    thread = threading.Thread(target=loop)
    thread.start()
    try:
        yield
    finally:
        stopped.set()
        thread.join()


def replication_delay(nodes: Nodes, writer: str) -> float:
    """Wait until all nodes have the writer's eventual collection, and return the seconds."""

    def state(db: Any) -> tuple[int, list[Any]]:
        return len(db["eventual"]), [each and each.version for each in db["eventual"].get_many(IDS)]

    def replicated() -> bool:
        return len(db["eventual"]) == expected[0] and state(db) == expected  # the count is cheap

    start = time.monotonic()
    with nodes.connect(writer) as db:
        expected = state(db)
    for name in nodes.processes:
        with nodes.connect(name) as db:
            wait_for(replicated, f"replication to {name}")
    return time.monotonic() - start


def local_calls(nodes: Nodes, alone: Process, rounds: int, seconds: float) -> Iterator[Row]:
    """Compare a local collection on the leader with a database without a cluster."""
    progress("cluster: local collections")
    node = nodes.processes[nodes.leader()]
    for each in (alone, node):
        each.fill("local", "local", COUNT)
    for title, operation in (("writes", "local.put"), ("reads", "local.get")):
        blocks = [
            [each.measure(RATE, operation, 1, BLOCK_S) for each in (alone, node)]
            for _ in range(max(1, int(rounds * seconds / BLOCK_S)))
        ]
        without, within = map(mean, zip(*blocks))
        yield [f"`local` {title}, throughput relative to no cluster", f"{within / without:.0%}"]


def eventual_bursts(nodes: Nodes, rounds: int, seconds: float) -> Row:
    """Compare short bursts of eventual and local writes. Replication finishes between bursts."""
    progress("cluster: eventual collections")
    leader = nodes.leader()

    def burst(operation: str) -> float:
        time.sleep(seconds / 2)  # lets the compaction of earlier writes finish
        return nodes.processes[leader].measure(RATE, operation, 1, min(seconds, 0.2))

    local, eventual = [], []
    for _ in range(2 * rounds):
        local.append(burst("local.put"))
        eventual.append(burst("eventual.put"))
        replication_delay(nodes, leader)
    title = "`eventual` writes in a burst, throughput relative to `local`"
    return [title, f"{median(eventual) / median(local):.0%}"]


def eventual_throughput(nodes: Nodes, rounds: int, seconds: float) -> Iterator[Row]:
    """Measure writes per second, counting the time until all nodes have them."""
    leader = nodes.leader()
    for operation, title in ("put", f"overwrites of {COUNT:,} documents"), ("insert", "inserts"):
        rates = []
        for _ in range(rounds):
            rate = nodes.processes[leader].measure(RATE, f"eventual.{operation}", 1, seconds)
            rates.append(rate * seconds / (seconds + replication_delay(nodes, leader)))
        yield [f"`eventual` {title}, until replicated", f"{median(rates):,.0f} ops/s"]
    with nodes.connect() as db:
        db.drop_collection("eventual")


def busy_leader(nodes: Nodes, seconds: float) -> Row:
    progress("cluster: a busy leader")
    leader, leaders = nodes.leader(), set()
    nodes.processes[leader].send("busy")
    with nodes.connect() as db:
        end = time.monotonic() + 10 * seconds
        while time.monotonic() < end:
            db["strong"].put("x", {})
            leaders.add(db.cluster.leader())
    nodes.processes[leader].send("idle")
    outcome = "stays leader" if leaders == {leader} else "loses leadership"
    return ["The leader's process runs a Python loop", outcome]


def join(nodes: Nodes, name: str) -> float:
    """Return the seconds that a new node takes to join, and remove it again."""
    with nodes.connect() as db, in_background(lambda: db["strong"].put("x", {})):
        start = time.monotonic()
        nodes.start(name)
        seconds = time.monotonic() - start
    with nodes.connect("n1") as db:
        db.cluster.remove_node(name)
    nodes.processes.pop(name).kill()
    return seconds


def joining(nodes: Nodes, count: int, rounds: int) -> Row:
    progress(f"cluster: a node joins with {count} documents")
    nodes.processes[nodes.leader()].fill("filled", "strong", count)
    seconds = median(join(nodes, f"n{4 + number}") for number in range(rounds))
    return [f"A new node joins and copies {count:,} documents, under writes", f"{seconds:.1f} s"]


def kill_leader(nodes: Nodes, reads: list[int]) -> float:
    """Return the seconds until the next write succeeds. Add concurrent reads' ns to *reads*."""
    leader = nodes.leader()
    first, second = (name for name in nodes.processes if name != leader)

    def read() -> None:
        start = time.perf_counter_ns()
        reader["quorum"].get(document_id(1))
        reads.append(time.perf_counter_ns() - start)

    with nodes.connect(first) as reader, nodes.connect(second) as writer:
        writer["strong"].put("x", {})
        with in_background(read):
            nodes.processes.pop(leader).kill()
            start = time.monotonic()
            writer["strong"].put("x", {})
            seconds = time.monotonic() - start
    nodes.start(leader)
    return seconds


def failover(nodes: Nodes, kills: int) -> Iterator[Row]:
    progress(f"cluster: killing the leader {kills} times")
    reads: list[int] = []
    waits = [kill_leader(nodes, reads) for _ in range(kills)]
    yield [
        "Failover: `kill -9` of the leader to the next write",
        f"p50 {median(waits):.2f} s, max {max(waits):.2f} s",
    ]
    yield ["`quorum` reads during failover", f"p99 {percentile(reads, 0.99) / 1e6:.1f} ms"]


def filled_nodes(folder: Path, stack: ExitStack, certificates: str = "") -> Nodes:
    nodes = Nodes(folder, stack, certificates)
    leader = nodes.processes[nodes.leader()]
    for level in ("strong", "quorum"):
        leader.fill(level, level, COUNT)
    return nodes


def measure(rounds: int, seconds: float, count: int, parent: Path | None) -> Results:
    with temporary_directory(parent) as folder, ExitStack() as stack:
        certificates = issue_certificates(folder, nodes=3 + rounds)
        nodes = filled_nodes(folder / "tls", stack, certificates)
        with ExitStack() as others:
            etcd = Etcd(folder, others, certificates).client if has_etcd() else None
            compared = calls.compare_with_etcd(nodes, etcd, rounds, seconds)
            claimed = claims.measure({calls.EMBEDDED: nodes}, etcd, rounds, seconds)
            claimed |= job_queue.measure(nodes, etcd, rounds, seconds)
        with ExitStack() as others:
            both = {calls.TLS: nodes, calls.PLAIN: filled_nodes(folder / "plain", others)}
            cpu = calls.cpu_per_write(both, rounds, seconds)
        alone = start_generator(stack, "alone", str(folder / "alone"))
        details = [*local_calls(nodes, alone, rounds, seconds)]
        details.append(eventual_bursts(nodes, rounds, seconds))
        scenarios = [*eventual_throughput(nodes, rounds, 2 * seconds)]
        details.append(busy_leader(nodes, seconds))
        scenarios += [joining(nodes, count, rounds), *failover(nodes, rounds)]
    return Results(rounds, compared, claimed, cpu, scenarios, details)


def cluster_tables(results: Results) -> str:
    rounds = counted(results.rounds, "round")
    return "\n\n".join(
        [
            f"**Reads and writes** (`persistent`, `strong`, {COUNT:,} documents, {rounds}; "
            "speedups are those of the client)",
            calls.calls_table(results.calls),
            f"**Replicated queue** ({claims.THREADS} threads on each node, {rounds})",
            claims.claims_table(results.claims),
            f"**Replication and failover** ({rounds})",
            table(["Scenario", VELOCITY], results.scenarios),
        ]
    )


def details_tables(results: Results) -> str:
    further = table(["Further scenario", VELOCITY], results.details)
    return f"{calls.cpu_table(results.cpu)}\n\n{further}"


def main(arguments: list[str] | None = None) -> None:
    parser = parser_for(__spec__, __doc__, COUNT_MAX)
    add_rounds(parser, 5)
    add_seconds(parser, 1.0, "one caller's block in a round")
    options = parser.parse_args(arguments)
    results = measure(options.rounds, options.seconds, options.count, options.dir)
    print(cluster_tables(results), details_tables(results), sep="\n\n")


if __name__ == "__main__":
    main()
