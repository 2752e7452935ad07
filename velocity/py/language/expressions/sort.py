"""Sorting of documents, or of objects in a list, by the values at paths."""

import sys
from collections.abc import Callable, Iterable
from itertools import chain, islice, repeat
from operator import itemgetter
from typing import Any

from velocity._core.document import EMPTY_LIST_KEY
from velocity._core.limits import Growth, LongList, check, held, is_bounded
from velocity.py.language.expressions.values import (
    MISSING,
    Fields,
    checked_mapping,
    checked_path,
    fail,
    leaves,
)
from velocity.py.values.ordering import as_integer, is_integer, order_key
from velocity.py.values.sorting import BLOCK, in_order

_EMPTY_LIST_KEYS = EMPTY_LIST_KEY, bytes(255 - byte for byte in EMPTY_LIST_KEY)  # by `descending`


Order = tuple[tuple[str, int], ...]


class Sort:
    """A compiled stable sort. A list sorts by its minimum, or by its maximum if descending."""

    def __init__(self, location: str, spec: Any) -> None:
        fields = checked_mapping(location, spec, "a dict of paths with 1 or -1")
        if not fields:
            fail(location, "at least one sort field is required")
        self._paths: list[tuple[list[str], int]] = []
        for path, direction in fields.items():
            parts = checked_path(location, path)
            sign = as_integer(direction)
            if not is_integer(sign) or sign not in (1, -1):
                fail(location, f"the direction of {path!r} must be 1 or -1, got {direction!r:.80}")
            self._paths.append((parts, sign))

    @property
    def order(self) -> Order:
        """The sort as (path, direction) pairs, for the planner."""
        return tuple((".".join(parts), direction) for parts, direction in self._paths)

    def key(self, document: Fields) -> bytes:
        key = b""
        for parts, direction in self._paths:
            key += _key(document, parts, direction)
        return key

    def __call__(self, documents: Iterable[Fields], limit: int | None = None) -> list[Fields]:
        return sorted_first(documents, self.key, limit)


def sorted_first[T](items: Iterable[T], key: Callable[[T], bytes], limit: int | None) -> list[T]:
    """Return the first `limit` items in the order of their keys, within the limits of the call."""
    key_of = key
    if is_bounded():
        growth = Growth()

        def key_of(item: T) -> bytes:
            check()
            growth.check()
            return key(item)

        rest = iter(items)
        items = chain(held(islice(rest, limit and min(limit, sys.maxsize))), rest)
    if limit is not None and limit < BLOCK:
        from heapq import nsmallest  # most pipelines do not get here

        return nsmallest(limit, items, key=key_of)
    return in_order(items, key_of) if limit is None else _first(items, key_of, limit)


def _first[T](items: Iterable[T], key: Callable[[T], bytes], limit: int) -> list[T]:
    """Like `heapq.nsmallest`, which would end with one long sort."""
    pairs, most = ((key(item), item) for item in items), min(limit, sys.maxsize)
    best: list[tuple[bytes, T]] = []
    while more := LongList(islice(pairs, most)):
        best = LongList(islice(in_order(chain(best, more), itemgetter(0)), most))
    return LongList(item for _, item in best)


def sort_key(document: Fields, order: Order) -> bytes:
    """Return a document's key for the validated sort of a `find`."""
    return b"".join(_key(document, path.split("."), direction) for path, direction in order)


def _key(document: Fields, parts: list[str], direction: int) -> bytes:
    """Return the sort key of the value at a path. A missing value sorts as None."""
    descending = direction < 0
    if len(parts) == 1 and type(document) is dict:
        value = document.get(parts[0])
        if not isinstance(value, list) and value is not MISSING:
            return order_key(value, descending)
    keys: list[bytes] = []
    for leaf in leaves(document, parts, sorting=True) or [MISSING]:
        if isinstance(leaf, list):
            keys += (
                map(order_key, leaf, repeat(descending)) if leaf else [_EMPTY_LIST_KEYS[descending]]
            )
        else:
            keys.append(order_key(None if leaf is MISSING else leaf, descending))
    return min(keys)
