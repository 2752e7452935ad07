"""Cached plans, with which the core runs later queries of the same shape without Python.

The values in a filter are numbered in order. A cached plan specifies the positions of the values
that form its index keys (plan_cache.pxi).
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from math import prod
from typing import Any

from velocity._core.engine import MERGED_MAX, SOURCES_MAX, Index
from velocity.py.embedded.planner.index_bounds import Range, range_of
from velocity.py.embedded.planner.index_use import Sort
from velocity.py.embedded.planner.plan import Plan
from velocity.py.language.conditions import Bound

Positions = dict[tuple[str, str], range]


@dataclass(frozen=True, slots=True)
class RangeMaker:
    """Computes a field's range from a filter's values."""

    low: tuple[int, bool] | None  # the position of the bound, and whether it is included
    high: tuple[int, bool] | None
    direction: int

    def __call__(self, values: list[Any]) -> Range | None:
        low, high = self.low, self.high
        return range_of(
            Bound(values[low[0]], low[1]) if low else None,
            Bound(values[high[0]], high[1]) if high else None,
            self.direction,
        )


@dataclass(frozen=True)
class CachedSource:
    """The ranges to read from one index."""

    index: Index
    multikey: int  # the index's multikey_fields at planning time
    equals: list[tuple[int, int]]  # per leading field: first position, number of values
    merged: int  # how many of those fields are the prefix of merged ranges, or 0
    range_of: RangeMaker | None  # for the next field

    @property
    def ranges(self) -> int:
        return prod(count for _, count in self.equals)


@dataclass
class CachedPlan:
    """The plan for all queries of one shape."""

    kind: str  # as in Plan
    reverse: bool
    distinct: bool  # a document may be found more than once
    order: Sort  # the sort to apply afterwards; empty if the index provides the order
    documents: int  # the plan is valid up to this collection size
    rest: tuple[str, ...]  # the filter's keys that a compiled filter evaluates
    rest_positions: tuple[int, ...]  # the positions of their values
    temporary: bool  # as in Plan
    sources: list[CachedSource] = field(default_factory=list)  # empty for a collection scan
    rivals: list[CachedSource] = field(default_factory=list)  # counted to revalidate the plan
    constants: list[tuple[int, Any]] = field(default_factory=list)  # required (position, value)
    limits: list[tuple[Any, ...]] = field(default_factory=list)  # a position, then its `Allowed`


def cached_plan(
    plan: Plan, filter: Mapping[str, Any], order: Sort, counts: bool
) -> CachedPlan | None:
    """Generalize a plan to all filters of the same shape, or return None if that is impossible.

    `order` is the requested sort. `counts` is true if the query only counts documents.
    """
    starts: dict[str, int] = {}
    count = 0
    for name, condition in filter.items():
        starts[name] = count
        count += _values_in(condition)
    after = () if plan.ordered else order
    rest = tuple(name for name in filter if name not in plan.limits | plan.constants.keys())
    if plan.kind != "index" or after or (counts and rest):
        rest = tuple(filter)  # evaluate the entire filter on each document
    positions = [starts[name] + n for name in rest for n in range(_values_in(filter[name]))]
    cached = CachedPlan(
        plan.kind,
        plan.reverse,
        plan.multikey,
        after,
        plan.max_documents,
        rest,
        tuple(positions),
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
    values = _values_of(filter)
    try:
        for part, conditions, start in parts:
            _add_source(cached, part, _positions(conditions, start), values)
    except KeyError:
        return None  # a condition on an indexed field is nested
    for rival in plan.rivals:
        with suppress(KeyError):  # likewise
            source = _source_of(rival, _positions(filter, 0))
            if source.ranges <= MERGED_MAX:
                cached.rivals.append(source)
    ranges = sum(source.ranges for source in cached.sources)
    return cached if len(cached.sources) <= SOURCES_MAX and ranges <= MERGED_MAX else None


def _source_of(plan: Plan, positions: Positions) -> CachedSource:
    """Return the cached form of a plan's index ranges. Raises KeyError if a value is nested."""
    [source] = plan.sources
    fields = source.index.fields
    found = [_positions_of(positions, path) for path, _ in fields[: plan.equals]]
    maker = None
    if plan.equals < len(fields) and fields[plan.equals][0] in plan.limits:
        maker = _range_maker(positions, *fields[plan.equals])
    equals = [(values.start, len(values)) for values in found]
    return CachedSource(source.index, source.multikey, equals, plan.merged, maker)


def _add_source(cached: CachedPlan, plan: Plan, positions: Positions, values: list[Any]) -> None:
    """Add a plan's index and the values for which it is valid. Raises KeyError as _source_of."""
    cached.sources.append(_source_of(plan, positions))
    cached.constants += [
        (_positions_of(positions, path)[0], value) for path, value in plan.constants.items()
    ]
    fixed = {at for at, _ in cached.constants}
    for path, operator, allowed in plan.guards:
        found = _positions_of(positions, path, operator)
        if allowed is None:
            cached.constants += [(at, values[at]) for at in found]
        else:
            cached.limits += [(at, *allowed) for at in found if at not in fixed]


def _positions_of(positions: Positions, path: str, operator: str = "$eq") -> range:
    """Return the positions of an operator's values. $in stands in for a missing $eq."""
    if operator == "$eq" and (path, operator) not in positions:
        operator = "$in"
    return positions[path, operator]


def _values_of(condition: Any) -> list[Any]:
    """Return the values in a condition, in the order of their positions."""
    if not isinstance(condition, (dict, list)):
        return [condition]
    parts = condition.values() if isinstance(condition, dict) else condition
    return [value for part in parts for value in _values_of(part)]


def _values_in(condition: Any) -> int:
    return len(_values_of(condition))


def _positions(filter: Mapping[str, Any], start: int) -> Positions:
    """Map each (path, operator) to the positions of its values."""
    positions: Positions = {}
    for path, condition in filter.items():
        for operator, argument in (
            condition if isinstance(condition, dict) else {"$eq": condition}
        ).items():
            values = _values_in(argument)
            positions[path, operator] = range(start, start + values)
            start += values
    return positions


def _range_maker(positions: Positions, path: str, direction: int) -> RangeMaker:
    """Return the range of a field. Raises KeyError if its bounds are nested."""
    bounds = [
        (operator[:3], (found[0], operator.endswith("e")))
        for (name, operator), found in positions.items()
        if name == path and operator in ("$gt", "$gte", "$lt", "$lte")
    ]
    if not bounds:
        raise KeyError(path)
    low = next((bound for side, bound in bounds if side == "$gt"), None)
    high = next((bound for side, bound in bounds if side == "$lt"), None)
    return RangeMaker(low, high, direction)
