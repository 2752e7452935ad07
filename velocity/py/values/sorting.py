"""Sorts any number of items in short steps, between which other threads can run.

`sorted` holds the GIL throughout, for seconds if there are millions. This is a sample sort: it
sorts runs of the input, and then merges the parts of all runs that lie between two sampled keys.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import islice
from typing import Any

from velocity._core.limits import LongList, check

BLOCK = 1 << 14  # items of one step
SAMPLES = 32  # keys of each run
_SIZED = list, dict, set


def in_order[T](items: Iterable[T], key: Callable[[T], Any] | None = None) -> list[T]:
    """Return what `sorted` does. A long result is a LongList, so it must not become a value."""
    if isinstance(items, _SIZED) and len(items) < BLOCK:
        return sorted(items, key=key)
    rest = iter(items)
    first = list(islice(rest, BLOCK))
    if len(first) < BLOCK:
        first.sort(key=key)
        return first
    unsorted = LongList(first)
    while some := list(islice(rest, BLOCK)):
        unsorted += some
    keys = unsorted if key is None else _keys(unsorted, key)
    ordered: list[T] = LongList()
    for positions in _merged(_runs(keys), keys):
        check()
        ordered += map(unsorted.__getitem__, positions)
    return ordered


def _keys[T](items: list[T], key: Callable[[T], Any]) -> list[Any]:
    keys: list[Any] = LongList()
    for start in range(0, len(items), BLOCK):
        keys += map(key, items[start : start + BLOCK])
    return keys


def _runs(keys: Sequence[Any]) -> list[list[int]]:
    """Split the positions of the keys into blocks, and sort each."""
    runs = []
    for start in range(0, len(keys), BLOCK):
        check()
        runs.append(sorted(range(start, min(start + BLOCK, len(keys))), key=keys.__getitem__))
    return runs


def _merged(runs: list[list[int]], keys: Sequence[Any]) -> Iterator[list[int]]:
    """Empty the runs, and yield their positions in the order of the keys, about a block at a time.

    Any number of keys can equal a bound. They need no sort, since the runs are in input order.
    """
    from bisect import bisect_left, bisect_right  # deferred: often unused

    key_at = keys.__getitem__
    samples = in_order(keys[at] for run in runs for at in run[:: BLOCK // SAMPLES])
    for bound in samples[SAMPLES::SAMPLES]:
        below = []
        for run in runs:
            below += _taken(run, bisect_left(run, bound, key=key_at))
        yield sorted(below, key=key_at)
        equal = (_taken(run, bisect_right(run, bound, key=key_at)) for run in runs)
        yield from filter(None, equal)
    yield sorted((at for run in runs for at in run), key=key_at)


def _taken(run: list[int], count: int) -> list[int]:
    first = run[:count]
    del run[:count]
    return first
