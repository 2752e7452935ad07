"""A load generator that nodes.py starts and controls.

    python -m bench.workloads.cluster.cluster_load node NAME CERTIFICATES DIRECTORY ADDRESS [JOIN]
    python -m bench.workloads.cluster.cluster_load client NAME CERTIFICATES ADDRESS
    python -m bench.workloads.cluster.cluster_load alone DIRECTORY

The process embeds a cluster node, connects to one, or opens a database without a cluster.
CERTIFICATES is a directory, or an empty string for plain TCP. Each line of standard input specifies
an operation such as `strong.put`, the concurrency, and the duration in seconds. Each concurrent
call has a thread, or with `strong.put.tasks` an asyncio task. The reply is the calls per second,
their p50 and p99 in nanoseconds, and their number. etcd/main.go does the same for etcd.

Claims and workers also run on earlier releases, so they may use only the public API.
"""

import asyncio
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import cache
from itertools import pairwise
from typing import Any

import velocity
from bench.harness.data import age_of, document, document_id, pairs
from bench.harness.timing import WrongAnswerError, percentile, run_threads
from bench.workloads.cluster.scheduler_load import BODY, CONSUMERS, Steps
from velocity import ClusterConfig, Config, TLSConfig, VelocityDB

COUNT = 10_000
IDS = [document_id(n) for n in range(COUNT)]
AGES = [age_of(n) for n in range(COUNT)]
DOCUMENTS = [document(n) for n in range(COUNT)]
WAITING, ORDER = {"state": "waiting"}, ["priority"]  # of claims
QUEUE = "queue"
TIMEOUT_S = 30


def tls_of(name: str, certificates: str) -> TLSConfig | None:
    files = (f"{certificates}/{file}" for file in ("ca.pem", f"{name}.pem", f"{name}.key"))
    return TLSConfig(*files) if certificates else None


def opened(kind: str, *arguments: str) -> Any:
    if kind == "alone":
        return velocity.open(arguments[0], storage_mode="persistent")
    name, certificates, *where = arguments
    tls = tls_of(name, certificates)
    if kind == "client":
        return velocity.connect(*where, tls=tls, timeout=TIMEOUT_S)
    directory, address, *join = where
    cluster = ClusterConfig(name, address, join=join[0] if join else None, tls=tls)
    return VelocityDB(
        Config(directory, storage_mode="persistent", cluster=cluster, timeout=TIMEOUT_S)
    )


def fill(db: Any, name: str, level: str, count: int) -> None:
    collection = db.create_collection(name, consistency=level)
    for start in range(0, count, 1000):
        collection.put_many(pairs(range(start, min(start + 1000, count))))


def call_of(db: Any, operation: str) -> Callable[[int], object]:
    level, verb = operation.split(".")
    collection = db.create_collection(level, consistency=level, if_not_exists=True)

    def get(n: int) -> None:
        if collection[IDS[n % COUNT]]["age"] != AGES[n % COUNT]:
            raise WrongAnswerError(f"{operation}: wrong document")

    if verb == "get":
        return get
    if verb == "insert":
        block = len(collection)  # makes the ids of each block new
        return lambda n: collection.insert(f"new{block}-{n}", DOCUMENTS[n % COUNT])
    return lambda n: collection.put(IDS[n % COUNT], DOCUMENTS[n % COUNT])


def load(call: Callable[[int], object], concurrency: int, seconds: float) -> tuple[float, ...]:
    clock = time.perf_counter_ns
    moments: list[list[int]] = []
    ends: list[int] = []  # all use the first one, because the threads start one by one

    def loop(at: int) -> None:
        ends.append(clock() + int(seconds * 1e9))
        mine, end = [], ends[0]
        while (now := clock()) < end or at == 0:  # even a stalled block needs one sample
            mine.append(now)
            call(at)
            at += concurrency
        mine.append(now)
        moments.append(mine)

    took = run_threads(loop, concurrency)
    if len(moments) < concurrency:
        raise WrongAnswerError("a call failed; its error is above")
    return figures(took, moments)


def claim(jobs: Any, name: str, concurrency: int, seconds: float) -> list[str]:
    """Claim jobs until the time is up or none is waiting, and return their ids."""
    change, end = {"$set": {"state": "running", "executor": name}}, time.monotonic() + seconds

    def loop(_: int) -> list[str]:
        mine = []
        while not mine or time.monotonic() < end:
            if (job := jobs.find_one_and_update(WAITING, change, sort=ORDER)) is None:
                break
            mine.append(job.id)
        return mine

    with ThreadPoolExecutor(concurrency) as threads:
        return [id for mine in threads.map(loop, range(concurrency)) for id in mine]


