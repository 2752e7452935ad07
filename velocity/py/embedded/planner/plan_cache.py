"""Cached plans, with which the core runs later queries of the same shape without Python.

The values in a filter are numbered in order, as python/pyquery.h collects them. A cached plan
specifies the positions of the values that form its index keys (query/cached_plan.h).
"""

import re
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from velocity._core.document import order_key
from velocity._core.engine import SOURCES_MAX
from velocity._core.errors import SchemaError
from velocity.py.embedded.planner.index_bounds import Range
from velocity.py.embedded.planner.index_use import IndexUse, Restriction, Sort, UsableIndex
from velocity.py.embedded.planner.plan import Plan
from velocity.py.language.conditions import Bound, Origin
from velocity.py.language.id_field import names_id

End = tuple[int, bool] | None  # the position of a bound, and whether it is included
_PREFIX = ("\0prefix",)  # ends the origin of a pattern's prefix
_NOT_SCALAR = (dict, list, tuple, re.Pattern)


class CachedGuard(NamedTuple):
    """The keys that the value at a position must have, or with `excludes` must not have."""

    position: int
    ranges: list[Range]
    each: bool  # the ranges apply to each item of a list
    excludes: bool = False


class _Values:
    """The values of a filter, by origin and in the order of their positions."""

    def __init__(self, filter: Mapping[str, Any]) -> None:
        self.values: dict[Origin | None, Any] = {}
        self._add(filter, (), False)
        self.positions = {origin: at for at, origin in enumerate(self.values)}

    def _add(self, value: Any, origin: Origin, in_expression: bool) -> None:
        name = None if in_expression or not origin else origin[-1]
        if isinstance(value, dict):
            for key, item in value.items():
                self._add(item, (*origin, key), in_expression or key in ("$expr", "$jsonSchema"))
        elif isinstance(value, (list, tuple)) and (
            name not in ("$in", "$nin") or any(isinstance(item, _NOT_SCALAR) for item in value)
        ):
            for at, item in enumerate(value):
                self._add(item, (*origin, at), in_expression)
        else:
            self.values[origin] = value
            if isinstance(value, re.Pattern) or (name == "$regex" and isinstance(value, str)):
                self.values[origin + _PREFIX] = ""

    def under(self, start: Origin) -> list[Origin]:
        """Return the origins of the values in a part of the filter."""
        return [each for each in self.values if each and each[: len(start)] == start]


class CachedSource:
    """The ranges to read from one index. Raises KeyError if a value is not in the filter itself."""

    low: End = None  # of the field after those in `equal`
    high: End = None
    prefix = False  # that field starts with `low`

    def __init__(self, use: IndexUse | None, restriction: Restriction, values: _Values) -> None:
        self.index = None if use is None else use.index
        self.multikey, self.merged = (0, 0) if use is None else (use.multikey, use.merged)
        positions = values.positions
        self.equal = [positions[each.origin] for each in restriction if each.equal is not None]

        def end(bound: Bound | None) -> End:
            return None if bound is None else (positions[bound.origin], bound.included)

        for limits in restriction[len(self.equal) :]:
            if limits.origin is not None:
                self.low, self.prefix = (positions[limits.origin + _PREFIX], True), True
            else:
                self.low, self.high = end(limits.low), end(limits.high)


