"""Compare stores on nested documents of 3 KB with five indexes, with a large and a small cache.

    python -m bench.workloads.everyday.realistic [--count N] [--rounds N] [--dir DIRECTORY]

The large cache is mongod's smallest. The small one holds a fifth of the data, and omits mongod.
Times are the CPU time of all threads, and of mongod during its own calls.
"""

import json
import random
import time
from contextlib import ExitStack
from dataclasses import dataclass
from importlib.util import find_spec
from pathlib import Path
from typing import Any

from bench.harness.background import Background
from bench.harness.command import add_rounds, parser_for, progress, temporary_directory
from bench.harness.data import SEED
from bench.harness.machine import process_cpu_ns
from bench.harness.packing import pack
from bench.harness.rounds import Rounds, verify
from bench.harness.tables import VELOCITY, latency_cell, table
from bench.harness.timing import collector_off
from bench.workloads.cluster import mongodb
from bench.workloads.everyday import stores
from bench.workloads.everyday.orders import large_orders
from bench.workloads.everyday.stores import GROUP, LOAD, SET, Pairs, Store

COUNT_MAX = 20_000
CALLS = 200  # in a round
BATCH = 500  # documents in a round of loading
IDLE_S = 0.02


@dataclass
class Results:
    count: int
    json_bytes: int  # of an average document
    cache_mb: int
    times: dict[str, Rounds]  # by operation and store


def installed(cache_mb: int) -> dict[str, Any]:
    found = {VELOCITY: stores.velocity_store, "SQLite": stores.sqlite_store}
    if find_spec("lmdb"):
        found["LMDB, no indexes"] = stores.lmdb_store
    if cache_mb == stores.MONGOD_CACHE_MB and mongodb.is_usable():
        found["MongoDB"] = stores.mongodb_store
    return found


def rounds_of(title: str, pairs: Pairs, rounds: int) -> list[tuple[list[tuple], int]]:
    """Return the arguments of each call of each round, and the divisor of its time."""
    if title == LOAD:
        size = min(BATCH, len(pairs) // rounds)
        batches = (pairs[at : at + size] for at in range(0, len(pairs), size))
        return [([(batch,)], len(batch)) for batch in batches]
    if title == GROUP:
        return [([()], len(pairs))] * rounds
    chance = random.Random(f"{SEED}{title}")
    return [(chance.sample(pairs, CALLS), CALLS) for _ in range(rounds)]


def cpu_ns(store: Store) -> int:
    return time.thread_time_ns() + (process_cpu_ns(store.server_pid) if store.server_pid else 0)


def measure_operation(title: str, opened: dict[str, Store], pairs: Pairs, rounds: int) -> Rounds:
    able = {name: store for name, store in opened.items() if title in store.operations}
    times: Rounds = {name: [] for name in able}
    planned, background = rounds_of(title, pairs, rounds), Background(IDLE_S)
    for calls, divisor in planned:
        answers = {}
        for name, store in able.items():
            call, start = store.operations[title], cpu_ns(store)
            answers[name] = [call(*arguments) for arguments in calls]
            times[name].append((cpu_ns(store) - start) / divisor)
        if title not in (LOAD, SET):
            for name, each in answers.items():
                verify(f"{title}, {name}", [*map(sorted, each)], [*map(sorted, answers["SQLite"])])
    share = background.total_ns() / sum(divisor for _, divisor in planned)
    return times | {VELOCITY: [each + share for each in times[VELOCITY]]}


def measure_cache(pairs: Pairs, cache_mb: int, rounds: int, parent: Path | None) -> Results:
    count = len(pairs)
    json_bytes = sum(len(json.dumps(order, separators=(",", ":"))) for _, order in pairs) // count
    with ExitStack() as stack:
        opened = {
            name: stack.enter_context(
                store(stack.enter_context(temporary_directory(parent)), cache_mb)
            )
            for name, store in installed(cache_mb).items()
        }
        stack.enter_context(collector_off())
        titles = opened[VELOCITY].operations
        times = {title: measure_operation(title, opened, pairs, rounds) for title in titles}
    return Results(count, json_bytes, cache_mb, times)


def measure(count: int, rounds: int, parent: Path | None) -> list[Results]:
    pairs = list(large_orders(count).items())
    fifth_mb = max(1, round(sum(len(pack(order)) for _, order in pairs) / 5 / 2**20))
    return [measure_cache(pairs, mb, rounds, parent) for mb in (stores.MONGOD_CACHE_MB, fifth_mb)]


def cache_table(results: Results) -> str:
    names = list(results.times[LOAD])
    rows = [
        [
            title,
            latency_cell(times[VELOCITY]),
            *(latency_cell(times[n], times[VELOCITY]) if n in times else "" for n in names[1:]),
        ]
        for title, times in results.times.items()
    ]
    where = "Within" if results.cache_mb == stores.MONGOD_CACHE_MB else "Beyond"
    return (
        f"**{where} the cache, CPU time in µs per call** (`persistent`, {results.count:,} "
        f"documents of {results.json_bytes:,} bytes as JSON, {results.cache_mb} MB of cache, "
        f"{len(results.times[SET][VELOCITY])} rounds)\n\n"
        f"{table(['Operation', *names], rows)}"
    )


def realistic_tables(results: list[Results]) -> str:
    return "\n\n".join(map(cache_table, results))


def main(arguments: list[str] | None = None) -> None:
    parser = parser_for(__spec__, __doc__, COUNT_MAX)
    add_rounds(parser, 5)
    options = parser.parse_args(arguments)
    progress("realistic")
    print(realistic_tables(measure(options.count, options.rounds, options.dir)))


if __name__ == "__main__":
    main()
