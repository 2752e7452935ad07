"""Compare reads, index builds and writes beyond the cache with SQLite and LMDB.

    python -m bench.workloads.cold.reads [--count N] [--rounds N] [--dir DIRECTORY]

The collection has three indexes, and is about eight times as large as the cache. Times are the CPU
time of all threads, with the files in the page cache.
"""

import random
from collections.abc import Callable
from contextlib import ExitStack, closing
from functools import partial
from importlib.util import find_spec
from pathlib import Path
from typing import Any

from bench.harness.command import add_rounds, parser_for, progress, temporary_directory
from bench.harness.data import SEED
from bench.harness.page_cache import read_all
from bench.harness.rounds import Rounds, interleaved, verify
from bench.harness.tables import VELOCITY, counted, latency_cell, table
from bench.workloads.cold import writes
from bench.workloads.cold.jobs import JOBS_PER_USER, batches, job_id
from bench.workloads.cold.stores import SCANNED, Lmdb, Sqlite, Stores, Velocity, methods

CACHE_BYTES_PER_DOCUMENT = 16
LOADED, COMPACTED, WRITES = "Loaded", "Compacted", "Writes"
HEADLINES = GET, COUNT = "`get`", "Unindexed `count`, per document"
KINDS = {VELOCITY: Velocity, "SQLite": Sqlite} | ({"LMDB": Lmdb} if find_spec("lmdb") else {})

Results = dict[str, dict[str, Rounds]]  # by phase, title and store


def cache_mb(count: int) -> int:
    return max(1, count * CACHE_BYTES_PER_DOCUMENT // 10**6)


def agree(title: str, results: list[Any]) -> None:
    """Verify that all stores have returned the same documents, in any order."""
    ours, *others = (sorted(map(repr, each)) if type(each) is list else each for each in results)
    for theirs in others:
        verify(title, ours, theirs)


def small_calls(stores: Stores, name: str, draw: Callable[[], list[str]], rounds: int) -> Rounds:
    """Each round has new arguments, so that no store finds its documents cached."""
    calls, arguments = methods(stores, name), draw()
    for argument in arguments[:10]:
        agree(name, [call(argument) for call in calls.values()])

    def redraw(label: str) -> None:
        if label == VELOCITY:
            arguments[:] = draw()

    def run(call: Callable[[str], object]) -> None:
        for argument in arguments:
            call(argument)

    runs = {label: partial(run, call) for label, call in calls.items()}
    return interleaved(runs, rounds, len(arguments), before=redraw)


def full_scans(stores: Stores, name: str, count: int, rounds: int) -> Rounds:
    """VelocityDB is reopened for each scan, because repeated scans would cache their columns."""

    def reopen(label: str) -> None:
        if label == VELOCITY:
            stores[label].reopen()

    agree(name, [call() for call in methods(stores, name).values()])
    return interleaved(methods(stores, name), rounds, count, before=reopen)


def index_builds(stores: Stores, count: int, rounds: int) -> Rounds:
    builds, unindexed = methods(stores, "create_index"), stores[VELOCITY].count()
    for build in builds.values():
        build()
    times = interleaved(builds, rounds, count, before=lambda label: stores[label].drop_index())
    verify("create_index", stores[VELOCITY].count(), unindexed)
    for drop in methods(stores, "drop_index").values():
        drop()
    return times


def measure_state(stores: Stores, count: int, rounds: int) -> dict[str, Rounds]:
    generator = random.Random(SEED)

    def ids(amount: int) -> list[str]:
        return [job_id(generator.randrange(count)) for _ in range(amount)]

    def users() -> list[str]:
        return [f"user{generator.randrange(count // JOBS_PER_USER)}" for _ in range(400)]

    return {
        GET: small_calls(stores, "get", partial(ids, 8_000), rounds),
        "`find` ten by index": small_calls(stores, "find", users, rounds),
        f"`scan` {SCANNED:,} in id order": small_calls(stores, "scan", partial(ids, 8), rounds),
        COUNT: full_scans(stores, "count", count, rounds),
        "`$group`, per document": full_scans(stores, "group", count, rounds),
        "`create_index`, per document": index_builds(stores, count, rounds),
    }


def measure(count: int, rounds: int, parent: Path | None) -> Results:
    with temporary_directory(parent) as root, ExitStack() as stack:
        stores = {}
        for label, kind in KINDS.items():
            (root / label).mkdir()
            with closing(kind(root / label, cache_mb(count))) as store:
                for batch in batches(count):
                    store.load(batch)
                if kind is not Lmdb:
                    store.add_indexes()
            stores[label] = stack.enter_context(closing(kind(root / label, cache_mb(count))))
        read_all(root)
        results = {LOADED: measure_state(stores, count, rounds)}
        stores[VELOCITY].db.compact()
        read_all(root)
        results[COMPACTED] = measure_state(stores, count, rounds)
        return results | {WRITES: writes.measure(stores, count, rounds)}


def cells(times: Rounds) -> list[str]:
    ours, *peers = map(times.get, KINDS)
    return [latency_cell(ours), *(latency_cell(each, ours) if each else "" for each in peers)]


def cold_tables(results: Results, count: int, rounds: int) -> str:
    read = [
        [title if state == LOADED else "", state, *cells(results[state][title])]
        for title in results[LOADED]
        for state in (LOADED, COMPACTED)
    ]
    written = [[title, *cells(times)] for title, times in results[WRITES].items()]
    return "\n\n".join(
        [
            f"**Reads, CPU time in µs** (`persistent`, {count:,} documents, {cache_mb(count)} MB "
            f"of cache, {counted(rounds, 'round')})",
            table(["Call", "Files", *KINDS], read, labels=2),
            f"**Writes, CPU time in µs** (after compaction, no fsync, {counted(rounds, 'round')})",
            table(["Call", *KINDS], written),
        ]
    )


def summary(results: Results, count: int) -> str:
    rows = [[title, *cells(results[LOADED][title])] for title in HEADLINES]
    return (
        f"{table(['Call', *KINDS], rows)}\n\n"
        f"CPU time in µs, with {count:,} documents and {cache_mb(count)} MB of cache."
    )


def main(arguments: list[str] | None = None) -> None:
    parser = parser_for(__spec__, __doc__)
    add_rounds(parser, 5)
    options = parser.parse_args(arguments)
    progress("cold reads")
    results = measure(options.count, options.rounds, options.dir)
    print(cold_tables(results, options.count, options.rounds))


if __name__ == "__main__":
    main()
