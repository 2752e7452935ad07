"""Typed collections and job queues, each paired with the plain calls that do the same work.

Each function yields a title and its run, then the baseline's title and run. A run makes one call
for each id.
"""

import asyncio
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import datetime

import velocity
from bench.harness.rounds import for_each, verify
from bench.workloads.everyday.orders import START

BODY = "x" * 100

Run = Callable[[], object]
Comparison = tuple[str, Run, str, Run]


@dataclass
class Task:
    user: str
    state: str
    number: int
    at: datetime
    tags: list[str]


def typed_calls(db: velocity.VelocityDB, ids: list[str]) -> Iterator[Comparison]:
    typed, plain = db.create_collection("typed", type=Task), db.create_collection("plain")
    for each in (typed, plain):
        each.create_index("number")
    tasks = {id: Task(id, "waiting", number, START, ["a", "b"]) for number, id in enumerate(ids)}
    change = {"$set": {"state": "running"}}
    pairs = {
        "put": (lambda id: typed.put(id, tasks[id]), lambda id: plain.put(id, vars(tasks[id]))),
        "get": (lambda id: typed.get(id), lambda id: Task(**plain.get(id).to_dict())),
        "find_one_and_update": (
            lambda id: typed.find_one_and_update({"number": tasks[id].number}, change),
            lambda id: Task(
                **plain.find_one_and_update({"number": tasks[id].number}, change).to_dict()
            ),
        ),
    }
    for name, (ours, by_hand) in pairs.items():
        yield (
            f"Typed `{name}`, dataclass",
            for_each(ours, ids),
            "Conversion by hand",
            for_each(by_hand, ids),
        )
        verify(name, typed.get(ids[-1]), Task(**plain[ids[-1]].to_dict()))


def queue_calls(db: velocity.VelocityDB, ids: list[str]) -> Iterator[Comparison]:
    """The baseline uses the collection of another queue, which has the same indexes."""
    queue, jobs = db.queue("queue"), db.queue("by_hand").jobs
    fields = {"topic": "default", "priority": 0, "attempts": 0, "body": BODY, "state": "ready"}

    def insert(id: str) -> None:
        now = time.time_ns()
        jobs.insert(f"{now:x}{id}", {**fields, "due": now, "sequence": now})

    def claim(_: str) -> None:
        change = {"$set": {"state": "held", "due": time.time_ns()}, "$inc": {"attempts": 1}}
        job = jobs.find_one_and_update({"state": "ready"}, change, ["-priority", "due", "sequence"])
        jobs.delete(job.id)

    yield "Queue `put`", for_each(lambda _: queue.put(BODY), ids), "`insert`", for_each(insert, ids)
    finish = for_each(lambda _: queue.claim().done(), ids)
    yield "Queue `claim`, `done`", finish, "`find_one_and_update`, `delete`", for_each(claim, ids)
    verify("remaining jobs", (len(queue.jobs), len(jobs)), (0, 0))


def awaited_jobs(
    db: velocity.VelocityDB, ids: list[str], loop: asyncio.AbstractEventLoop
) -> Iterator[Comparison]:
    wait = loop.run_until_complete
    other = wait(velocity.aio.open())
    plain, awaited = db.queue("cycles"), wait(other.queue("cycles"))

    async def cycles() -> None:
        for _ in ids:
            await awaited.put(BODY)
            await (await awaited.claim()).done()

    baseline = for_each(lambda _: (plain.put(BODY), plain.claim().done()), ids)
    yield "Queue `put`, `claim`, `done` with asyncio", lambda: wait(cycles()), "Without", baseline
    verify("remaining jobs", wait(awaited.counts()), plain.counts())
    wait(other.close())
