"""Window bounds of $setWindowFields.

A window is a number of documents before and after the current one, or a range of sort values around
its own.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import UTC, date
from itertools import repeat
from typing import Any

from velocity._core.errors import QueryError
from velocity._core.limits import checked
from velocity._core.suggestions import similar
from velocity.py.language.aggregate.registry import Context
from velocity.py.language.decimal_math import comparable, is_numeric, plus
from velocity.py.language.expressions.arithmetic import check_same_class
from velocity.py.language.expressions.date_units import checked_unit, shifted
from velocity.py.language.expressions.values import kind_of
from velocity.py.values.ordering import as_integer, is_integer

Bounds = Callable[[Sequence[Any]], Iterator[tuple[int, int]]]  # sort values -> (start, end) each

_KEYWORDS = ("unbounded", "current")


def everything(values: Sequence[Any]) -> Iterator[tuple[int, int]]:
    """The unbounded window: the entire partition for each document."""
    return repeat((0, len(values)), len(values))


def read_window(context: Context, spec: Any, sorted_by: int) -> Bounds:
    """Compile a window specification. `sorted_by` is the number of sort fields."""
    if spec is None:
        return everything
    parts = context.compiler.parts(spec, (), ("documents", "range", "unit"))
    if not parts:
        return everything
    if ("documents" in parts) is ("range" in parts):
        context.fail("exactly one of documents and range is required")
    name = "documents" if "documents" in parts else "range"
    bounds, inner = parts[name], context.at(name)
    if not isinstance(bounds, (list, tuple)) or len(bounds) != 2:
        inner.fail(f"expected a list of two bounds, got {bounds!r:.80}")
    if list(bounds) != ["unbounded", "unbounded"] and not sorted_by:
        context.fail("a bounded window requires sortBy")
    low, high = (_checked(inner, bound, name == "documents") for bound in bounds)
    if low is not None and high is not None and comparable(low) > comparable(high):
        inner.fail(f"the lower bound {low} is greater than the upper bound {high}")
    if name == "documents":
        if "unit" in parts:
            context.fail("unit can be used only with range")
        return lambda values: _by_count(len(values), low, high)
    if sorted_by != 1:
        context.fail("range requires sortBy with exactly one field")
    unit = None if "unit" not in parts else checked_unit(context.location, parts["unit"])
    return lambda values: _by_value(inner, values, bounds, unit)


def _checked(context: Context, bound: Any, integer: bool) -> Any:
    """Return a bound as a number, or None if it is unbounded."""
    if bound in _KEYWORDS:
        return None if bound == "unbounded" else 0
    number = as_integer(bound)
    if not (is_integer(number) if integer else context.compiler.is_number(number)):
        what = "an integer" if integer else "a number"
        problem = f"a bound must be {what}, 'current' or 'unbounded', got {bound!r:.80}"
        context.fail(QueryError(problem, suggestions=similar(bound, _KEYWORDS)))
    return number


def _by_count(count: int, low: int | None, high: int | None) -> Iterator[tuple[int, int]]:
    for at in range(count):
        start = 0 if low is None else min(max(at + low, 0), count)
        end = count if high is None else min(max(at + high + 1, start), count)
        yield start, end


def _by_value(
    context: Context, values: Sequence[Any], bounds: Sequence[Any], unit: str | None
) -> Iterator[tuple[int, int]]:
    for value in values:
        if not (isinstance(value, date) if unit else is_numeric(value)):
            expected = "datetimes if unit is given" if unit else "numbers (or datetimes, with unit)"
            context.fail(f"sortBy values must be {expected}, got {kind_of(value)}")
    if values and unit:  # they are sorted by class
        check_same_class(context.location, values[0], values[-1])
    ordered = list(map(comparable, checked(values)))
    if ordered and ordered[0] > ordered[-1]:
        context.fail("sortBy must be ascending")

    def position(bisect: Callable[[list[Any], Any], int], value: Any, bound: Any) -> int:
        if unit is None:
            moved = plus(context.location, value, bound)
        elif (moved := shifted(context.location, value, unit, int(bound), UTC)) is None:
            return len(ordered) if bound > 0 else 0
        return bisect(ordered, comparable(moved))

    low, high = bounds
    for at, value in enumerate(values):
        start = 0 if low == "unbounded" else at
        end = len(values) if high == "unbounded" else at + 1
        if low not in _KEYWORDS:
            start = position(bisect_left, value, low)
        if high not in _KEYWORDS:
            end = position(bisect_right, value, high)
        yield start, max(start, end)


def checked_output(context: Context, spec: Any) -> Mapping[str, Any]:
    """Validate one field of `output`: one operator and an optional window."""
    if not isinstance(spec, Mapping) or len([name for name in spec if name != "window"]) != 1:
        names = spec if isinstance(spec, Mapping) else ()
        found = max((similar(name, ["window"]) for name in names), default=())
        problem = f"expected a dict with one operator and an optional window, got {spec!r:.80}"
        context.fail(QueryError(problem, suggestions=found))
    return spec
