"""Reads and writes of a strong collection compared with etcd, and the cost of TLS."""

from collections import defaultdict
from typing import Any, NamedTuple

from bench.harness.command import progress
from bench.harness.tables import latency_cell, quotient, table, throughput_cell
from bench.harness.timing import WrongAnswerError
from bench.workloads.cluster.cluster_load import IDS
from bench.workloads.cluster.nodes import CALLS, P50, RATE, Nodes, Process, cpu_ns

CONCURRENCY = 256
EMBEDDED, CLIENT, ETCD = "VelocityDB, embedded", "VelocityDB, client", "etcd, client"
TLS, PLAIN = "TLS", "Plain TCP"

Rounds = dict[str, dict[str, list[float]]]  # one figure per round, by row and column


class Workload(NamedTuple):
    operation: str
    concurrency: int = CONCURRENCY
    figure: int = RATE
    on_follower: bool = False


STYLES = {f"{CONCURRENCY} threads": "", f"{CONCURRENCY} asyncio tasks": ".tasks"}
WRITES = {style: Workload(f"strong.put{suffix}") for style, suffix in STYLES.items()}
WORKLOADS = {
    **{f"Writes/s, {style}": workload for style, workload in WRITES.items()},
    "Write p50 in µs, one thread": Workload("strong.put", 1, P50),
    "Reads/s, one thread": Workload("strong.get", 1),
    **{
        f"Reads/s{where}, {style}": Workload(f"strong.get{suffix}", on_follower=bool(where))
        for where in ("", " on a follower")
        for style, suffix in STYLES.items()
    },
}


def version_sum(db: Any) -> int:
    return sum(each.version for each in db["strong"].get_many(IDS))


def run_block(
    nodes: Nodes, caller: str, workload: Workload, seconds: float
) -> tuple[list[float], int]:
    """Return the generator's reply, and the CPU nanoseconds of the nodes and the caller."""
    leader = nodes.leader()
    name = next(each for each in nodes.processes if (each != leader) == workload.on_follower)
    generator = nodes.processes[name] if caller == EMBEDDED else nodes.client(name)
    processes = {generator, *nodes.processes.values()}
    with nodes.connect(leader) as db:
        versions = version_sum(db)
        start = cpu_ns(processes)
        reply = generator.run(workload.operation, workload.concurrency, seconds)
        cpu = cpu_ns(processes) - start
        stored = version_sum(db) - versions
    acknowledged = reply[CALLS] if ".put" in workload.operation else 0
    if stored != acknowledged:
        raise WrongAnswerError(f"cluster: {acknowledged:.0f} writes returned, {stored} are stored")
    return reply, cpu


def compare_with_etcd(nodes: Nodes, etcd: Process | None, rounds: int, seconds: float) -> Rounds:
    results: Rounds = {title: defaultdict(list) for title in WORKLOADS}
    for number in range(rounds + 1):
        progress(f"cluster: reads and writes, round {number} of {rounds}")
        for title, workload in WORKLOADS.items():
            replies = {
                caller: run_block(nodes, caller, workload, seconds)[0]
                for caller in (EMBEDDED, CLIENT)
            }
            if etcd:
                verb = workload.operation.split(".")[1]
                operation = f"{verb}.follower" if workload.on_follower else verb
                replies[ETCD] = etcd.run(operation, workload.concurrency, seconds)
            if number:  # round 0 is a warm-up
                for caller, reply in replies.items():
                    results[title][caller].append(reply[workload.figure])
    return {title: dict(callers) for title, callers in results.items()}


def cpu_per_write(clusters: dict[str, Nodes], rounds: int, seconds: float) -> Rounds:
    """Return the CPU nanoseconds per write of all processes, by workload and transport."""
    progress("cluster: CPU time with and without TLS")
    results: Rounds = {}
    for style, workload in {**WRITES, "one thread": Workload("strong.put", 1)}.items():
        for caller, label in ((EMBEDDED, "Embedded"), (CLIENT, "Client")):
            row = results[f"{label}, {style}"] = {transport: [] for transport in clusters}
            for number in range(rounds + 1):
                for transport, nodes in clusters.items():
                    reply, cpu = run_block(nodes, caller, workload, seconds)
                    if number:
                        row[transport].append(cpu / reply[CALLS])
    return results


def calls_table(results: Rounds) -> str:
    rows = []
    for title, callers in results.items():
        cell = latency_cell if WORKLOADS[title].figure == P50 else throughput_cell
        cells = (
            cell(it, callers[CLIENT] if name == ETCD else None) for name, it in callers.items()
        )
        rows.append([title, *cells])
    return table(["Workload", *next(iter(results.values()))], rows)


def cpu_table(results: Rounds) -> str:
    rows = []
    for title, row in results.items():
        cells = latency_cell(row[TLS]), latency_cell(row[PLAIN])
        rows.append([title, *cells, quotient(*cells)])
    return table(["CPU time per write in µs, all processes", TLS, PLAIN, "Ratio"], rows)
