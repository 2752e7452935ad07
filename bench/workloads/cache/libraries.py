"""Compare VelocityDB as a cache with Python's cache libraries: hit ratio and latency.

    python -m bench.workloads.cache.libraries [--memory 1MB] [--documents N] [--accesses N]

VelocityDB is limited by `max_memory`. The others hold as many entries as it does on average when
full. diskcache can limit only its file size, so it has no hit ratios. After a miss, the document
is put. Latency is the CPU time of the calling thread, in interleaved blocks. Each timed put adds a
new key to a full cache. Only diskcache and VelocityDB copy their values.
"""

import argparse
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from importlib.util import find_spec
from itertools import count, islice
from statistics import fmean, median
from typing import Any, NamedTuple

import velocity
from bench.harness.command import require_release_build
from bench.harness.data import Access, Zipf, document, document_id, pairs
from bench.harness.rounds import Rounds
from bench.harness.tables import VELOCITY, counted, latency_cell, table
from bench.harness.timing import collector_off
from bench.workloads.cache.hit_ratios import mixed
from velocity.py.config.values import size_of

PEERS = ("cachetools", "cachebox", "theine", "diskcache")
MEMORY, DOCUMENTS, ACCESSES = "1MB", 30_000, 150_000
CALLS_PER_SAMPLE = 200  # calls between two reads of the clock


class Cache(NamedTuple):
    get: Callable[[str], Any]
    put: Callable[[str, Any], Any]


@dataclass
class Results:
    entries: int
    documents: int
    rounds: int
    misses: dict[str, Rounds]  # percent, by trace and cache
    times: dict[str, tuple[float, ...]]  # ns of get and put, by cache


def velocity_cache(memory: str, stack: ExitStack) -> Any:
    db = stack.enter_context(velocity.open(max_memory=memory, evict=True))
    return db.create_collection("cache")


def caches(entries: int, memory: str, stack: ExitStack) -> Iterator[tuple[str, Cache]]:
    """Yield an empty cache of each installed library."""
    cache = velocity_cache(memory, stack)

    def get(id: str) -> Any:
        found = cache.get(id)
        return None if found is None else found.to_dict()

    yield VELOCITY, Cache(get, cache.put)
    if find_spec("cachetools"):
        import cachetools

        for name in "LRUCache", "LFUCache":
            tools = getattr(cachetools, name)(entries)
            yield f"cachetools `{name}`", Cache(tools.get, tools.__setitem__)
    if find_spec("cachebox"):
        import cachebox

        for name in "LRUCache", "LFUCache":
            box = getattr(cachebox, name)(entries)
            yield f"cachebox `{name}`", Cache(box.get, box.insert)
    if find_spec("theine"):
        import theine

        tlfu = theine.Cache(entries)
        yield "theine", Cache(lambda id: tlfu.get(id)[0], tlfu.set)
    if find_spec("diskcache"):
        import diskcache

        folder = stack.enter_context(tempfile.TemporaryDirectory())
        disk = stack.enter_context(diskcache.Cache(folder, size_limit=size_of(memory)))
        yield "diskcache", Cache(disk.get, disk.set)


def hit_ratio(cache: Cache, trace: Iterable[int]) -> float:
    hits = total = 0
    for number in trace:
        id = document_id(number)
        total += 1
        if cache.get(id) is None:
            cache.put(id, document(number))
        else:
            hits += 1
    return 100 * hits / total


def mean_entries(memory: str, trace: Iterable[int]) -> int:
    """Return the mean number of documents in VelocityDB during a trace, from the first eviction."""
    sizes: list[int] = []
    with ExitStack() as stack:
        cache = velocity_cache(memory, stack)
        for number in trace:
            before = len(cache)
            if cache.get(document_id(number)) is None:
                cache.put(document_id(number), document(number))
                if sizes or len(cache) <= before:
                    sizes.append(len(cache))
        return round(fmean(sizes)) if sizes else len(cache)


def timed(call: Callable[..., Any], arguments: Iterator[tuple[Any, ...]], block_s: float) -> float:
    """Return the nanoseconds per call in one block. Building the arguments is not timed."""
    spent = calls = 0.0
    while spent < block_s:
        chunk = list(islice(arguments, CALLS_PER_SAMPLE))
        started = time.thread_time()
        for each in chunk:
            call(*each)
        spent += time.thread_time() - started
        calls += CALLS_PER_SAMPLE
    return spent / calls * 1e9


def times(
    named: dict[str, Cache], entries: int, rounds: int, block_s: float
) -> dict[str, tuple[float, ...]]:
    """Return the median nanoseconds of get and put."""
    numbers = {name: count(1_000_000) for name in named}
    for name, cache in named.items():
        for id, fields in pairs(islice(numbers[name], 2 * entries)):
            cache.put(id, fields)
    samples: dict[str, list[tuple[float, float]]] = {name: [] for name in named}
    with collector_off():
        for name, cache in [*named.items()] * rounds:
            written = timed(cache.put, pairs(numbers[name]), block_s)
            last = next(numbers[name])
            resident = ((document_id(last - 1 - n * 7 % (entries // 50)),) for n in count())
            samples[name].append((timed(cache.get, resident, block_s), written))
    return {name: tuple(map(median, zip(*each))) for name, each in samples.items()}


def measure(
    memory: str = MEMORY,
    documents: int = DOCUMENTS,
    accesses: int = ACCESSES,
    rounds: int = 5,
    block_s: float = 0.02,
) -> Results:
    zipf: Access = Zipf(documents)
    traces = {"Zipf 0.99": zipf.take(accesses), "Zipf and scans": mixed(documents, accesses)}
    entries = max(mean_entries(memory, trace) for trace in traces.values())
    misses: dict[str, Rounds] = {title: {} for title in traces}
    for title, trace in rounds * list(traces.items()):
        with ExitStack() as stack:
            for name, cache in caches(entries, memory, stack):
                if name != "diskcache":
                    misses[title].setdefault(name, []).append(100 - hit_ratio(cache, trace))
    with ExitStack() as stack:
        measured = times(dict(caches(entries, memory, stack)), entries, rounds, block_s)
    return Results(entries, documents, rounds, misses, measured)


def libraries_table(results: Results) -> str:
    columns = {f"Misses, {trace}": each for trace, each in results.misses.items()}
    for at, call in enumerate(("`get`", "`put`")):
        columns[call] = {name: [both[at] / 1e3] for name, both in results.times.items()}

    def cell(name: str, column: Rounds) -> str:
        ours = None if name == VELOCITY else column[VELOCITY]
        return latency_cell(column[name], ours, unit=1) if name in column else ""

    rows = [[name, *(cell(name, each) for each in columns.values())] for name in results.times]
    head = ["Cache", *columns]
    return (
        f"**Misses in percent, and CPU time in µs per call** (`memory-only`, {results.entries:,}"
        f" of {results.documents:,} documents fit, {counted(results.rounds, 'round')})\n\n"
        f"{table(head, rows)}"
    )


def main(arguments: list[str] | None = None) -> None:
    require_release_build()
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    add = parser.add_argument
    add("--memory", default=MEMORY, help="VelocityDB's max_memory (default: %(default)s)")
    add("--documents", type=int, default=DOCUMENTS, help="distinct keys (default: %(default)s)")
    add("--accesses", type=int, default=ACCESSES, help="trace length (default: %(default)s)")
    options = parser.parse_args(arguments)
    print(libraries_table(measure(options.memory, options.documents, options.accesses)))


if __name__ == "__main__":
    main()
