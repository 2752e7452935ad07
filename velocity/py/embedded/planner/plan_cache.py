"""Cached plans, with which the core runs later queries of the same shape without Python.

The values in a filter are numbered in order. A cached plan specifies the positions of the values
that form its index keys (query/cached_plan.h).
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from math import prod
from typing import Any

from velocity._core.engine import MERGED_MAX, SOURCES_MAX, Index
from velocity._core.errors import SchemaError
from velocity.py.embedded.planner.index_bounds import Range, ranges_of_values
from velocity.py.embedded.planner.index_use import Sort
from velocity.py.embedded.planner.plan import Plan

Positions = dict[tuple[str, str], range]
End = tuple[int, bool] | None  # the position of a bound, and whether it is included


@dataclass(frozen=True)
class CachedSource:
    """The ranges to read from one index."""

    index: Index
    multikey: int  # the index's multikey_fields at planning time
    equals: list[tuple[int, int]]  # per leading field: first position, number of values
    merged: int  # how many of those fields are the prefix of merged ranges, or 0
    low: End  # of the next field
    high: End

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
    rest_mask: int  # bit i: the filter's key i is in `rest`
    temporary: bool  # as in Plan
    sources: list[CachedSource] = field(default_factory=list)  # empty for a collection scan
    rivals: list[CachedSource] = field(default_factory=list)  # counted to revalidate the plan
    guards: list[tuple[int, list[Range]]] = field(default_factory=list)  # position, allowed keys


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
        sum(1 << at for at, name in enumerate(filter) if name in rest),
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
    except (KeyError, SchemaError):
        return None  # a condition on an indexed field is nested, or a guarded value has no key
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
    low = high = None
    if plan.equals < len(fields) and fields[plan.equals][0] in plan.limits:
        low, high = _bounds_of(positions, fields[plan.equals][0])
    equals = [(values.start, len(values)) for values in found]
    return CachedSource(source.index, source.multikey, equals, plan.merged, low, high)


def _add_source(cached: CachedPlan, plan: Plan, positions: Positions, values: list[Any]) -> None:
    """Add a plan's index and the values for which it is valid. Raises KeyError as _source_of."""
    cached.sources.append(_source_of(plan, positions))
    fixed = {_positions_of(positions, path)[0]: value for path, value in plan.constants.items()}
    cached.guards += [(at, ranges_of_values([value])) for at, value in fixed.items()]
    for path, operator, allowed in plan.guards:
        found = _positions_of(positions, path, operator)
        if allowed is None:
            cached.guards += [(at, ranges_of_values([values[at]])) for at in found]
        else:
            ranges = allowed.key_ranges()
            cached.guards += [(at, ranges) for at in found if at not in fixed]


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


def _bounds_of(positions: Positions, path: str) -> tuple[End, End]:
    """Return the lower and upper bound of a field. Raises KeyError if they are nested."""
    bounds = [
        (operator[:3], (found[0], operator.endswith("e")))
        for (name, operator), found in positions.items()
        if name == path and operator in ("$gt", "$gte", "$lt", "$lte")
    ]
    if not bounds:
        raise KeyError(path)
    low = next((bound for side, bound in bounds if side == "$gt"), None)
    high = next((bound for side, bound in bounds if side == "$lt"), None)
    return low, high
