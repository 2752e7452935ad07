"""Plans that the core keeps, so that it answers later queries of the same shape by itself.

The values of a filter are numbered in their order. A kept plan says which of them make the keys of
its indexes (plan_cache.pxi).
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from math import prod
from typing import Any

from velocity._core.engine import MERGED_MAX, SOURCES_MAX, Index
from velocity.py.embedded.planner.index_bounds import Range, range_of
from velocity.py.embedded.planner.index_use import Sort
from velocity.py.embedded.planner.plan import End, Plan
from velocity.py.language.conditions import Bound

Places = dict[tuple[str, str], range]


@dataclass(frozen=True)
class KeptSource:
    """What is read of one index."""

    index: Index
    multikey: int  # the index's multikey_fields when this was planned
    equals: list[tuple[int, int]]  # place of the first value and how many, for each first field
    merged: int  # how many of these are the prefix of ranges that are merged, or 0
    range_of: Callable[[list[Any]], Range | None] | None  # of the field behind them

    @property
    def ranges(self) -> int:
        return prod(count for _, count in self.equals)


@dataclass
class KeptPlan:
    """How all queries of a shape are answered."""

    kind: str  # Plan's
    reverse: bool
    distinct: bool  # a document may be met several times
    order: Sort  # by which documents are sorted afterwards; empty: they come as they are wanted
    documents: int  # with more in the collection it does not hold
    rest: tuple[str, ...]  # names of the filter that are left to a compiled one
    rest_places: tuple[int, ...]  # of their values
    temporary: bool  # Plan's
    sources: list[KeptSource] = field(default_factory=list)  # none: all documents are looked at
    rivals: list[KeptSource] = field(default_factory=list)  # counted to see if it still suits
    constants: list[tuple[int, Any]] = field(default_factory=list)  # (place, value) it holds for
    limits: list[tuple[int, tuple[type, ...], End, End]] = field(default_factory=list)  # likewise


def kept_plan(plan: Plan, filter: Mapping[str, Any], order: Sort, counts: bool) -> KeptPlan | None:
    """Turn the plan of one filter into a plan for all filters with other values; None: that cannot
    be. order: the one asked for. counts: documents are counted."""
    starts: dict[str, int] = {}
    count = 0
    for name, wanted in filter.items():
        starts[name] = count
        count += _values_in(wanted)
    after = () if plan.ordered else order
    rest = tuple(name for name in filter if name not in plan.limits | plan.constants.keys())
    if plan.kind != "index" or after or (counts and rest):
        rest = tuple(filter)  # the whole filter looks at each document
    places = [starts[name] + n for name in rest for n in range(_values_in(filter[name]))]
    kept = KeptPlan(
        plan.kind,
        plan.reverse,
        plan.multikey,
        after,
        plan.most,
        rest,
        tuple(places),
        plan.temporary,
    )
    parts = [(part, filter, 0) for part in plan.parts or [plan] if part.kind == "index"]
    if plan.kind == "union":
        if "$or" not in filter:
            return None
        start, parts = starts["$or"], []
        for part, branch in zip(plan.parts, filter["$or"], strict=True):
            parts.append((part, branch, start))
            start += _values_in(branch)
    try:
        for part, conditions, start in parts:
            _add_source(kept, part, _places(conditions, start))
    except KeyError:
        return None  # a condition on an indexed field stands further down
    for rival in plan.rivals:
        with suppress(KeyError):  # likewise
            source = _source_of(rival, _places(filter, 0))
            if source.ranges <= MERGED_MAX:
                kept.rivals.append(source)
    ranges = sum(source.ranges for source in kept.sources)
    return kept if len(kept.sources) <= SOURCES_MAX and ranges <= MERGED_MAX else None


def _source_of(plan: Plan, places: Places) -> KeptSource:
    """What a plan reads of its index. Raises KeyError when a value has no place."""
    [source] = plan.sources
    fields = source.index.fields
    found = [places[path, "$eq"] for path, _ in fields[: plan.equals]]
    maker = None
    if plan.equals < len(fields) and fields[plan.equals][0] in plan.limits:
        maker = _range_maker(places, *fields[plan.equals])
    equals = [(values.start, len(values)) for values in found]
    return KeptSource(source.index, source.multikey, equals, plan.merged, maker)


def _add_source(kept: KeptPlan, plan: Plan, places: Places) -> None:
    """Add a plan's index and the values for which it holds. Raises KeyError as _source_of."""
    kept.sources.append(_source_of(plan, places))
    kept.constants += [(places[path, "$eq"][0], value) for path, value in plan.constants.items()]
    kept.limits += [(places[path, "$eq"][0], *limited) for path, limited in plan.where.items()]


def _values_in(wanted: Any) -> int:
    """How many values a condition has."""
    if isinstance(wanted, dict):
        return sum(map(_values_in, wanted.values()))
    return sum(map(_values_in, wanted)) if isinstance(wanted, list) else 1


def _places(filter: Mapping[str, Any], start: int) -> Places:
    """Of each path and operator, the places of its values among the filter's values: one, or those
    of $in, which are found under $eq."""
    places: Places = {}
    for path, wanted in filter.items():
        for operator, argument in (wanted if isinstance(wanted, dict) else {"$eq": wanted}).items():
            values = _values_in(argument)
            name = "$eq" if operator == "$in" else operator
            places[path, name] = range(start, start + values)
            start += values
    return places


def _range_maker(places: Places, path: str, direction: int) -> Callable[[list[Any]], Range | None]:
    """A function that makes the range of a field from a filter's values. Raises KeyError when its
    bounds have no place."""
    bounds = [
        (found[0], operator[:3], operator.endswith("e"))
        for (name, operator), found in places.items()
        if name == path and operator in ("$gt", "$gte", "$lt", "$lte")
    ]
    if not bounds:
        raise KeyError(path)
    low = next((bound for bound in bounds if bound[1] == "$gt"), None)
    high = next((bound for bound in bounds if bound[1] == "$lt"), None)

    def make(values: list[Any]) -> Range | None:
        return range_of(
            Bound(values[low[0]], low[2]) if low else None,
            Bound(values[high[0]], high[2]) if high else None,
            direction,
        )

    return make
