"""The window stages: $setWindowFields and $fill."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import groupby
from operator import itemgetter
from typing import Any

from velocity._core.limits import LongList, Meter, checked
from velocity.py.language.aggregate.registry import Context, Stage, stage
from velocity.py.language.aggregate.spooling import sorted_rows, spooled
from velocity.py.language.aggregate.window_bounds import Bounds, checked_output, read_window
from velocity.py.language.aggregate.window_functions import WINDOW_FUNCTIONS, OfPartition, Partition
from velocity.py.language.expressions.accumulators import ACCUMULATORS, Accumulated
from velocity.py.language.expressions.registry import Expression, Scope
from velocity.py.language.expressions.sort import Sort
from velocity.py.language.expressions.values import (
    MISSING,
    Fields,
    checked_mapping,
    checked_path,
    is_nullish,
    value_at,
    value_key,
    with_value,
)
from velocity.py.language.unknown_names import unknown_name
from velocity.py.language.workspace import UNBOUNDED

Outputs = list[tuple[list[str], OfPartition]]
_Row = tuple[bytes, bytes, Fields]  # its position, the key of its partition and the document

_position_of = itemgetter(0)  # the key of the partition, followed by the sort key


class _Partitions:
    """Splits documents into partitions and sorts each."""

    def __init__(self, context: Context, key: Expression | None, order: Any) -> None:
        self._context = context
        self._key = key
        self._order = None if order is None else Sort(f"{context.location}: sortBy", order)
        self.sorted_by = 0 if order is None else len(order)
        self._path = next(iter(order)).split(".") if self.sorted_by == 1 else None

    def __call__(self, documents: Iterable[Fields]) -> Iterator[Partition]:
        workspace = self._context.workspace
        rows = sorted_rows(map(self._row, documents), _position_of, None, workspace)
        if isinstance(rows, list):
            workspace = UNBOUNDED  # each partition fits, too
        for _, part in groupby(rows, itemgetter(1)):
            values: list[Any] = LongList()
            keys: list[bytes] = LongList()
            yield Partition(spooled(self._noting(part, values, keys), workspace), values, keys)

    def _row(self, document: Fields) -> _Row:
        value = None if self._key is None else self._key(document, self._context.scope)
        sort_key = b"" if self._order is None else self._order.key(document)
        partition = value_key(None if value is MISSING else value)
        return partition + sort_key, partition, document

    def _noting(
        self, rows: Iterable[_Row], values: list[Any], keys: list[bytes]
    ) -> Iterator[Fields]:
        """Yield the documents, and append their sort values and positions to the lists."""
        meter = Meter()
        for key, _, document in rows:
            meter.add(key)
            keys.append(key)
            if self._path:
                values.append(value_at(document, self._path))
            yield document


def _with_outputs(partitions: _Partitions, outputs: Outputs) -> Stage:
    def compute(documents: Iterable[Fields]) -> Iterator[Fields]:
        for partition in partitions(documents):
            columns = [(parts, iter(of(partition))) for parts, of in checked(outputs)]
            for document in partition.documents:
                for parts, column in columns:
                    document = with_value(document, parts, next(column))
                yield document

    return compute


@stage("$setWindowFields", "{partitionBy?, sortBy?, output}")
def _set_window_fields(context: Context, spec: Any) -> Stage:
    """Window functions. `output` is `{path: {operator: argument, window?}}`. `window` is
    `{documents: [from, to]}` or `{range: [from, to], unit?}`. A bound is a number, `"current"` or
    `"unbounded"`.
    """
    spec = context.compiler.parts(spec, ("output",), ("partitionBy", "sortBy"))
    key = None
    if "partitionBy" in spec:
        key = context.at("partitionBy").expression(spec["partitionBy"])
    partitions = _Partitions(context, key, spec.get("sortBy"))
    inner = context.at("output")
    fields = checked_mapping(inner.location, spec["output"], "a dict of paths and operators")
    outputs = [
        (checked_path(inner.location, path), _output(inner.at(path), each, partitions.sorted_by))
        for path, each in fields.items()
    ]
    return _with_outputs(partitions, outputs)


def _output(context: Context, spec: Any, sorted_by: int) -> OfPartition:
    spec = checked_output(context, spec)
    [(name, argument)] = [item for item in spec.items() if item[0] != "window"]
    inner = context.at(name)
    if name in WINDOW_FUNCTIONS:
        known = WINDOW_FUNCTIONS[name]
        if not sorted_by and name not in ("$covariancePop", "$covarianceSamp", "$locf"):
            inner.fail("sortBy is required")
        if "window" in spec and not known.windowed:
            inner.fail("this operator does not accept a window")
        made = known.compile(inner, argument)
        if not known.windowed:
            return made  # type: ignore[no-any-return]
        bounds = read_window(context.at("window"), spec.get("window"), sorted_by)
        return lambda partition: [
            made(partition, start, end)
            for start, end in checked(bounds(partition.values or partition.keys))
        ]
    if name not in ACCUMULATORS:
        context.fail(unknown_name("window operator", name, [*ACCUMULATORS, *WINDOW_FUNCTIONS]))
    bounds = read_window(context.at("window"), spec.get("window"), sorted_by)
    if name in ("$push", "$addToSet", "$first", "$last", "$min", "$max"):
        argument = [argument]  # a list is one value here, not an argument list
    return _accumulating(ACCUMULATORS[name].compile(inner.compiler, argument), bounds, context)


def _accumulating(accumulated: Accumulated, bounds: Bounds, context: Context) -> OfPartition:
    """Apply an accumulator to each window. A window that only grows is updated incrementally."""

    def compute(partition: Partition) -> list[Any]:
        scope: Scope = context.scope
        values = [accumulated.expression(each, scope) for each in checked(partition.documents)]
        results: list[Any] = []
        before, meter = (0, 0), Meter()
        state = accumulated.start({}, scope)
        for start, end in checked(bounds(partition.values or partition.keys)):
            if results and (start, end) == before:
                results.append(results[-1])
                continue
            if start != before[0] or end < before[1]:
                state, before = accumulated.start({}, scope), (start, start)
            for at in checked(range(before[1], end)):
                state.add(values[at])
            before = start, end
            result = state.result()
            meter.add(result)
            results.append(result.copy() if isinstance(result, (list, dict)) else result)
        return results

    return compute


_METHODS = {"linear": "$linearFill", "locf": "$locf"}


@stage("$fill", "{output, sortBy?, partitionBy?, partitionByFields?}")
def _fill(context: Context, spec: Any) -> Stage:
    """Fills `None` and missing fields. `output` maps paths to `{value: expression}` or `{method:
    "linear" or "locf"}`.
    """
    spec = context.compiler.parts(spec, ("output",), ("sortBy", "partitionBy", "partitionByFields"))
    by = spec.get("partitionBy")
    if "partitionByFields" in spec:
        if by is not None:
            context.fail("partitionBy and partitionByFields cannot be combined")
        by = [f"${name}" for name in _names(context.at("partitionByFields"), spec)]
    key = None if by is None else context.at("partitionBy").expression(by)
    partitions = _Partitions(context, key, spec.get("sortBy"))
    inner = context.at("output")
    fields = checked_mapping(inner.location, spec["output"], "a dict of paths and values")
    outputs = [
        (checked_path(inner.location, path), _filling(inner.at(path), path, each, partitions))
        for path, each in fields.items()
    ]
    return _with_outputs(partitions, outputs)


def _names(context: Context, spec: Mapping[str, Any]) -> Sequence[str]:
    names = spec["partitionByFields"]
    if not isinstance(names, (list, tuple)) or not all(isinstance(name, str) for name in names):
        context.fail(f"expected a list of paths, got {names!r:.80}")
    return names


def _filling(context: Context, path: str, spec: Any, partitions: _Partitions) -> OfPartition:
    spec = context.compiler.parts(spec, (), ("value", "method"))
    if ("value" in spec) is ("method" in spec):
        context.fail("exactly one of value and method is required")
    if "method" in spec:
        if spec["method"] not in tuple(_METHODS):
            context.fail(unknown_name("method", spec["method"], _METHODS))
        if not partitions.sorted_by and spec["method"] == "linear":
            context.fail("method 'linear' requires sortBy")
        made: OfPartition = WINDOW_FUNCTIONS[_METHODS[spec["method"]]].compile(context, f"${path}")
        return made
    old, new = context.expression(f"${path}"), context.at("value").expression(spec["value"])
    scope = context.scope

    def value(document: Fields) -> Any:
        known = old(document, scope)
        return new(document, scope) if is_nullish(known) else known

    return lambda partition: [value(each) for each in checked(partition.documents)]
