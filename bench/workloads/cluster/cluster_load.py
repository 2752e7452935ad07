"""A load generator that clusters.py starts and controls.

    python -m bench.workloads.cluster.cluster_load node NAME DIRECTORY ADDRESS [JOIN]     a node, and its program
    python -m bench.workloads.cluster.cluster_load client ADDRESS                         a client of a node
    python -m bench.workloads.cluster.cluster_load alone DIRECTORY                        without a cluster

Each line of the standard input says the level and the act, as in `strong.put`, how many calls are in flight, and for how many seconds.
Each call in flight has a thread; with `strong.put.tasks` a task of velocity.aio.
The answer is calls in a second, and the median and the 99th percentile of their times in microseconds. etcd/main.go does the same there.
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
from bench.harness.data import document, document_id
from bench.harness.timing import percentile, together
from velocity import ClusterConfig, Config, VelocityDB
from velocity.py.aio.database import AsyncVelocityDB
from velocity.py.runtime.runner import Runner

COUNT = 10_000
IDS = [document_id(n) for n in range(COUNT)]
DOCUMENTS = [document(n) for n in range(COUNT)]
LEVELS = "strong", "quorum", "eventual", "local"


def opened(kind: str, *where: str) -> Any:
    if kind == "client":
        return velocity.connect(*where)
    if kind == "alone":
        return velocity.open(where[0], storage_mode="persistent")
    name, directory, address, *join = where
    cluster = ClusterConfig(name, address, join=join[0] if join else None)
    return VelocityDB(Config(directory, storage_mode="persistent", cluster=cluster))


def call_of(db: Any, act: str) -> Callable[[int], object]:
    level, verb = act.split(".")
    collection = db.create_collection(level, consistency=level, if_not_exists=True)
    if verb == "get":
        return lambda n: collection[IDS[n % COUNT]]["age"]
    if verb == "insert":
        return lambda n: collection.insert(f"new{n}", DOCUMENTS[n % COUNT])
    return lambda n: collection.put(IDS[n % COUNT], DOCUMENTS[n % COUNT])


def load(call: Callable[[int], object], flying: int, seconds: float) -> tuple[float, ...]:
    clock = time.perf_counter_ns
    moments: list[list[int]] = []
    ends: list[int] = []  # the first one counts: it takes time to start many threads

    def loop(at: int) -> None:
        ends.append(clock() + int(seconds * 1e9))
        mine, end = [], ends[0]
        while (now := clock()) < end:
            mine.append(now)
            call(at)
            at += flying
        mine.append(now)
        moments.append(mine)

    return figures(together(loop, flying), moments)


async def load_of_tasks(
    db: AsyncVelocityDB, act: str, flying: int, seconds: float
) -> tuple[float, ...]:
    level, verb, _ = act.split(".")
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
            at += flying
        return [*mine, now]

    moments = await asyncio.gather(*map(loop, range(flying)))
    return figures((clock() - start) / 1e9, moments)


def figures(took: float, moments: list[list[int]]) -> tuple[float, ...]:
    """moments: of each thread or task, when its calls began, and when the last one ended."""
    times = [after - before for mine in moments for before, after in pairwise(mine)]
    return len(times) / took, percentile(times, 0.5) / 1000, percentile(times, 0.99) / 1000


def compute(ended: threading.Event) -> None:
    while not ended.is_set():
        sum(range(1000))


def main() -> None:
    computing = threading.Event()
    with opened(*sys.argv[1:]) as db:
        awaited = AsyncVelocityDB(db, Runner())
        print("ready", flush=True)
        for line in sys.stdin:
            act, *rest = line.split()
            if act == "fill":
                documents = db.create_collection("filled", consistency="strong")
                for n in range(0, int(rest[0]), 1000):
                    documents.put_many(
                        (document_id(each), document(each)) for each in range(n, n + 1000)
                    )
                print("filled", flush=True)
            elif act == "compute":
                threading.Thread(target=compute, args=(computing,), daemon=True).start()
            elif act == "rest":
                computing.set()
            elif act.endswith(".tasks"):
                print(
                    *asyncio.run(load_of_tasks(awaited, act, int(rest[0]), float(rest[1]))),
                    flush=True,
                )
            else:
                print(*load(call_of(db, act), int(rest[0]), float(rest[1])), flush=True)


if __name__ == "__main__":
    main()
