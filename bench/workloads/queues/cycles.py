"""The wall time of put, claim and done, compared with Redis and PostgreSQL at equal durability."""

import time
from contextlib import ExitStack
from pathlib import Path

import velocity
from bench.colonyos import server
from bench.colonyos.measure import VERSION as POSTGRES_VERSION
from bench.harness.rounds import Rounds, verify
from bench.harness.tables import VELOCITY, counted, latency_cell, table
from bench.harness.timing import collector_off
from bench.peers.registry import UNAVAILABLE
from bench.workloads.queues.servers import redis_server, shared_owner
from bench.workloads.queues.stores import PostgresQueue, RedisQueue, Store, VelocityQueue

BODY_BYTES = 100
CALLS, TOTAL = ("put", "claim", "done"), "total"
SHARED, NO_FSYNC, FSYNC = "Shared, no fsync", "Embedded, no fsync", "Embedded, with fsync"

Results = dict[str, dict[str, Rounds]]  # ns per job, by comparison, store and call


def open_stores(folder: Path, stack: ExitStack) -> dict[str, dict[str, Store]]:
    """Return the stores of each comparison, VelocityDB first. *stack* closes them."""

    def ours(name: str, **settings: bool) -> dict[str, Store]:
        db = velocity.open(folder / name, storage_mode="persistent", **settings)
        return {VELOCITY: VelocityQueue(stack.enter_context(db))}

    stack.enter_context(shared_owner(folder / "shared"))
    stores = {
        SHARED: ours("shared", share=True),
        NO_FSYNC: ours("embedded"),
        FSYNC: ours("synced", sync_writes=True),
    }
    if "Redis" not in UNAVAILABLE:
        peer, _ = stack.enter_context(redis_server(folder / "redis"))
        stores[SHARED]["Redis `appendfsync no`"] = RedisQueue(peer.client)
    if POSTGRES_VERSION:
        import psycopg

        for comparison, setting in (NO_FSYNC, "fsync=off"), (FSYNC, "fsync=on"):
            where = stack.enter_context(server.running(folder, setting))
            connection = stack.enter_context(psycopg.connect(where, autocommit=True))
            stores[comparison][f"PostgreSQL `{setting}`"] = PostgresQueue(connection)
    return stores


def run_block(name: str, store: Store, batch: int, seconds: float) -> dict[str, float]:
    """Put, claim and finish batches of jobs for *seconds*. Return the ns per job of each call."""
    spent, jobs, clock = dict.fromkeys(CALLS, 0), 0, time.perf_counter_ns
    while sum(spent.values()) <= seconds * 1e9:
        bodies = [b"%0*d" % (BODY_BYTES, jobs + n) for n in range(batch)]
        start = clock()
        for body in bodies:
            store.put(body)
        put = clock()
        claimed = [store.claim() for _ in bodies]
        claim = clock()
        finished = [store.done(job) for job, _ in claimed]
        for call, ns in zip(CALLS, (put - start, claim - put, clock() - claim)):
            spent[call] += ns
        verify(f"{name}: claimed jobs", [body for _, body in claimed], bodies)
        verify(f"{name}: finished jobs", sum(finished), batch)
        jobs += batch
    verify(f"{name}: remaining jobs", store.remaining(), 0)
    return {call: ns / jobs for call, ns in (spent | {TOTAL: sum(spent.values())}).items()}


def measure(folder: Path, batch: int, rounds: int, seconds: float) -> Results:
    results: Results = {}
    with ExitStack() as stack, collector_off():
        for comparison, stores in open_stores(folder, stack).items():
            results[comparison] = {name: {} for name in stores}
            for name, store in stores.items():  # warm up
                run_block(name, store, batch, seconds)
            for name, store in rounds * list(stores.items()):
                for call, ns in run_block(name, store, batch, seconds).items():
                    results[comparison][name].setdefault(call, []).append(ns)
    return results


def cycles_table(results: Results, batch: int, rounds: int) -> str:
    rows = []
    for comparison, stores in results.items():
        for name, calls in stores.items():
            ours = {} if name == VELOCITY else stores[VELOCITY]
            cells = [latency_cell(times, ours.get(call)) for call, times in calls.items()]
            rows.append(["" if ours else comparison, name, *cells])
    head = ["Setup", "Store", *(f"`{call}`" for call in CALLS), "Total"]
    return (
        f"**Latency in µs per job** (`persistent`, one client, batches of {batch} jobs of "
        f"{BODY_BYTES} bytes, {counted(rounds, 'round')})\n\n{table(head, rows, labels=2)}"
    )
