"""One round of one cache library. libraries.py runs each in a process of its own."""

import tempfile
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack
from importlib import import_module
from itertools import count, islice
from typing import Any, NamedTuple

from bench.harness.data import document, document_id, pairs
from bench.harness.tables import VELOCITY
from bench.harness.timing import collector_off

CALLS_PER_SAMPLE = 200  # calls between two reads of the clock


class Library(NamedTuple):
    package: str | None  # None for VelocityDB
    policy: str = ""  # its class, if the package has several

    @property
    def name(self) -> str:
        return f"{self.package} `{self.policy}`" if self.policy else self.package or VELOCITY


class Capacity(NamedTuple):
    entries: int
    memory: int  # bytes, for the libraries that cannot limit their entries


class Cache(NamedTuple):
    get: Callable[[str], Any]
    put: Callable[[str, Any], Any]


def velocity_cache(memory: int, stack: ExitStack) -> Any:
    import velocity

    db = stack.enter_context(velocity.open(max_memory=f"{memory}B", evict=True))
    return db.create_collection("cache")


def empty_cache(library: Library, capacity: Capacity, stack: ExitStack) -> Cache:
    if library.package is None:
        cache = velocity_cache(capacity.memory, stack)

        def get(id: str) -> Any:
            found = cache.get(id)
            return None if found is None else found.to_dict()

        return Cache(get, cache.put)
    module = import_module(library.package)
    if library.package == "theine":
        tlfu = module.Cache(capacity.entries)
        return Cache(lambda id: tlfu.get(id)[0], tlfu.set)
    if library.package == "diskcache":
        folder = stack.enter_context(tempfile.TemporaryDirectory())
        disk = stack.enter_context(module.Cache(folder, size_limit=capacity.memory))
        return Cache(disk.get, disk.set)
    mapping = getattr(module, library.policy)(capacity.entries)
    put = mapping.insert if library.package == "cachebox" else mapping.__setitem__
    return Cache(mapping.get, put)


def miss_ratio(library: Library, capacity: Capacity, trace: Iterable[int]) -> float:
    """Return the misses in percent."""
    misses = total = 0
    with ExitStack() as stack:
        cache = empty_cache(library, capacity, stack)
        for number in trace:
            id = document_id(number)
            total += 1
            if cache.get(id) is None:
                cache.put(id, document(number))
                misses += 1
    return 100 * misses / total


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


def times(library: Library, capacity: Capacity, block_s: float) -> tuple[float, float]:
    """Return the nanoseconds of get and put in a full cache."""
    numbers, entries = count(1_000_000), capacity.entries
    with ExitStack() as stack, collector_off():
        cache = empty_cache(library, capacity, stack)
        for id, fields in pairs(islice(numbers, 2 * entries)):
            cache.put(id, fields)
        written = timed(cache.put, pairs(numbers), block_s)
        last = next(numbers)
        resident = ((document_id(last - 1 - n * 7 % (entries // 50)),) for n in count())
        return timed(cache.get, resident, block_s), written
