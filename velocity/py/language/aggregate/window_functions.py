"""Operators specific to $setWindowFields. Some take a window; the rest use the full partition."""

import inspect
from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import date, timedelta
from decimal import Decimal
from itertools import chain, groupby, pairwise
from typing import Any, NamedTuple

from velocity._core.limits import checked
from velocity.py.language.aggregate.registry import Context
from velocity.py.language.decimal_math import (
    calculate,
    inexact,
    interpolated,
    is_numeric,
    minus,
    over,
)
from velocity.py.language.expressions.arithmetic import check_same_class
from velocity.py.language.expressions.conversions import since_epoch
from velocity.py.language.expressions.date_units import UNITS
from velocity.py.language.expressions.totals import Sum
from velocity.py.language.expressions.values import MISSING, Fields, is_nullish, kind_of
from velocity.py.language.unknown_names import unknown_name
from velocity.py.values.decimals import CONTEXT, EXACT
from velocity.py.values.native import as_datetime, has_native
from velocity.py.values.ordering import as_integer, is_integer, is_number


class Partition(NamedTuple):
    """The documents of one partition, in sort order."""

    documents: Sequence[Fields]
    values: Sequence[Any]  # values of the sort field; empty unless there is exactly one
    keys: Sequence[bytes]  # sort keys: equal for documents that tie


OfWindow = Callable[[Partition, int, int], Any]  # (partition, start, end) -> value
# One value per document. It must check the limits in each loop that builds a list.
OfPartition = Callable[[Partition], Iterable[Any]]


class WindowFunction(NamedTuple):
    """A registered window operator: its documentation and its compile function."""

    argument: str
    description: str
    compile: Callable[[Context, Any], Any]
    windowed: bool


WINDOW_FUNCTIONS: dict[str, WindowFunction] = {}


def _declare(name: str, argument: str, windowed: bool = False) -> Callable[[Any], Any]:
    def declare(compile: Any) -> Any:
        description = (inspect.getdoc(compile) or "").replace("\n", " ")
        WINDOW_FUNCTIONS[name] = WindowFunction(argument, description, compile, windowed)
        return compile

    return declare


def _check_empty(context: Context, argument: Any) -> None:
    if argument != {}:
        context.fail(f"expected an empty dict, got {argument!r:.80}")


@_declare("$documentNumber", "{}")
def _document_number(context: Context, argument: Any) -> OfPartition:
    """Position in the partition, from 1."""
    _check_empty(context, argument)
    return lambda partition: range(1, len(partition.documents) + 1)


@_declare("$rank", "{}")
def _rank(context: Context, argument: Any) -> OfPartition:
    """Rank, with gaps after ties."""
    _check_empty(context, argument)

    def rank(partition: Partition) -> Iterator[int]:
        current = 1
        for at, key in enumerate(partition.keys):
            if at and key != partition.keys[at - 1]:
                current = at + 1
            yield current

    return rank


@_declare("$denseRank", "{}")
def _dense_rank(context: Context, argument: Any) -> OfPartition:
    """Rank, without gaps."""
    _check_empty(context, argument)

    def rank(partition: Partition) -> Iterator[int]:
        ties = enumerate(groupby(partition.keys), 1)
        return (current for current, (_, keys) in ties for _ in keys)

    return rank


@_declare("$shift", "{output, by, default?}")
def _shift(context: Context, argument: Any) -> OfPartition:
    """`output` of the document `by` positions later."""
    parts = context.compiler.parts(argument, ("output", "by"), ("default",))
    output = context.at("output").expression(parts["output"])
    other = context.at("default").expression(parts.get("default"))
    by = as_integer(parts["by"])
    if not is_integer(by):
        context.fail(f"by must be an integer, got {parts['by']!r:.80}")

    def shift(partition: Partition) -> Iterator[Any]:
        values = [output(each, context.scope) for each in checked(partition.documents)]
        count = len(values)
        default = other({}, context.scope)
        moved = (values[at + by] if 0 <= at + by < count else MISSING for at in range(count))
        return (default if value is MISSING else value for value in moved)

    return shift


