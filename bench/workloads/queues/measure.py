"""The section queue: put, claim and done, claims with a backlog, and idle workers."""

from dataclasses import dataclass
from pathlib import Path

from bench.harness.command import progress, temporary_directory
from bench.harness.rounds import Rounds
from bench.workloads.queues import backlog, cycles, idle, overhead

BACKLOG_MAX = 100_000  # jobs. A smaller backlog also reduces the batches and the idle workers.


@dataclass
class Sizes:
    backlog: int
    batch: int
    workers: int
    rounds: int
    block_s: float
    idle_s: float


@dataclass
class Results:
    sizes: Sizes
    cycles: cycles.Results
    overhead: overhead.Results
    backlog: Rounds
    idle: dict[str, float]


def sizes_for(documents: int, rounds: int, block_s: float) -> Sizes:
    jobs = min(documents, BACKLOG_MAX)
    hundred = max(5, 100 * jobs // BACKLOG_MAX)
    return Sizes(jobs, hundred, hundred, rounds, block_s, idle_s=1_000 * block_s)


def measure(sizes: Sizes, parent: Path | None) -> Results:
    with temporary_directory(parent) as folder:
        progress("queue: put, claim and done")
        calls = cycles.measure(folder, sizes.batch, sizes.rounds, 5 * sizes.block_s)
        costs = overhead.measure(folder, sizes.rounds, 5 * sizes.block_s)
        progress(f"queue: claims with a backlog of {sizes.backlog:,} jobs")
        claims = backlog.measure(folder, sizes.backlog, sizes.rounds, sizes.block_s)
        progress(f"queue: {sizes.workers} idle workers")
        shares = idle.measure(folder, sizes.workers, sizes.idle_s)
        return Results(sizes, calls, costs, claims, shares)


def queue_table(results: Results) -> str:
    return cycles.cycles_table(results.cycles, results.sizes.batch, results.sizes.rounds)


def details_tables(results: Results) -> str:
    sizes = results.sizes
    return "\n\n".join(
        [
            overhead.overhead_table(results.overhead, sizes.rounds),
            backlog.backlog_table(results.backlog, sizes.backlog),
            idle.idle_table(results.idle, sizes.workers, sizes.idle_s),
        ]
    )
