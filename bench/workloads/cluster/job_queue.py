"""The throughput of `db.queue` on a cluster, with workers in the process of each node."""

import time
from functools import partial

from bench.harness.command import progress
from bench.harness.rounds import in_rounds, verify
from bench.workloads.cluster.calls import EMBEDDED, ETCD, Rounds
from bench.workloads.cluster.claims import THREADS
from bench.workloads.cluster.cluster_load import QUEUE
from bench.workloads.cluster.nodes import RATE, Nodes, Process
from bench.workloads.cluster.scheduler import Backlog

STEPS = {"put": "puts", "claim": "claims", "done": "completions"}
JOBS_PER_SECOND = 400  # per node; converts the duration of a block to a number of jobs


def run_round(nodes: Nodes, count: int) -> dict[str, float]:
    """Take *count* jobs per node through each step. Return the jobs per second of each step."""
    rates, ids, processes = {}, {}, nodes.processes.values()
    for step in STEPS:
        start = time.perf_counter()
        for process in processes:
            process.send("queue", step, THREADS, count)
        ids[step] = sorted(id for process in processes for id in process.receive()[1:])
        rates[step] = len(ids[step]) / (time.perf_counter() - start)
        verify(f"cluster queue: {step}", ids[step], ids["put"])
    return rates


def measure(nodes: Nodes, etcd: Process | None, rounds: int, seconds: float) -> Rounds:
    progress("cluster: job queue")
    with nodes.connect() as db:
        db.queue(QUEUE)
    rates: Rounds = {step: {} for step in STEPS}
    for _ in range(rounds + 1):  # the first is a warm-up
        for step, rate in run_round(nodes, max(1, round(JOBS_PER_SECOND * seconds))).items():
            rates[step].setdefault(EMBEDDED, []).append(rate)
        if etcd:
            rate = etcd.measure(RATE, "claim", 3 * THREADS, seconds)
            rates["claim"].setdefault(ETCD, []).append(rate)
    work = partial(Backlog(nodes, "handlers", in_client=False).jobs_per_second, 2 * seconds)
    steps = {
        f"`db.queue` {noun}/s": {label: each[1:] for label, each in rates[step].items()}
        for step, noun in STEPS.items()
    }
    return steps | {"`queue.work` jobs/s": in_rounds({EMBEDDED: work}, rounds)}