@_declare("$expMovingAvg", "{input, N or alpha}")
def _moving_average(context: Context, argument: Any) -> OfPartition:
    """Exponential moving average with weight `alpha`, or 2 / (N + 1)."""
    parts = context.compiler.parts(argument, ("input",), ("N", "alpha"))
    if ("N" in parts) is ("alpha" in parts):
        context.fail("exactly one of N and alpha is required")
    if "N" in parts:
        count = as_integer(parts["N"])
        if not is_integer(count) or count < 1:
            context.fail(f"N must be a positive integer, got {count!r:.80}")
        alpha, exact_alpha = 2 / (count + 1), CONTEXT.divide(2, count + 1)
    else:
        alpha = exact_alpha = parts["alpha"]
        if not context.compiler.is_number(alpha) or not 0 < alpha < 1:
            context.fail(f"alpha must be greater than 0 and less than 1, got {alpha!r:.80}")
    source = context.at("input").expression(parts["input"])

    def advanced(mean: Any, value: Any) -> Any:
        if isinstance(mean, Decimal) or isinstance(value, Decimal) or isinstance(alpha, Decimal):
            return calculate(context.location, interpolated, mean, value, exact_alpha)
        return value * alpha + mean * (1 - alpha)

    def average(partition: Partition) -> list[Any]:
        mean: Any = None
        means = []
        for document in checked(partition.documents):
            value = source(document, context.scope)
            if is_numeric(value):
                mean = value if mean is None else advanced(mean, value)
            means.append(mean)
        return means

    return average


@_declare("$locf", "expression")
def _last_observed(context: Context, argument: Any) -> OfPartition:
    """Carries the last value forward over `None` and missing values."""
    source = context.expression(argument)

    def fill(partition: Partition) -> list[Any]:
        last: Any = None
        values = []
        for document in checked(partition.documents):
            value = source(document, context.scope)
            last = last if is_nullish(value) else value
            values.append(last)
        return values

    return fill


def _distance(context: Context, first: Any, second: Any) -> Any:
    if isinstance(first, date):
        return (as_datetime(second) - as_datetime(first)) / _MILLISECOND
    return minus(context.location, second, first)


def _on_line(start: Decimal, end: Decimal, offset: Decimal, width: Decimal) -> Decimal:
    scaled = EXACT.fma(EXACT.subtract(end, start), offset, EXACT.multiply(start, width))
    return CONTEXT.divide(scaled, width)


_MILLISECOND = timedelta(milliseconds=1)


@_declare("$linearFill", "expression")
def _linear(context: Context, argument: Any) -> OfPartition:
    """Interpolates `None` and missing values."""
    source = context.expression(argument)

    def filled(start: Any, end: Any, offset: Any, width: Any) -> Any:
        if any(isinstance(each, Decimal) for each in (start, end, offset, width)):
            return calculate(context.location, _on_line, start, end, offset, width)
        return start + (end - start) / width * offset

    def fill(partition: Partition) -> list[Any]:
        values = [source(each, context.scope) for each in checked(partition.documents)]
        sort_values = _sort_values(context, partition)
        before: int | None = None
        for at, value in enumerate(checked(values)):
            if is_nullish(value):
                values[at] = None
                continue
            if not is_numeric(value):
                context.fail(f"expected a number, got {kind_of(value)}")
            if before is not None and before < at - 1:
                width = _distance(context, sort_values[before], sort_values[at])
                if not width:
                    context.fail("cannot interpolate between documents with the same sortBy value")
                for gap in checked(range(before + 1, at)):
                    offset = _distance(context, sort_values[before], sort_values[gap])
                    values[gap] = filled(values[before], value, offset, width)
            before = at
        return values

    return fill


def _sort_values(context: Context, partition: Partition) -> Sequence[Any]:
    """Return the sort values, which must be all numbers or all datetimes."""
    if len(partition.values) != len(partition.documents):
        context.fail("sortBy must have exactly one field")
    kinds = {isinstance(value, date) for value in partition.values}
    for value in partition.values:
        if not is_numeric(value) and not isinstance(value, date) or len(kinds) > 1:
            context.fail(
                f"sortBy values must be all numbers or all datetimes, got {kind_of(value)}"
            )
    if True in kinds:  # they are sorted by class
        check_same_class(context.location, partition.values[0], partition.values[-1])
    return partition.values


