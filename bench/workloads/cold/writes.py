"""Writes to the stores of reads.py. Times are CPU time, including that of background threads."""

import random
import time
from typing import Any

from bench.harness.background import Background
from bench.harness.data import SEED
from bench.harness.rounds import Rounds, verify
from bench.harness.tables import VELOCITY
from bench.harness.timing import collector_off
from bench.workloads.cold.jobs import JOBS_PER_USER, batches, job_id
from bench.workloads.cold.stores import Stores, methods

SHARE = 10  # all rounds of a call together write a tenth of the documents
IDLE_S = 0.1


def timed(stores: Stores, name: str, arguments: list[Any], rounds: int) -> Rounds:
    calls = methods(stores, name)
    times: Rounds = {label: [] for label in calls}
    background = Background(IDLE_S)
    for number in range(rounds):
        block, results = arguments[number::rounds], {}
        for label, call in calls.items():
            start = time.thread_time_ns()
            results[label] = [*map(call, block)]
            times[label].append((time.thread_time_ns() - start) / len(block))
            verify(f"{name}, {label}", results[label], results[VELOCITY])
    share = background.total_ns() / len(arguments)
    verify(name, *(group() for group in methods(stores, "group").values()))
    return times | {VELOCITY: [each + share for each in times[VELOCITY]]}


def measure(stores: Stores, count: int, rounds: int) -> dict[str, Rounds]:
    generator = random.Random(SEED)

    def some(total: int) -> list[int]:
        return generator.sample(range(total), max(rounds, total // SHARE))

    def users() -> list[str]:
        return [f"user{number}" for number in some(count // JOBS_PER_USER)]

    contents = (fields for batch in batches(count) for _, fields in batch)
    calls = {
        "`put`, changing all fields": ("put", [*zip(map(job_id, some(count)), contents)]),
        "`update`, one field": ("update", [*map(job_id, some(count))]),
        "`update_where`, ten by index": ("update_where", users()),
        "`delete_where`, ten by index": ("delete_where", users()),
    }
    with collector_off():
        return {title: timed(stores, *call, rounds) for title, call in calls.items()}
