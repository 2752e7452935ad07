"""Determines the key ranges and the order that an index provides for a filter and a sort.

Ranges are in index order. If the fields that precede the sort fields are each restricted to several
values, every range is sorted by the following fields, and the ranges are merged (MongoDB's "explode
for sort").

An index that has only the leading fields of the sort provides the order too, and the core sorts the
ties. If each branch of an $or restricts the field that the index is ordered by, as in a keyset
filter, the ranges of the branches are *joined*.

In a multikey index a document has one entry per array element, in at most one field, and that field
cannot provide an order. An equality range on the field contains at most one of those entries. When
ranges are merged, a document's entries are identical after the prefix, and the core returns it
once.
"""

from collections.abc import Sequence
from itertools import product, takewhile

from velocity._core.engine import AFTER, MERGED_MAX, RANGES_MAX, IdIndex, Index
from velocity.py.embedded.planner.index_bounds import Range, disjoint, range_of, value_key
from velocity.py.language.conditions import Conditions, Limits
from velocity.py.language.id_field import ID
from velocity.py.values.sorting import in_order

ALL_FIELDS = 0xFFFFFFFF  # the bits of multikey_fields that represent fields
_UNBOUNDED = b"", AFTER

Sort = Sequence[tuple[str, int]]
Ties = tuple[int, int, int]  # as query_ties in query/query.h
Restriction = list[Limits]  # of leading fields: equalities, of which the last may be a range


class UsableIndex:
    """An index that a plan may use. `where` is the filter of a partial index."""

    __slots__ = ("fields", "index", "unique", "where")

    def __init__(self, index: Index | IdIndex, where: Conditions | None = None) -> None:
        self.index, self.fields, self.unique, self.where = index, index.fields, index.unique, where


class IndexUse:
    """The ranges to read from one index, and their properties."""

    ordered = False  # documents are returned in the requested order, once any ties are sorted
    reverse = False  # the index is read backwards
    ties: Ties | None = None
    merged = 0  # the number of prefix fields if the ranges are merged, else 0
    prefixes: list[int] | None = None  # if merged, the size of each range's prefix
    keyset: Limits | None = None  # of the ids that match in the last restriction
    entries = 0  # in the ranges; the planner counts them

    def __init__(self, index: Index | IdIndex, multikey: int) -> None:
        self.index, self.multikey = index, multikey  # its multikey_fields
        self.ranges: list[Range] = []  # sorted and disjoint
        self.restrictions: list[Restriction] = []  # produced the ranges; several if joined
        self.used: set[str] = set()  # the paths of their limits
        self.covers: set[str] = set()  # those whose conditions the ranges are equivalent to
        self.values: list[int] = []  # the number of values for each leading equality field

    def restrict(self, path: str, limits: Limits, exact: bool) -> None:
        """Record the limits of the next field. `exact`: the ranges are equivalent to them."""
        self.restrictions[0].append(limits)
        self.used.add(path)
        if exact:
            self.covers.add(path)

    @property
    def has_duplicates(self) -> bool:
        """Whether a document can appear more than once."""
        single = [at < self.merged or values == 1 for at, values in enumerate(self.values)]
        return (self.multikey & ALL_FIELDS) >> len(single) > 0 or any(
            self.multikey >> at & 1 and not once for at, once in enumerate(single)
        )


def use_of(index: UsableIndex, conditions: Conditions, sort: Sort, merge: bool = True) -> IndexUse:
    """Return how to use an index. `merge` allows merging ranges to provide the order."""
    multikey = index.index.multikey_fields
    order = _order_of(index, conditions, sort, multikey)
    reverse, merged, tie_end, next_field = order or (False, 0, 0, None)
    use, prefixes = _ranges_of(index, conditions, multikey, merged)
    if order is None:
        return use
    if merged:
        if not merge or len(use.values) < merged or len(use.ranges) > MERGED_MAX:
            return use
        use.merged, use.prefixes = merged, prefixes
    elif sort:
        _join_branches(use, index, conditions)
    use.ordered, use.reverse = True, reverse
    if next_field is not None:
        by_id = next_field[0] == ID and max(map(len, use.restrictions)) <= tie_end
        use.ties = merged, tie_end, next_field[1] if by_id else 0
    return use


