"""The cost of a claim while many jobs of a higher priority are delayed, leased or blocked."""

from contextlib import ExitStack
from pathlib import Path

import velocity
from bench.harness import timing
from bench.harness.data import Uniform
from bench.harness.rounds import Rounds, verify
from bench.harness.tables import counted, latency_cell, quotient, table

NONE, DELAYED, LEASED = "None", "Delayed", "Leased"
FEW = 10
FEW_KEYS, MANY_KEYS = f"Blocked, of {FEW} keys", "Blocked, each of its own key"
DAY_S = 86_400
CHUNK = 100  # ready jobs


def claims(name: str, queue: velocity.Queue) -> timing.Case:
    """Only the claims are timed. Their jobs are put before, and finished afterwards."""
    jobs: list[velocity.Job] = []
    backlog = len(queue.jobs)

    def finish() -> bool:
        finished = [job.done() for job in jobs]
        jobs.clear()
        return all(finished)

    def prepare(numbers: list[int]) -> list[int]:
        verify(f"{name}: all jobs finished", finish(), True)
        queue.put_many(numbers)
        return numbers

    def run(numbers: list[int]) -> int:
        jobs.extend([queue.claim() for _ in numbers])
        return sum(job.body for job in jobs)

    def check(numbers: list[int]) -> bool:
        return finish() and len(queue.jobs) == backlog

    return timing.Case(name, Uniform(1_000), prepare, run, sum, check, CHUNK)


def hold_all(queue: velocity.Queue) -> None:
    while queue.claim_many(1_000, renew=False):
        pass


def block(queue: velocity.Queue, count: int, keys: int) -> None:
    """Leave one held job for each key, and *count* jobs that wait for those."""
    for key in range(keys):
        queue.put_many((1 + len(range(key, count, keys))) * [-1], priority=9, key=f"key{key}")
    hold_all(queue)
    counts = queue.counts()
    verify("held and blocked jobs", (counts["held"], counts["delayed"]), (keys, count))


def measure(folder: Path, count: int, rounds: int, block_s: float) -> Rounds:
    with ExitStack() as stack:
        queues = {}
        for name in NONE, DELAYED, LEASED, FEW_KEYS, MANY_KEYS:
            db = stack.enter_context(velocity.open(folder / name, storage_mode="persistent"))
            queues[name] = db.queue("jobs", lease=DAY_S)
        queues[DELAYED].put_many(count * [-1], priority=9, delay=DAY_S)
        queues[LEASED].put_many(count * [-1], priority=9)
        hold_all(queues[LEASED])
        block(queues[FEW_KEYS], count, FEW)
        block(queues[MANY_KEYS], count, count)
        samples = timing.measure([claims(*each) for each in queues.items()], rounds, block_s)
        verify("delayed jobs", queues[DELAYED].counts()["delayed"], count)
        verify("leased jobs", queues[LEASED].counts()["held"], count)
    return {name: each.cpu for name, each in samples.items()}


def backlog_table(results: Rounds, count: int) -> str:
    rows = [
        [
            name if name == NONE else f"{count:,} {name.lower()}",
            latency_cell(times),
            quotient(latency_cell(times), latency_cell(results[NONE])),
        ]
        for name, times in results.items()
    ]
    return (
        "**A claim with a backlog, CPU time in µs** (embedded, `persistent`, "
        f"{counted(len(results[NONE]), 'round')})\n\n"
        + table(["Jobs of a higher priority", "`claim`", "Relative time"], rows)
    )
