"""Holds and sorts the rows of a stage: in memory while they fit, and otherwise in a file."""

import sys
from collections.abc import Callable, Iterable, Sequence
from itertools import chain, islice
from math import inf
from operator import itemgetter

from velocity._core.limits import LongList, checked, fill, size_of
from velocity.py.language.expressions.sort import sorted_first
from velocity.py.language.workspace import Workspace
from velocity.py.values.sorting import in_order

_ENTRY_BYTES = 140  # of a row in a sort, in addition to the row and its key
_ROWS_SHARE = 0.75  # of the memory of a full sort; the rest is for the keys
_TRIM_SLACK = 16  # rows beyond twice the limit, so that a small one is not sorted for each row

_key_of, _row_of, _size_of, _pair_of = itemgetter(0), itemgetter(1), itemgetter(2), itemgetter(0, 1)


def spooled[T](rows: Iterable[T], workspace: Workspace) -> Sequence[T]:
    """Read all rows, so that they can be read again."""
    kept: list[T] = LongList()
    rest = iter(rows)
    if fill(kept, rest, workspace.memory if workspace.may_spill else inf):
        return kept
    from velocity.py.language.aggregate.spill import SpilledRows

    return SpilledRows(chain(kept, rest))


def sorted_rows[T](
    rows: Iterable[T], key: Callable[[T], bytes], limit: int | None, workspace: Workspace
) -> Iterable[T]:
    """Return the first `limit` rows (None: all) of a stable sort. They can be read repeatedly."""
    if not workspace.may_spill:
        return sorted_first(rows, key, limit)
    if limit is not None:
        return _first_rows(rows, key, min(limit, sys.maxsize), workspace.memory)
    kept: list[T] = LongList()
    rest = iter(rows)
    if fill(kept, rest, workspace.memory * _ROWS_SHARE):
        return sorted_first(kept, key, None)
    return _spilled(((key(row), row) for row in chain(kept, rest)), sys.maxsize)


def _spilled[T](pairs: Iterable[tuple[bytes, T]], wanted: int) -> Iterable[T]:
    from velocity.py.language.aggregate.spill import SpilledSort

    return SpilledSort(pairs, wanted)


def _first_rows[T](
    rows: Iterable[T], key: Callable[[T], bytes], wanted: int, memory: float
) -> Iterable[T]:
    entries: list[tuple[bytes, T, int]] = LongList()  # key, row and size
    cutoff: bytes | None = None  # `wanted` rows have this key or a lower one
    total, rest = 0, iter(checked(rows))
    for row in rest:
        own = key(row)
        if cutoff is not None and own >= cutoff:
            continue
        size = size_of(row) + len(own) + _ENTRY_BYTES
        entries.append((own, row, size))
        total += size
        is_full = total > memory
        if len(entries) > (wanted if is_full else 2 * wanted + _TRIM_SLACK):
            entries = _lowest(entries, wanted)
            cutoff, total = entries[-1][0], sum(map(_size_of, entries))
        if is_full and total > memory / 2:  # it would have to be trimmed too often
            pairs = chain(map(_pair_of, entries), ((key(each), each) for each in rest))
            return _spilled(pairs, wanted)
    return LongList(map(_row_of, checked(_lowest(entries, wanted))))


def _lowest[T](entries: list[tuple[bytes, T, int]], wanted: int) -> list[tuple[bytes, T, int]]:
    return LongList(islice(in_order(entries, _key_of), wanted))