def _ranges_of(
    index: UsableIndex, conditions: Conditions, multikey: int, merged: int
) -> tuple[IndexUse, list[int]]:
    """Return the ranges of the index, and the size of the merge prefix of each."""
    heads = [(b"", 0)]  # the start of each range, and the size of its prefix
    tail: Range | None = _UNBOUNDED
    use = IndexUse(index.index, multikey)
    use.restrictions.append([])
    for at, (path, direction) in enumerate(index.fields):
        limits, has_lists = conditions.paths.get(path), multikey >> at & 1
        if limits is None or not limits.usable:
            break
        if limits.equal is None:
            tail = _restrict_to_range(use, path, direction, limits, has_lists)
            break
        keys = in_order({value_key(value, direction) for value in limits.equal})
        if min(len(heads), len(keys)) > 1 and len(heads) * len(keys) > RANGES_MAX:
            break
        heads = [
            (head + key, prefix + len(key) if at < merged else prefix)
            for (head, prefix), key in product(heads, keys)
        ]
        use.values.append(len(limits.equal))
        # An array without the path is indexed as null, but does not equal it.
        has_false_nulls = "." in path and has_lists and None in limits.equal
        use.restrict(path, limits, limits.exact and not has_false_nulls)
    if tail is None:
        return use, []
    heads = in_order(heads)
    use.ranges = [(head + tail[0], head + tail[1]) for head, _ in heads]
    return use, [prefix for _, prefix in heads]


def _restrict_to_range(
    use: IndexUse, path: str, direction: int, limits: Limits, has_lists: int
) -> Range | None:
    """Restrict the field after the equalities, and return its keys. None: nothing matches."""
    if has_lists and limits.all_types:
        return _UNBOUNDED  # the entries are array elements
    if has_lists and limits.low and limits.high and not limits.together:
        # Different elements may satisfy the lower and the upper bound.
        limits = Limits(low=limits.low, exact=False)
    use.restrict(path, limits, limits.exact)
    return range_of(limits.low, limits.high, direction, limits.all_types)


def _join_branches(use: IndexUse, index: UsableIndex, conditions: Conditions) -> None:
    """Narrow the ranges to those of the branches of an $or that all restrict the next field."""
    for path, _ in index.fields[len(use.values) :][:1]:
        for branches in conditions.alternatives:
            if all(path in each.paths and each.paths[path].usable for each in branches):
                parts = [conditions.with_branch(each) for each in branches]
                parts.sort(key=lambda part: ID in part.paths)
                uses = [_ranges_of(index, part, use.multikey, 0)[0] for part in parts]
                use.ranges = disjoint(each for part in uses for each in part.ranges)
                use.restrictions = [part.restrictions[0] for part in uses]
                use.used.add(path)
                use.covers = set()
                ids = parts[-1].paths.get(ID)
                use.keyset = ids if ids is not None and ids.bounded else None
                return


def _order_of(
    index: UsableIndex, conditions: Conditions, sort: Sort, multikey: int
) -> tuple[bool, int, int, tuple[str, int] | None] | None:
    """Return how the index provides the requested order, or None if it does not.

    The result is whether to read it backwards; the number of prefix fields if they have several
    values, else 0; the number of fields up to the last one in the sort; and the first field of the
    sort that the index lacks, if any.
    """
    if not sort:
        return False, 0, 0, None
    fields = index.fields
    # Only indexed paths are known not to hold an array, where one element may match the value.
    scalars = {path for at, (path, _) in enumerate(fields) if not multikey >> at & 1}
    constants = conditions.constants().keys() & scalars
    left = []
    for path, direction in sort:
        if path not in constants:
            left.append((path, direction))
        if path == ID:
            break  # it is unique
    if not left:
        return False, 0, 0, None
    if left[0][0] == ID and sort[0][0] in constants:  # all matches form one tie
        left[:0] = [*takewhile(lambda field: field[0] in constants, fields)][-1:]
    if left[0][0] not in scalars:
        return None
    start = [path for path, _ in fields].index(left[0][0])
    front = [conditions.paths.get(path) for path, _ in fields[:start]]
    values = [len(limits.equal) for limits in front if limits and limits.equal is not None]
    if len(values) < start:
        return None
    sign, end = fields[start][1] * left[0][1], start
    for path, direction in fields[start:]:
        if left[:1] != [(path, direction * sign)] or path not in scalars:
            break
        del left[0]
        end += 1
    return sign < 0, 0 if set(values) <= {1} else start, end, left[0] if left else None
