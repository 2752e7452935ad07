"""Determines the key ranges and the order that an index provides for a filter and a sort.

Ranges are in index order. If the fields that precede the sort fields are each restricted to several
values, every range is sorted by the following fields, and the ranges are merged (MongoDB's "explode
for sort").

In a multikey index a document has one entry per array element, in at most one field, and that field
cannot provide an order. An equality range on the field contains at most one of those entries. When
ranges are merged, a document's entries are identical after the prefix, and the core returns it
once.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from itertools import product
from math import prod

from velocity._core.engine import AFTER, MERGED_MAX, Index
from velocity.py.embedded.planner.index_bounds import Range, range_of, value_key
from velocity.py.language.conditions import Conditions

RANGES_MAX = 1_000  # per index; a filter with more combinations uses fewer fields

ALL_FIELDS = 0xFFFFFFFF  # the bits of multikey_fields that represent fields

Sort = Sequence[tuple[str, int]]


@dataclass(frozen=True)
class UsableIndex:
    """An index that a plan may use. `where` is the filter of a partial index."""

    index: Index
    fields: list[tuple[str, int]]
    unique: bool
    where: Conditions | None


@dataclass
class IndexUse:
    """The ranges to read from one index, and their properties."""

    multikey: int  # the index's multikey_fields
    ranges: list[Range]  # sorted
    used: set[str]  # the paths whose conditions produced the ranges
    exact: bool  # the ranges are equivalent to those conditions
    values: list[int]  # the number of values for each leading equality field
    exact_for_null: bool = True  # `exact` does not depend on whether a value is null
    ordered: bool = False  # documents are returned in the requested order
    reverse: bool = False  # the index is read backwards
    merged: int = 0  # the number of prefix fields if the ranges are merged, else 0
    prefixes: list[int] | None = None  # if merged, the size of each range's prefix

    @property
    def has_duplicates(self) -> bool:
        """Whether a document can appear more than once."""
        single = [at < self.merged or values == 1 for at, values in enumerate(self.values)]
        return (self.multikey & ALL_FIELDS) >> len(single) > 0 or any(
            self.multikey >> at & 1 and not once for at, once in enumerate(single)
        )

    @property
    def cacheable(self) -> bool:
        """Whether a filter with the same number of other values would use the index identically."""
        if self.has_duplicates or not self.exact_for_null:
            return False
        if self.merged:
            return prod(self.values) <= MERGED_MAX
        return len(self.ranges) == 1 and all(values == 1 for values in self.values)


def use_of(index: UsableIndex, conditions: Conditions, sort: Sort, merge: bool = True) -> IndexUse:
    """Return how to use an index. `merge` allows merging ranges to provide the order."""
    multikey = index.index.multikey_fields
    order = _order_of(index, conditions, sort, multikey)
    reverse, merged = order or (False, 0)
    use, prefixes = _ranges_of(index, conditions, multikey, merged)
    if order is None:
        return use
    if merged and use.ranges:
        if not merge or len(use.values) < merged or len(use.ranges) > MERGED_MAX:
            return use
        use.merged, use.prefixes = merged, prefixes
    use.ordered, use.reverse = True, reverse
    return use


def _ranges_of(
    index: UsableIndex, conditions: Conditions, multikey: int, merged: int
) -> tuple[IndexUse, list[int]]:
    """Return the ranges of the index, and the size of the merge prefix of each."""
    heads = [(b"", 0)]  # the start of each range, and the size of its prefix
    tail: Range | None = (b"", AFTER)
    use = IndexUse(multikey, [], set(), True, [])
    for at, (path, direction) in enumerate(index.fields):
        limits = conditions.paths.get(path)
        if limits is None or not limits.usable:
            break
        if limits.all_types and limits.bounded and multikey >> at & 1:
            break  # the entries are array elements
        if limits.equal is not None:
            keys = sorted({value_key(value, direction) for value in limits.equal})
            if "." in path and multikey >> at & 1:
                # An array without the path is indexed as null, but does not equal null.
                use.exact_for_null = False
                use.exact = use.exact and None not in limits.equal
            if len(heads) * len(keys) > RANGES_MAX:
                use.exact = False
                break
            heads = [
                (head + key, prefix + len(key) if at < merged else prefix)
                for (head, prefix), key in product(heads, keys)
            ]
            use.used.add(path)
            use.values.append(len(limits.equal))
            continue
        use.used.add(path)
        if multikey >> at & 1 and limits.low and limits.high:
            # Different elements may satisfy the lower and the upper bound.
            limits, use.exact = replace(limits, high=None), False
        tail = range_of(limits.low, limits.high, direction, limits.all_types)
        break
    if tail is None:
        return use, []
    heads.sort()
    use.ranges = [(head + tail[0], head + tail[1]) for head, _ in heads]
    return use, [prefix for _, prefix in heads]


def _order_of(
    index: UsableIndex, conditions: Conditions, sort: Sort, multikey: int
) -> tuple[bool, int] | None:
    """Return how the index provides the requested order, or None if it does not.

    The result is whether to read it backwards, and the number of prefix fields if they have several
    values, else 0.
    """
    fields = index.fields
    arrays = {path for at, (path, _) in enumerate(fields) if multikey >> at & 1}
    if any(path in arrays for path, _ in sort):
        return None
    # Only indexed paths are known not to hold an array, where one element may match the value.
    constants = conditions.constants().keys() & {path for path, _ in fields}
    left = [(path, direction) for path, direction in sort if path not in constants]
    if not left:
        return False, 0
    paths = [path for path, _ in fields]
    start = paths.index(left[0][0]) if left[0][0] in paths else len(paths)
    if paths[start : start + len(left)] != [path for path, _ in left]:
        return None
    front = [conditions.paths.get(path) for path in paths[:start]]
    values = [len(limits.equal) for limits in front if limits and limits.equal is not None]
    if len(values) < start:
        return None
    directions = zip(fields[start:], left, strict=False)
    reversals = {direction != wanted for (_, direction), (_, wanted) in directions}
    if len(reversals) > 1:
        return None
    return reversals.pop(), 0 if set(values) <= {1} else start
