"""A load generator that clusters.py starts and controls.

    python -m bench.workloads.cluster.cluster_load node NAME DIRECTORY ADDRESS [JOIN]
    python -m bench.workloads.cluster.cluster_load client ADDRESS
    python -m bench.workloads.cluster.cluster_load alone DIRECTORY

The process embeds a cluster node, connects to one, or opens a database without a cluster. Each line
of standard input specifies an operation such as `strong.put`, the concurrency, and the duration in
seconds. Each concurrent call has a thread, or with `strong.put.tasks` an asyncio task. The reply is
the calls per second, and their p50 and p99 in nanoseconds. etcd/main.go does the same for etcd.
"""

from __future__ import annotations

import asyncio
import sys
import threading
import time
from collections.abc import Callable
from itertools import pairwise
from typing import Any

import velocity
from bench.harness.data import document, document_id, pairs
from bench.harness.timing import percentile, run_threads
from velocity import ClusterConfig, Config, VelocityDB
from velocity.py.aio.database import AsyncVelocityDB
from velocity.py.runtime.runner import Runner

COUNT = 10_000
IDS = [document_id(n) for n in range(COUNT)]
DOCUMENTS = [document(n) for n in range(COUNT)]


def opened(kind: str, *where: str) -> Any:
    if kind == "client":
        return velocity.connect(*where)
    if kind == "alone":
        return velocity.open(where[0], storage_mode="persistent")
    name, directory, address, *join = where
    cluster = ClusterConfig(name, address, join=join[0] if join else None)
    return VelocityDB(Config(directory, storage_mode="persistent", cluster=cluster))


def fill(db: Any, name: str, level: str, count: int) -> None:
    collection = db.create_collection(name, consistency=level)
    for start in range(0, count, 1000):
        collection.put_many(pairs(range(start, min(start + 1000, count))))


def call_of(db: Any, operation: str) -> Callable[[int], object]:
    level, verb = operation.split(".")
    collection = db.create_collection(level, consistency=level, if_not_exists=True)
    if verb == "get":
        return lambda n: collection[IDS[n % COUNT]]["age"]
    if verb == "insert":
        return lambda n: collection.insert(f"new{n}", DOCUMENTS[n % COUNT])
    return lambda n: collection.put(IDS[n % COUNT], DOCUMENTS[n % COUNT])


def load(call: Callable[[int], object], concurrency: int, seconds: float) -> tuple[float, ...]:
    clock = time.perf_counter_ns
    moments: list[list[int]] = []
    ends: list[int] = []  # all use the first one, because the threads start one by one

    def loop(at: int) -> None:
        ends.append(clock() + int(seconds * 1e9))
        mine, end = [], ends[0]
        while (now := clock()) < end:
            mine.append(now)
            call(at)
            at += concurrency
        mine.append(now)
        moments.append(mine)

    return figures(run_threads(loop, concurrency), moments)


async def load_of_tasks(
    db: AsyncVelocityDB, operation: str, concurrency: int, seconds: float
) -> tuple[float, ...]:
    level, verb, _ = operation.split(".")
    collection, clock = db[level], time.perf_counter_ns
    start = clock()
    end = start + int(seconds * 1e9)

    async def loop(at: int) -> list[int]:
        mine = []
        while (now := clock()) < end:
            mine.append(now)
            if verb == "get":
                assert (await collection.get(IDS[at % COUNT]) or {})["age"]
            else:
                await collection.put(IDS[at % COUNT], DOCUMENTS[at % COUNT])
            at += concurrency
        return [*mine, now]

    moments = await asyncio.gather(*map(loop, range(concurrency)))
    return figures((clock() - start) / 1e9, moments)


def figures(took: float, moments: list[list[int]]) -> tuple[float, ...]:
    """*moments* has, per thread or task, the start of each call and the end of the last."""
    times = [after - before for mine in moments for before, after in pairwise(mine)]
    return len(times) / took, percentile(times, 0.5), percentile(times, 0.99)


def compute(ended: threading.Event) -> None:
    while not ended.is_set():
        sum(range(1000))


def main() -> None:
    idle = threading.Event()
    with opened(*sys.argv[1:]) as db:
        awaited = AsyncVelocityDB(db, Runner())
        print("ready", flush=True)
        for line in sys.stdin:
            operation, *rest = line.split()
            if operation == "fill":
                fill(db, rest[0], rest[1], int(rest[2]))
                print("filled", flush=True)
            elif operation == "busy":
                threading.Thread(target=compute, args=(idle,), daemon=True).start()
            elif operation == "idle":
                idle.set()
            elif operation.endswith(".tasks"):
                print(
                    *asyncio.run(load_of_tasks(awaited, operation, int(rest[0]), float(rest[1]))),
                    flush=True,
                )
            else:
                print(*load(call_of(db, operation), int(rest[0]), float(rest[1])), flush=True)


if __name__ == "__main__":
    main()