class CachedPlan:
    """The plan for all queries of one shape.

    Attributes:
        kind: As in Plan, or "joined" if the sources are the parts of one.
        order: The sort to apply afterwards; empty if the index provides all of it.
        rest: The filter's keys that a compiled filter evaluates.
        rest_mask: Bit i is set if the filter's key i is in `rest`.
        rest_positions: The positions of their values.
        sources: Empty for a collection scan.
        rivals: They are counted to revalidate the plan.
        guards: They select the values that the plan serves.
    """

    keyset: CachedSource | None = None

    def __init__(self, plan: Plan, filter: Mapping[str, Any], order: Sort) -> None:
        """Raises KeyError as CachedSource does, or SchemaError if a guarded value has no key."""
        values = _Values(filter)
        self.value_count = len(values.values)
        self.reverse, self.distinct, self.ties = plan.reverse, plan.multikey, plan.ties
        self.documents, self.temporary = plan.max_documents, plan.temporary
        self.order = () if plan.ordered and not plan.ties else order
        self._set_rest(plan, filter, values)
        self._set_sources(plan, values)
        self.rivals = [each for rival in plan.rivals if (each := _rival(rival, values))]
        self.guards = [
            guard for origin, allowed in plan.guards for guard in _guards(origin, allowed, values)
        ]
        self.guards += [guard for index in plan.unusable for guard in _exclusions(index, values)]

    def _set_rest(self, plan: Plan, filter: Mapping[str, Any], values: _Values) -> None:
        """Determine the part of the filter that the ranges do not cover."""
        self.rest = () if plan.covered else tuple(key for key in filter if key not in plan.covers)
        self.rest_mask = sum(1 << at for at, name in enumerate(filter) if name in self.rest)
        self.rest_positions = tuple(
            values.positions[origin] for name in self.rest for origin in values.under((name,))
        )
        self.reads_id = names_id({name: filter[name] for name in self.rest})

    def _set_sources(self, plan: Plan, values: _Values) -> None:
        """Determine the ranges to read, and whether counting their entries suffices."""
        self.sources = [
            CachedSource(use, each, values) for use in plan.sources for each in use.restrictions
        ]
        self.kind = "joined" if len(self.sources) > len(plan.sources) else plan.kind
        looks_up = plan.kind == "id" and bool(plan.sources[0].values)
        self.counts_entries = bool(self.sources) and not (self.rest or self.distinct or looks_up)
        if self.kind == "joined" and plan.ties and (ids := plan.sources[0].keyset) is not None:
            self.keyset = CachedSource(None, [ids], values)


def cached_plan(plan: Plan, filter: Mapping[str, Any], order: Sort) -> CachedPlan | None:
    """Generalize a plan to all filters of the same shape, or return None if that is impossible.

    `order` is the requested sort.
    """
    try:
        cached = CachedPlan(plan, filter, order)
    except KeyError, SchemaError:
        return None
    return cached if len(cached.sources) <= SOURCES_MAX else None


def _rival(plan: Plan, values: _Values) -> CachedSource | None:
    [use] = plan.sources
    try:
        return CachedSource(use, use.restrictions[0], values) if not use.restrictions[1:] else None
    except KeyError:
        return None


def _guards(origin: Origin, allowed: Any, values: _Values) -> list[CachedGuard]:
    """Return the guards of the values at an origin. A last "$eq" need not be in the filter."""
    found = values.under(origin)
    if not found and origin[-1] == "$eq":
        found = values.under(origin[:-1])
    if allowed is not None:
        return [CachedGuard(values.positions[each], allowed.key_ranges(), True) for each in found]
    guards = []
    for each in found:
        if each[-1:] != _PREFIX:
            keys = b"".join(map(order_key, _items(values.values[each])))
            guards.append(CachedGuard(values.positions[each], [(keys, keys + b"\0")], False))
    return guards


def _exclusions(index: UsableIndex, values: _Values) -> Iterator[CachedGuard]:
    """Yield guards against values that meet more of a partial index's filter than these do."""
    from velocity.py.embedded.planner.implication import helpful_values

    assert index.where is not None
    for path, operator, allowed in helpful_values(index.where):
        for origin, value in values.values.items():
            if not origin or isinstance(value, re.Pattern):
                continue
            if (path, operator) in (origin[-2:], (origin[-1], "$eq")):
                items = _items(value)
                if not items or not all(map(allowed.has, items)):
                    yield CachedGuard(values.positions[origin], allowed.key_ranges(), True, True)


def _items(value: Any) -> list[Any]:
    return list(value) if isinstance(value, (list, tuple)) else [value]
