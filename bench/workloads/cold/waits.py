"""Measure how long small calls on one collection wait for a large call on another.

    python -m bench.workloads.cold.waits [--count N] [--rounds N] [--dir DIRECTORY]

A wait is the CPU time that the large call's thread uses during one small call, so other load on
the machine hardly affects it. The small calls are 2 ms apart, and most of their reads miss the
cache.
"""

import random
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

from bench.harness.command import add_rounds, parser_for, progress, temporary_directory
from bench.harness.data import SEED
from bench.harness.rounds import verify
from bench.harness.tables import counted, latency_cell, table
from bench.workloads.cold.jobs import JOBS_PER_USER, batches, job_id
from bench.workloads.cold.stores import Velocity

COUNT_MAX, CACHE_MB, BATCH_SIZE = 200_000, 4, 1_000
PAUSE_SECONDS = 0.002
TOTAL = "Duration"

Call = Callable[[], object]
Round = dict[str, dict[str, int]]  # nanoseconds, by large and small call


def longest_waits(large: Call, small: dict[str, Call]) -> tuple[object, dict[str, int]]:
    """Return the result of *large*; and its CPU nanoseconds, with the longest wait of each call."""
    clock, ended = time.pthread_getcpuclockid(threading.get_ident()), threading.Event()

    def repeat(call: Call) -> int:
        longest = 0
        while not ended.wait(PAUSE_SECONDS):
            start = time.clock_gettime_ns(clock)
            call()
            longest = max(longest, time.clock_gettime_ns(clock) - start)
        return longest

    with ThreadPoolExecutor(len(small)) as pool:
        waits, start = pool.map(repeat, small.values()), time.thread_time_ns()
        try:
            result = large()
        finally:
            ended.set()
        return result, {TOTAL: time.thread_time_ns() - start, **dict(zip(small, waits))}


def run_round(count: int, parent: Path | None) -> Round:
    pairs, generator = [pair for batch in batches(count) for pair in batch], random.Random(SEED)
    with temporary_directory(parent) as folder, closing(Velocity(folder, CACHE_MB)) as store:
        store.add_indexes()
        store.load(pairs)
        bulk = store.db.create_collection("bulk")
        bulk.create_index("user")
        small = {
            "`get`": lambda: store.get(job_id(generator.randrange(count))),
            "`find` by index": lambda: store.find(
                f"user{generator.randrange(count // JOBS_PER_USER)}"
            ),
            "`put`": lambda: store.jobs.put("other", {}),
        }
        every, change = {"priority": {"$gte": 0}}, {"$inc": {"cost": 1}}

        def create_index() -> int:
            bulk.create_index("priority")
            return bulk.count(every)

        large = {
            "`put_many`": lambda: bulk.put_many(pairs),
            "`create_index`": create_index,
            "`update_where`": lambda: bulk.update_where(every, change),
            f"`update_where`, `batch_size={BATCH_SIZE}`": lambda: bulk.update_where(
                every, change, batch_size=BATCH_SIZE
            ),
            "`delete_where`": lambda: bulk.delete_where(every),
        }
        results = {}
        with ThreadPoolExecutor(1) as pool:  # in the main thread, create_index would use another
            for title, call in large.items():
                documents, results[title] = pool.submit(longest_waits, call, small).result()
                verify(title, documents, count)
        return results


def measure(count: int, rounds: int, parent: Path | None) -> list[Round]:
    return [run_round(count, parent) for _ in range(rounds)]


def waits_table(results: list[Round], count: int) -> str:
    head = ["Large call", *next(iter(results[0].values()))]
    rows = [
        [title, *(latency_cell([each[title][call] for each in results], unit=1e6) for call in row)]
        for title, row in results[0].items()
    ]
    return (
        f"**Longest wait of a small call, in ms** (`persistent`, two collections of {count:,} "
        f"documents, {CACHE_MB} MB of cache, {counted(len(results), 'round')})"
        f"\n\n{table(head, rows)}"
    )


def main(arguments: list[str] | None = None) -> None:
    parser = parser_for(__spec__, __doc__, count=COUNT_MAX)
    add_rounds(parser, 5)
    options = parser.parse_args(arguments)
    progress("waits")
    print(waits_table(measure(options.count, options.rounds, options.dir), options.count))


if __name__ == "__main__":
    main()