def enqueue(queue: Any, count: int) -> int:
    """Add jobs, and return the number of unfinished ones."""
    for start in range(0, count, 500):
        queue.put_many(min(500, count - start) * [BODY])
    return len(queue.jobs)


def queue_step(queue: Any, held: list[Any], step: str, concurrency: int, count: int) -> list[str]:
    """Put, claim or finish *count* jobs, and return their ids. *held* has the claimed jobs."""
    with ThreadPoolExecutor(concurrency) as threads:
        if step == "put":
            return list(threads.map(queue.put, count * [bytes(100)]))
        if step == "claim":
            held[:] = threads.map(lambda _: queue.claim(wait=TIMEOUT_S), range(count))
            return [job.id for job in held]
        finished = threads.map(lambda job: job.done(), held)
        return [job.id for job, done in zip(held, finished) if done]


async def load_of_tasks(
    db: Any, operation: str, concurrency: int, seconds: float
) -> tuple[float, ...]:
    level, verb, _ = operation.split(".")
    collection, clock = db[level], time.perf_counter_ns
    start = clock()
    end = start + int(seconds * 1e9)

    async def loop(at: int) -> list[int]:
        mine = []
        while (now := clock()) < end or at == 0:  # even a stalled block needs one sample
            mine.append(now)
            if verb == "put":
                await collection.put(IDS[at % COUNT], DOCUMENTS[at % COUNT])
            elif (await collection.get(IDS[at % COUNT]))["age"] != AGES[at % COUNT]:
                raise WrongAnswerError(f"{operation}: wrong document")
            at += concurrency
        return [*mine, now]

    moments = await asyncio.gather(*map(loop, range(concurrency)))
    return figures((clock() - start) / 1e9, moments)


def figures(took: float, moments: list[list[int]]) -> tuple[float, ...]:
    """*moments* has, per thread or task, the start of each call and the end of the last."""
    times = [after - before for mine in moments for before, after in pairwise(mine)]
    return len(times) / took, percentile(times, 0.5), percentile(times, 0.99), len(times)


def for_tasks(db: VelocityDB) -> Any:
    """Wrap an open database for asyncio. Earlier releases lack these internal modules."""
    from velocity.py.aio.database import AsyncVelocityDB
    from velocity.py.runtime.runner import Runner

    return AsyncVelocityDB(db, Runner())


def compute(ended: threading.Event) -> None:
    while not ended.is_set():
        sum(range(1000))


def main() -> None:
    idle = threading.Event()
    with opened(*sys.argv[1:]) as db:
        awaited, held = cache(lambda: for_tasks(db)), []
        steps = cache(lambda: Steps(db, awaited))
        print("ready", flush=True)
        for line in sys.stdin:
            operation, *rest = line.split()
            if operation == "fill":
                fill(db, rest[0], rest[1], int(rest[2]))
                print("filled", flush=True)
            elif operation == "step":
                results = getattr(steps(), rest[0])(int(rest[1]))
                if not all(results) or len(results) < int(rest[1]):
                    raise WrongAnswerError(f"{rest[0]}: a call had no result")
                print("calls", len(results), flush=True)
            elif operation == "enqueue":
                print("length", enqueue(db.queue(rest[0]), int(rest[1])), flush=True)
            elif operation in CONSUMERS:
                ids = CONSUMERS[operation](db.queue(rest[0]), int(rest[1]), float(rest[2]))
                print("jobs", " ".join(ids), flush=True)
            elif operation == "claim":
                jobs, name, concurrency, seconds = rest
                print(
                    "claimed", *claim(db[jobs], name, int(concurrency), float(seconds)), flush=True
                )
            elif operation == "queue":
                ids = queue_step(db.queue(QUEUE), held, rest[0], int(rest[1]), int(rest[2]))
                print("jobs", *ids, flush=True)
            elif operation == "busy":
                threading.Thread(target=compute, args=(idle,), daemon=True).start()
            elif operation == "idle":
                idle.set()
            elif operation.endswith(".tasks"):
                print(
                    *asyncio.run(load_of_tasks(awaited(), operation, int(rest[0]), float(rest[1]))),
                    flush=True,
                )
            else:
                print(*load(call_of(db, operation), int(rest[0]), float(rest[1])), flush=True)


if __name__ == "__main__":
    main()
