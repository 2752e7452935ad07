"""Grouping stages: $group, $bucket, $bucketAuto and $sortByCount."""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Mapping
from datetime import date
from itertools import islice
from typing import TYPE_CHECKING, Any, NamedTuple

from velocity._core.limits import LongList, Meter, held, release
from velocity.py.language.aggregate.registry import Context, Stage, stage
from velocity.py.language.aggregate.series import check_series, rounded
from velocity.py.language.aggregate.stages import checked_count
from velocity.py.language.decimal_math import comparable, is_numeric
from velocity.py.language.expressions.accumulators import Accumulated, compile_accumulator
from velocity.py.language.expressions.registry import Scope
from velocity.py.language.expressions.sort import sort_key
from velocity.py.language.expressions.states import AddToSet, State
from velocity.py.language.expressions.values import (
    MISSING,
    Fields,
    checked_mapping,
    checked_name,
    value_key,
)
from velocity.py.runtime.deferred import Deferred
from velocity.py.values.native import is_naive
from velocity.py.values.sorting import BLOCK, in_order

if TYPE_CHECKING:
    from velocity.py.language.aggregate import spooling
else:
    spooling = Deferred(globals(), "velocity.py.language.aggregate.spooling")

# The accumulators whose state grows with their input.
_COLLECTING = frozenset({"$push", "$addToSet", "$concatArrays", "$median", "$percentile"})


def _has(state: State, value: Any) -> bool:
    return isinstance(state, AddToSet) and value in state


class GroupField(NamedTuple):
    """An accumulated field, with its accumulator in source and compiled form."""

    name: str
    spec: Mapping[str, Any]
    accumulated: Accumulated


def _fields_of(context: Context, spec: Mapping[str, Any]) -> list[GroupField]:
    fields = []
    for name, accumulator in spec.items():
        if name != "_id":
            inner = context.at(checked_name(context.location, name)).compiler
            fields.append(GroupField(name, accumulator, compile_accumulator(inner, accumulator)))
    return fields


class GroupAccumulators:
    """Creates, updates and finalizes the accumulator states of each group."""

    def __init__(self, fields: list[GroupField], scope: Scope) -> None:
        self._names = [field.name for field in fields]
        self._expressions = [field.accumulated.expression for field in fields]
        self._starts = [field.accumulated.start for field in fields]
        self._scope = scope
        self._meter = Meter()
        self._collects = [not _COLLECTING.isdisjoint(field.spec) for field in fields]

    def begin(self, id: Any) -> list[State]:
        own = id if isinstance(id, dict) else {"_id": id}
        self._meter.add((id, self._names))
        return [start(own, self._scope) for start in self._starts]

    def add(self, states: list[State], document: Fields) -> None:
        scope = self._scope
        for state, expression, collects in zip(states, self._expressions, self._collects):
            value = expression(document, scope)
            if collects and self._meter.active and not _has(state, value):
                self._meter.add(value)
            state.add(value)

    def result(self, id: Any, states: list[State]) -> Fields:
        made = {name: state.result() for name, state in zip(self._names, states)}
        return {"_id": id, **made}


@stage("$group", "{_id: expression, name: accumulator, ...}")
class Group:
    """One document per distinct `_id`. `None` makes a single group."""

    def __init__(self, context: Context, spec: Any) -> None:
        fields = checked_mapping(context.location, spec, "a dict with _id and accumulators")
        if "_id" not in fields:
            context.fail("_id is required. Set it to the group key, or to None for a single group")
        self.key_spec = fields["_id"]
        self.key = context.at("_id").expression(self.key_spec)
        self._scope = context.scope
        self.fields = _fields_of(context, fields)

    def __call__(self, documents: Iterable[Fields]) -> Iterator[Fields]:
        key_of, scope = self.key, self._scope
        groups: dict[bytes, tuple[Any, list[State]]] = {}
        accumulators = GroupAccumulators(self.fields, scope)
        try:
            for document in documents:
                id = key_of(document, scope)
                if id is MISSING:
                    id = None
                key = value_key(id)
                group = groups.get(key)
                if group is None:
                    group = groups[key] = id, accumulators.begin(id)
                accumulators.add(group[1], document)
            for id, states in groups.values():
                yield accumulators.result(id, states)
        finally:
            if len(groups) >= BLOCK:
                release(groups)


@stage("$sortByCount", "expression")
class SortByCount:
    """`{_id, count}` per distinct value, most frequent first, with ties by `_id`."""

    def __init__(self, context: Context, spec: Any) -> None:
        if not isinstance(spec, Mapping) and not (isinstance(spec, str) and spec.startswith("$")):
            context.fail(f"expected a '$path' or an operator expression, got {spec!r:.80}")
        self.group = Group(context, {"_id": spec, "count": {"$sum": 1}})

    def result(self, groups: Iterable[Fields]) -> list[Fields]:
        return in_order(groups, lambda each: sort_key(each, (("count", -1), ("_id", 1))))

    def __call__(self, documents: Iterable[Fields]) -> list[Fields]:
        return self.result(self.group(documents))


