"""Compare VelocityDB as a cache with Python's cache libraries: hit ratio and latency.

    python -m bench.workloads.cache.libraries [--memory 1MB] [--documents N] [--accesses N]

VelocityDB is limited by `max_memory`. The others hold as many entries as it does on average when
full. diskcache can limit only its file size, so it has no hit ratios. After a miss, the document
is put. Latency is the CPU time of the calling thread, in a new process for each round. Each
timed put adds a new key to a full cache. Only diskcache and VelocityDB copy their values.
"""

import argparse
from collections.abc import Iterable
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from statistics import fmean, median

from bench.harness.command import require_release_build
from bench.harness.data import Access, Zipf, document, document_id
from bench.harness.interpreters import call_with, version_of
from bench.harness.rounds import Rounds
from bench.harness.tables import VELOCITY, counted, latency_cell, table
from bench.workloads.cache import trial
from bench.workloads.cache.hit_ratios import mixed
from bench.workloads.cache.trial import Capacity, Library, velocity_cache
from velocity.py.config.values import size_of

PEERS = ("cachetools", "cachebox", "theine", "diskcache")
MEMORY, DOCUMENTS, ACCESSES = "1MB", 30_000, 150_000
LIBRARIES = [
    Library(None),
    *(
        Library(package, policy)
        for package in ("cachetools", "cachebox")
        for policy in ("LRUCache", "LFUCache")
    ),
    Library("theine"),
    Library("diskcache"),
]


@dataclass
class Results:
    entries: int
    documents: int
    rounds: int
    misses: dict[str, Rounds]  # percent, by trace and cache
    times: dict[str, tuple[float, ...]]  # ns of get and put, by cache


def mean_entries(memory: int, trace: Iterable[int]) -> int:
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


def measure(
    memory: str = MEMORY,
    documents: int = DOCUMENTS,
    accesses: int = ACCESSES,
    rounds: int = 5,
    block_s: float = 0.02,
) -> Results:
    zipf: Access = Zipf(documents)
    traces = {"Zipf 0.99": zipf.take(accesses), "Zipf and scans": mixed(documents, accesses)}
    size = size_of(memory)
    capacity = Capacity(max(mean_entries(size, trace) for trace in traces.values()), size)
    installed = [each for each in LIBRARIES if each.package is None or version_of(each.package)]
    misses: dict[str, Rounds] = {title: {} for title in traces}
    samples: dict[str, list[tuple[float, float]]] = {each.name: [] for each in installed}
    for library in rounds * installed:
        call = partial(call_with, library.package)
        samples[library.name].append(call(trial.times, library, capacity, block_s))
        if library.package != "diskcache":
            for title, trace in traces.items():
                ratio = call(trial.miss_ratio, library, capacity, trace)
                misses[title].setdefault(library.name, []).append(ratio)
    times = {name: tuple(map(median, zip(*each))) for name, each in samples.items()}
    return Results(capacity.entries, documents, rounds, misses, times)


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
