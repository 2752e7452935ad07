"""Finds the first processes of a queue that fit an executor, without comparing each of them.

No sort order answers limits on several resources at once, so this is a range-encoded bitmap index.
The processes are divided into runs, and a search costs one bisection per run and limited resource.
"""

from bisect import bisect_right
from collections.abc import Iterator, Sequence
from heapq import merge
from itertools import islice
from operator import le
from typing import NamedTuple

from velocity._core.engine import before_commit_wait

RUN_MAX = 2048  # entries; the bitmaps of a run grow with the square of its length
RECENT_MAX = 64  # entries that are in no run yet

Key = tuple[str | None, str]  # an executor's name or None for any, and a location or "" for any


def keys_of_process(names: Sequence[str] | None, location: str) -> frozenset[Key]:
    return frozenset([(name, location) for name in names] if names else [(None, location)])


def keys_of_executor(name: str, location: str) -> frozenset[Key]:
    """An executor may run the processes with which it shares a key. `location` is case-folded."""
    return frozenset([(None, ""), (name, ""), (None, location), (name, location)])


class Entry(NamedTuple):
    """A waiting process. Entries sort in queue order."""

    prioritytime: int
    sequence: int
    id: str
    is_in_graph: bool
    keys: tuple[Key, ...]
    sizes: tuple[int, ...]


class _Run:
    """Sorted entries, which can only be removed. Bit n of each bitmap stands for entry n."""

    def __init__(self, entries: list[Entry]) -> None:
        self._entries = entries
        self.present = (1 << len(entries)) - 1
        self._by_key: dict[Key, int] = {}
        for at, entry in enumerate(entries):
            for key in entry.keys:
                self._by_key[key] = self._by_key.get(key, 0) | 1 << at
        self._by_size = [_at_most(sizes) for sizes in zip(*(each.sizes for each in entries))]

    def matches(self, keys: frozenset[Key], limits: Sequence[int]) -> int:
        bitmap = 0
        for key in keys:
            bitmap |= self._by_key.get(key, 0)
        for limit, (sizes, bitmaps) in zip(limits, self._by_size):
            bitmap &= bitmaps[bisect_right(sizes, limit)]
            if not bitmap:
                break
        return bitmap & self.present

    def entries(self, bitmap: int) -> Iterator[Entry]:
        while bitmap:
            lowest = bitmap & -bitmap
            yield self._entries[lowest.bit_length() - 1]
            bitmap ^= lowest


def _at_most(sizes: Sequence[int]) -> tuple[list[int], list[int]]:
    """Return the sorted distinct sizes, and for each n the bitmap of the n smallest of them."""
    if min(sizes) == max(sizes):
        return [sizes[0]], [0, (1 << len(sizes)) - 1]
    bitmaps, bitmap = {}, 0
    for at in sorted(range(len(sizes)), key=sizes.__getitem__):
        bitmaps[sizes[at]] = bitmap = bitmap | 1 << at
    return list(bitmaps), [0, *bitmaps.values()]


class DemandIndex:
    """Entries by id. Not thread-safe."""

    def __init__(self) -> None:
        self._runs: list[_Run] = []
        self._positions: dict[str, tuple[_Run, int]] = {}
        self._recent: dict[str, Entry] = {}

    def __len__(self) -> int:
        return len(self._positions) + len(self._recent)

    def put(self, entry: Entry) -> None:
        self.discard(entry.id)
        self._recent[entry.id] = entry

    def discard(self, id: str) -> None:
        if position := self._positions.pop(id, None):
            run, at = position
            run.present ^= 1 << at
            if not run.present:
                self._runs.remove(run)
        else:
            self._recent.pop(id, None)

    def first(self, keys: frozenset[Key], limits: Sequence[int], count: int) -> list[Entry]:
        """Return the first entries that have one of the keys and no size above its limit."""
        if len(self._recent) > RECENT_MAX:
            self._make_runs()
        recent = [
            each
            for each in self._recent.values()
            if all(map(le, each.sizes, limits)) and not keys.isdisjoint(each.keys)
        ]
        found = [run.entries(bitmap) for run in self._runs if (bitmap := run.matches(keys, limits))]
        return list(islice(merge(sorted(recent), *found), count))

    def _make_runs(self) -> None:
        """Merge the recent entries with the runs that are less than half full."""
        before_commit_wait()
        entries = list(self._recent.values())
        self._recent.clear()
        for run in [each for each in self._runs if each.present.bit_count() < RUN_MAX // 2]:
            self._runs.remove(run)
            entries += run.entries(run.present)
        entries.sort()
        for start in range(0, len(entries), RUN_MAX):
            part = entries[start : start + RUN_MAX]
            run = _Run(part)
            self._runs.append(run)
            self._positions.update((entry.id, (run, at)) for at, entry in enumerate(part))