def _bucket_output(context: Context, spec: Mapping[str, Any]) -> list[GroupField]:
    output = spec.get("output", {"count": {"$sum": 1}})
    inner = context.at("output")
    return _fields_of(inner, checked_mapping(inner.location, output, "a dict of accumulators"))


def _class_of(value: Any) -> type:
    return float if is_numeric(value) else date if is_naive(value) else type(value)


@stage("$bucket", "{groupBy, boundaries, default?, output?}")
def _bucket(context: Context, spec: Any) -> Stage:
    """Groups by range. `_id` is the inclusive lower boundary. Values out of range go to `default`,
    or raise an error without it.
    """
    from bisect import bisect_right  # deferred: often unused

    spec = context.compiler.parts(spec, ("groupBy", "boundaries"), ("default", "output"))
    boundaries = context.at("boundaries").expression(spec["boundaries"])({}, context.scope)
    if not isinstance(boundaries, list) or len(boundaries) < 2:
        context.fail(f"boundaries must be a list of at least two values, got {boundaries!r:.80}")
    keys = [value_key(boundary) for boundary in boundaries]
    if any(low >= high for low, high in zip(keys, keys[1:])):
        context.fail(f"boundaries must be strictly ascending, got {boundaries!r:.80}")
    if len(set(map(_class_of, boundaries))) > 1:
        context.fail(f"boundaries must all have the same type, got {boundaries!r:.80}")
    default: Any = MISSING
    if "default" in spec:
        default = context.at("default").expression(spec["default"])({}, context.scope)
        if keys[0] <= value_key(default) < keys[-1]:
            context.fail(f"default must be outside the boundaries, got {default!r:.80}")
    by, fields = context.at("groupBy").expression(spec["groupBy"]), _bucket_output(context, spec)

    def bucket(documents: Iterable[Fields]) -> Iterator[Fields]:
        accumulators = GroupAccumulators(fields, context.scope)
        groups: dict[bytes, tuple[Any, list[State]]] = {}
        for document in documents:
            value = by(document, context.scope)
            key = value_key(value)
            at = bisect_right(keys, key) - 1
            id = boundaries[at] if keys[0] <= key < keys[-1] else default
            if id is MISSING:
                context.fail(f"{value!r:.80} is outside the boundaries, and no default is given")
            if (key := value_key(id)) not in groups:
                groups[key] = id, accumulators.begin(id)
            accumulators.add(groups[key][1], document)
        for _, (id, states) in sorted(groups.items()):
            yield accumulators.result(id, states)

    return bucket


@stage("$bucketAuto", "{groupBy, buckets, output?, granularity?}")
def _bucket_auto(context: Context, spec: Any) -> Stage:
    """At most `buckets` groups of similar size, with `{min, max}` as `_id`. `granularity` rounds
    the bounds: `1-2-5 R5 R10 R20 R40 R80 E6 E12 E24 E48 E96 E192 POWERSOF2`.
    """
    spec = context.compiler.parts(spec, ("groupBy", "buckets"), ("output", "granularity"))
    if spec.get("output") == {}:
        spec = {name: part for name, part in spec.items() if name != "output"}
    count = checked_count(context.at("buckets"), spec["buckets"], 1)
    by, fields = context.at("groupBy").expression(spec["groupBy"]), _bucket_output(context, spec)
    series = spec.get("granularity")
    inner = context.at("granularity")
    if series is not None:
        check_series(inner.location, series)

    def bucket(documents: Iterable[Fields]) -> Iterator[Fields]:
        pairs = ((_or_null(by(each, context.scope)), each) for each in documents)
        found = spooling.sorted_rows(
            pairs, lambda pair: value_key(pair[0]), None, context.workspace
        )
        values, rest = LongList(held(value for value, _ in found)), iter(found)
        if series is not None and not all(is_numeric(value) and value >= 0 for value in values):
            inner.fail("all groupBy values must be non-negative numbers")
        accumulators = GroupAccumulators(fields, context.scope)
        for low, high, start, end in _split_buckets(values, count, series):
            id = {"min": low, "max": high}
            states = accumulators.begin(id)
            for _, document in islice(rest, end - start):
                accumulators.add(states, document)
            yield accumulators.result(id, states)

    return bucket


def _or_null(value: Any) -> Any:
    return None if value is MISSING else value


def _split_buckets(
    values: list[Any], count: int, series: str | None
) -> Iterator[tuple[Any, Any, int, int]]:
    """Split sorted values into at most `count` buckets, and yield (min, max, start, end) for each.

    Equal values stay in the same bucket.
    """
    size = max(math.floor(len(values) / count + 0.5), 1)
    start, low = 0, None
    for number in range(count):
        if start >= len(values):
            return
        end = len(values) if number == count - 1 else min(start + size, len(values))
        last = values[end - 1]
        high = last if series is None else rounded(series, last, True)
        while end < len(values) and (
            value_key(values[end]) == value_key(last)
            or (series and comparable(values[end]) < comparable(high))
        ):
            end += 1
        if end < len(values) and (series is None or high == 0):
            high = values[end] if series is None else rounded(series, values[end], False)
        if series is None:
            low = values[start]
        elif not number:
            low = rounded(series, values[start], False)
        yield low, high, start, end
        start, low = end, high