def _unit_size(context: Context, unit: Any) -> int:
    """Return the length in milliseconds of a fixed-length unit."""
    sizes = dict(zip(UNITS[3:], (604_800_000, 86_400_000, 3_600_000, 60_000, 1000, 1)))
    if unit not in tuple(sizes):
        context.fail(unknown_name("fixed-length unit", unit, sizes))
    return sizes[unit]


def _curve(
    context: Context, argument: Any
) -> Callable[[Partition, int, int], list[tuple[Any, Any]]]:
    """Compile a function that returns a window's points as (sort offset, input value)."""
    parts = context.compiler.parts(argument, ("input",), ("unit",))
    source = context.at("input").expression(parts["input"])
    size = _unit_size(context, parts["unit"]) if "unit" in parts else None

    def points(partition: Partition, start: int, end: int) -> list[tuple[Any, Any]]:
        sort_values = _sort_values(context, partition)[start:end]
        if sort_values and isinstance(sort_values[0], date) is (size is None):
            context.fail(
                "unit is required if sortBy values are datetimes, and not allowed otherwise"
            )
        found = []
        for sort_value, document in zip(sort_values, checked(partition.documents[start:end])):
            value = source(document, context.scope)
            if isinstance(value, date):
                value = since_epoch(value) / _MILLISECOND
            if is_numeric(value):
                found.append((_distance(context, sort_values[0], sort_value), value))
        if has_native(found):
            return [
                (calculate(context.location, CONTEXT.divide, x, size or 1), y)
                for x, y in checked(found)
            ]
        return [(x / (size or 1), y) for x, y in checked(found)]

    return points


@_declare("$derivative", "{input, unit?}", True)
def _derivative(context: Context, argument: Any) -> OfWindow:
    """Rate of change between the ends of the window."""
    points = _curve(context, argument)

    def derivative(partition: Partition, start: int, end: int) -> Any:
        found = points(partition, start, end)
        if len(found) < 2 or found[0][0] == found[-1][0]:
            return None
        run, rise = (minus(context.location, b, a) for a, b in zip(found[0], found[-1]))
        return over(context.location, rise, run)

    return derivative


def _area(*coordinates: Decimal) -> Decimal:
    """Return the area under points, whose x and y alternate."""
    doubled = Decimal(0)
    for a, b in pairwise(zip(coordinates[::2], coordinates[1::2])):
        doubled = EXACT.fma(EXACT.subtract(b[0], a[0]), EXACT.add(a[1], b[1]), doubled)
    return CONTEXT.divide(doubled, 2)


@_declare("$integral", "{input, unit?}", True)
def _integral(context: Context, argument: Any) -> OfWindow:
    """Trapezoidal integral over the window."""
    points = _curve(context, argument)

    def integral(partition: Partition, start: int, end: int) -> Any:
        found = points(partition, start, end)
        if not found:
            return None
        if isinstance(found[0][0], Decimal):
            return calculate(context.location, _area, *chain.from_iterable(found))
        return sum((b[0] - a[0]) * (a[1] + b[1]) / 2 for a, b in pairwise(found))

    return integral


def _covariance(name: str, description: str, correction: int) -> None:
    def compile(context: Context, argument: Any) -> OfWindow:
        left, right = context.compiler.arguments(argument, 2, 2)

        def covariance(partition: Partition, start: int, end: int) -> Any:
            pairs = [
                (left(each, context.scope), right(each, context.scope))
                for each in checked(partition.documents[start:end])
            ]
            pairs = [(inexact(a), inexact(b)) for a, b in checked(pairs)]
            known = [(a, b) for a, b in checked(pairs) if is_number(a) and is_number(b)]
            if len(known) <= correction:
                return None
            means = [sum(pair[side] for pair in known) / len(known) for side in (0, 1)]
            total = Sum()
            for a, b in known:
                total.add((a - means[0]) * (b - means[1]))
            return total.result() / (len(known) - correction)

        return covariance

    compile.__doc__ = description
    _declare(name, "x, y", True)(compile)


_covariance("$covariancePop", "Population or sample covariance.", 0)
_covariance("$covarianceSamp", "Population or sample covariance.", 1)
