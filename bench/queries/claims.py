"""Claims of the next waiting job with find_one_and_update, by one thread and by eight."""

from dataclasses import dataclass
from pathlib import Path
from typing import Any

import velocity
from bench.harness.command import temporary_directory
from bench.harness.data import SCATTER
from bench.harness.stopwatch import TAIL_HEAD, Stopwatch, Tail
from bench.harness.tables import table
from bench.harness.timing import WrongAnswerError, collector_off, run_threads

THREADS = 8
WAITING = {"state": "waiting"}
ORDER = ["-priority", "created"]


def job(number: int) -> dict[str, Any]:
    return {
        "state": "waiting",
        "priority": number * SCATTER % 10,
        "created": 1_700_000_000 + number,
        "executor": None,
        "command": f"convert {number}.png",
    }


def filled(database: velocity.VelocityDB, count: int) -> Any:
    jobs = database.create_collection("jobs")
    jobs.create_index(ORDER, where=WAITING, name="waiting")
    jobs.put_many((f"job{number}", job(number)) for number in range(count))
    return jobs


@dataclass
class Claims:
    """Throughput and latency. The wall-time rate includes the overhead of timing each call."""

    threads: int
    per_cpu_second: float
    per_second: float
    tail: Tail


class Worker:
    """Claims jobs and records their ids."""

    def __init__(self, jobs: Any, name: str) -> None:
        self.jobs = jobs
        self.change = {"$set": {"state": "running", "executor": name}}
        self.claimed: list[str] = []

    def claim(self) -> None:
        self.claimed.append(self.jobs.find_one_and_update(WAITING, self.change, sort=ORDER).id)


def check(jobs: Any, workers: list[Worker], waiting: int) -> None:
    """Verify that no job was claimed twice, that claims were stored, and that priorities held."""
    claimed = [id for worker in workers for id in worker.claimed]
    valid = len(set(claimed)) == len(claimed) and jobs.count(WAITING) == waiting - len(claimed)
    for worker in workers:
        states = [jobs[id]["executor"] for id in worker.claimed[-10:]]
        valid = valid and set(states) <= {worker.change["$set"]["executor"]}
    left = jobs.find_one(WAITING, sort=ORDER)
    least = min(jobs[id]["priority"] for id in claimed)
    if not valid or (left is not None and left["priority"] > least):
        raise WrongAnswerError("claims: a job was claimed twice, out of order, or not updated")


def run(jobs: Any, threads: int, each: int) -> Claims:
    waiting = jobs.count(WAITING)
    workers = [Worker(jobs, f"executor{place}") for place in range(threads)]
    watches = [Stopwatch() for _ in workers]
    calls: list[tuple[()]] = [()] * each

    def loop(place: int) -> None:
        watches[place].time(workers[place].claim, calls)

    with collector_off():
        elapsed = run_threads(loop, threads)
    check(jobs, workers, waiting)
    every = Stopwatch()
    for watch in watches:
        every.wall.extend(watch.wall)
        every.cpu.extend(watch.cpu)
    amount = threads * each
    return Claims(threads, amount * 1e9 / sum(every.cpu), amount / elapsed, every.tail())


def measure(count: int, parent: Path | None) -> list[Claims]:
    """A tenth of the jobs is claimed by one thread, and a tenth by eight."""
    with temporary_directory(parent) as folder, velocity.open(str(folder)) as database:
        jobs = filled(database, count)
        return [run(jobs, threads, count // 10 // threads) for threads in (1, THREADS)]


def claims_table(results: list[Claims], count: int) -> str:
    rows = [[str(r.threads), f"{r.per_second:,.0f}", *r.tail.cells()[:4]] for r in results]
    return (
        f"**Throughput, and latency in µs** (`memory-first`, {count:,} jobs; each row claims a "
        f"tenth of them)\n\n{table(['Threads', 'ops/s', *TAIL_HEAD[:4]], rows)}"
    )


def details_table(results: list[Claims]) -> str:
    rows = [[str(r.threads), f"{r.per_cpu_second:,.0f}", *r.tail.cells()[4:]] for r in results]
    head = ["Threads", "Claims per CPU second", *TAIL_HEAD[4:]]
    return f"**The same claims by CPU time, in µs**\n\n{table(head, rows)}"
