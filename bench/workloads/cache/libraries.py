"""VelocityDB as a cache, compared with Python's cache libraries: hit ratios, get and put times.

    python -m bench.workloads.cache.libraries [--memory 1MB] [--documents N] [--accesses N]

VelocityDB is limited by `max_memory`. The others hold as many entries as it does on average when
full. diskcache can limit only its file size, so it is left out of the traces. A miss puts the
document. Times are CPU time of the calling thread, in interleaved blocks of 20 ms. Each put adds a
new key to a full cache. Only diskcache and VelocityDB copy their values.
"""

from __future__ import annotations

import argparse
import gc
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack
from functools import partial
from itertools import count, islice
from statistics import fmean, median
from typing import Any, NamedTuple

import velocity
from bench.harness.data import Access, Zipf, document, document_id
from bench.workloads.cache.hit_ratios import mixed
from velocity.py.config.sizes import size_of

ROUNDS = 15
BLOCK_S = 0.02
CALLS_PER_SAMPLE = 200  # calls between two reads of the clock


class Cache(NamedTuple):
    get: Callable[[str], Any]
    put: Callable[[str, Any], Any]


def velocity_cache(memory: str, stack: ExitStack) -> Any:
    db = stack.enter_context(velocity.open(max_memory=memory, evict=True))
    return db.create_collection("cache")


def caches(entries: int, memory: str, stack: ExitStack) -> Iterator[tuple[str, Cache]]:
    """Yield an empty cache of each library."""
    import cachebox
    import cachetools
    import diskcache
    import theine

    cache = velocity_cache(memory, stack)
    yield "VelocityDB", Cache(cache.get, cache.put)
    for name in "LRUCache", "LFUCache":
        tools = getattr(cachetools, name)(entries)
        yield f"cachetools {name}", Cache(tools.get, tools.__setitem__)
    tlfu = theine.Cache(entries)
    yield "theine", Cache(lambda id: tlfu.get(id)[0], tlfu.set)
    for name in "LRUCache", "LFUCache":
        box = getattr(cachebox, name)(entries)
        yield f"cachebox {name}", Cache(box.get, box.insert)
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


def timed(call: Callable[[int], Any], numbers: Iterator[int]) -> float:
    """Return the microseconds per call, measured over one block."""
    spent = calls = 0.0
    while spent < BLOCK_S:
        some = list(islice(numbers, CALLS_PER_SAMPLE))
        started = time.thread_time()
        for number in some:
            call(number)
        spent += time.thread_time() - started
        calls += CALLS_PER_SAMPLE
    return spent / calls * 1e6


def get(cache: Cache, number: int) -> None:
    cache.get(document_id(number))


def put(cache: Cache, number: int) -> None:
    cache.put(document_id(number), document(number))


def times(named: dict[str, Cache], entries: int) -> dict[str, tuple[float, float]]:
    """Return the median times of get and put, minus the time to create IDs and documents."""
    cases = {**named, "": Cache(lambda id: None, lambda id, value: None)}
    numbers = {name: count(1_000_000) for name in cases}
    for name, cache in cases.items():
        for number in islice(numbers[name], 2 * entries):
            put(cache, number)
    samples: dict[str, list[tuple[float, float]]] = {name: [] for name in cases}
    gc.disable()
    for _ in range(ROUNDS):
        for name, cache in cases.items():
            written = timed(partial(put, cache), numbers[name])
            last = next(numbers[name])
            resident = (last - 1 - n * 7 % (entries // 50) for n in count())
            samples[name].append((timed(partial(get, cache), resident), written))
    gc.enable()
    base = [median(column) for column in zip(*samples.pop(""))]
    return {
        name: tuple(median(column) - overhead for column, overhead in zip(zip(*rounds), base))
        for name, rounds in samples.items()
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0] if __doc__ else None)
    parser.add_argument("--memory", default="1MB")
    parser.add_argument("--documents", type=int, default=30_000)
    parser.add_argument("--accesses", type=int, default=150_000)
    options = parser.parse_args()
    zipf: Access = Zipf(options.documents)
    traces = {
        "Zipf 0.99": zipf.take(options.accesses),
        "Zipf and scans": mixed(options.documents, options.accesses),
    }
    entries = max(mean_entries(options.memory, trace) for trace in traces.values())
    rows: dict[str, list[str]] = {}
    for trace in traces.values():
        with ExitStack() as stack:
            for name, cache in caches(entries, options.memory, stack):
                ratio = "" if name == "diskcache" else f"{hit_ratio(cache, trace):.1f}"
                rows.setdefault(name, []).append(ratio)
    with ExitStack() as stack:
        for name, both in times(dict(caches(entries, options.memory, stack)), entries).items():
            rows[name] += [f"{each:.2f}" for each in both]
    print(f"{entries:,} entries of {options.documents:,}\n")
    print("| | " + " | ".join(f"hits, {name}, %" for name in traces) + " | get, µs | put, µs |")
    print("| --- |" + " ---: |" * (len(traces) + 2))
    for name, cells in rows.items():
        print(f"| {name} | " + " | ".join(cells) + " |")


if __name__ == "__main__":
    main()
