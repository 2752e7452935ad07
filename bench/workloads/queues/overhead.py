"""The CPU time of a job, compared with the same steps on plain documents, and with asyncio."""

import asyncio
import time
from collections.abc import Callable
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path

import velocity
import velocity.aio
from bench.harness.rounds import Rounds, verify
from bench.harness.tables import counted, latency_cell, quotient, table
from bench.harness.timing import collector_off

BODY, BATCH = "x" * 100, 500
MODES = "memory-only", "persistent"
PLAIN, QUEUE, ASYNCIO = "Plain documents", "Queue", "Queue with asyncio"
READY, ORDER = {"state": "ready"}, ["-priority", "due", "sequence"]

Results = dict[str, Rounds]  # ns per job, by storage mode and implementation


def plain_jobs(jobs: velocity.Collection) -> int:
    fields = {"topic": "default", "priority": 0, "attempts": 0, "body": BODY, **READY}
    finished = 0
    for _ in range(BATCH):
        now = time.time_ns()
        jobs.insert(hex(now), {**fields, "due": now, "sequence": now})
        held = {"$set": {"state": "held", "due": time.time_ns()}, "$inc": {"attempts": 1}}
        job = jobs.find_one_and_update(READY, held, sort=ORDER)
        finished += job["body"] == BODY and jobs.delete(job.id)
    return finished


def queued_jobs(queue: velocity.Queue) -> int:
    finished = 0
    for _ in range(BATCH):
        queue.put(BODY)
        job = queue.claim()
        finished += job.body == BODY and job.done()
    return finished


async def awaited_jobs(queue: velocity.aio.AsyncQueue) -> int:
    finished = 0
    for _ in range(BATCH):
        await queue.put(BODY)
        job = await queue.claim()
        finished += job.body == BODY and await job.done()
    return finished


def run_block(name: str, batch: Callable[[], int], seconds: float) -> float:
    """Return the ns per job of all threads, since asyncio may use its thread pool."""
    jobs, start = 0, time.process_time_ns()
    while not jobs or time.process_time_ns() - start < seconds * 1e9:
        verify(f"{name}: finished jobs", batch(), BATCH)
        jobs += BATCH
    return (time.process_time_ns() - start) / jobs


def measure_mode(folder: Path, mode: str, rounds: int, block_s: float) -> Rounds:
    def path(name: str) -> Path | None:
        return None if mode == "memory-only" else folder / name

    with closing(asyncio.new_event_loop()) as loop, ExitStack() as stack, collector_off():
        wait = loop.run_until_complete
        db = stack.enter_context(velocity.open(path(QUEUE), storage_mode=mode))
        other = wait(velocity.aio.open(path(ASYNCIO), storage_mode=mode))
        stack.callback(lambda: wait(other.close()))
        awaited = wait(other.queue("jobs"))
        batches = {
            PLAIN: partial(plain_jobs, db[db.queue("plain").name]),  # for the same indexes
            QUEUE: partial(queued_jobs, db.queue("jobs")),
            ASYNCIO: lambda: wait(awaited_jobs(awaited)),
        }
        times: Rounds = {name: [] for name in batches}
        for name, batch in (1 + rounds) * list(batches.items()):
            times[name].append(run_block(name, batch, block_s))
    return {name: each[1:] for name, each in times.items()}  # the first round is a warm-up


def measure(folder: Path, rounds: int, block_s: float) -> Results:
    return {mode: measure_mode(folder, mode, rounds, block_s) for mode in MODES}


def overhead_table(results: Results, rounds: int) -> str:
    rows = []
    for mode, times in results.items():
        plain, queue, awaited = (latency_cell(times[name]) for name in (PLAIN, QUEUE, ASYNCIO))
        ratios = quotient(queue, plain), quotient(awaited, queue)
        rows.append([f"`{mode}`", plain, queue, awaited, *ratios])
    head = ["Mode", PLAIN, QUEUE, ASYNCIO, "Queue to plain", "With asyncio to without"]
    return (
        "**`put`, `claim` and `done`, CPU time in µs per job** "
        f"(embedded, {counted(rounds, 'round')})\n\n{table(head, rows)}"
    )
