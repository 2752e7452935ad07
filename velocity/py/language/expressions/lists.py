"""Lists."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any

from velocity._core.limits import check, checked, expect, hold
from velocity.py.language.expressions.registry import Expression, Scope, form, operator
from velocity.py.language.expressions.sort import Sort
from velocity.py.language.expressions.values import (
    MISSING,
    Fields,
    fail,
    is_nullish,
    kind_of,
    value_key,
)
from velocity.py.values.ordering import as_integer, computed_integer, is_integer, order_key

if TYPE_CHECKING:
    from velocity.py.language.expressions.compiler import Compiler

RANGE_MAX = 10_000_000  # maximum length of the result of $range
REFERENCE_SIZE, INTEGER_SIZE = 8, 32  # bytes


def checked_list(location: str, value: Any, what: str = "input") -> list[Any]:
    if not isinstance(value, list):
        fail(location, f"{what} must be a list, got {kind_of(value)}")
    return value


def checked_integer(location: str, value: Any, what: str, least: int | None = None) -> int:
    """Validate and return an integer. Any number with an integral value is accepted."""
    number = computed_integer(value)
    if not is_integer(number) or (least is not None and number < least):
        minimum = "" if least is None else f" of at least {least}"
        fail(location, f"{what} must be an integer{minimum}, got {value!r:.80}")
    return int(number)


def _hold_new(size: int) -> None:
    """Raise MemoryLimitError unless a list of this many bytes may be created."""
    hold(size)
    expect(size)


@operator("$isArray", nulls=False)
def is_array(_location: str, value: Any) -> bool:
    """True for lists."""
    return isinstance(value, list)


@operator("$size", nulls=False)
def size(location: str, value: Any) -> int:
    """Length."""
    return len(checked_list(location, value))


@operator("$in", nulls=False)
def is_in(location: str, value: Any, items: Any) -> bool:
    """Whether `items` contains `value`."""
    key = value_key(value)
    return any(
        value_key(item) == key
        for item in checked(checked_list(location, items, "the second argument"))
    )


@operator("$arrayElemAt")
def element_at(location: str, items: Any, position: Any) -> Any:
    """The element, or missing. Negative positions count from the end."""
    checked_list(location, items)
    position = computed_integer(position)
    if not is_integer(position):
        fail(location, f"position must be an integer, got {kind_of(position)}")
    return items[position] if -len(items) <= position < len(items) else MISSING


@operator("$concatArrays")
def concatenate(location: str, *values: Any) -> Any:
    """Concatenates lists."""
    _hold_new(sum(len(checked_list(location, value)) for value in values) * REFERENCE_SIZE)
    return [item for value in values for item in value]


@operator("$slice")
def cut(location: str, items: Any, position: Any, count: Any = MISSING) -> Any:
    """`count` elements from `position`. `[items, n]` is the first `n`, or the last if negative."""
    checked_list(location, items)
    position = checked_integer(location, position, "position or count")
    if count is MISSING:
        return items[:position] if position >= 0 else items[position:]
    count = checked_integer(location, count, "count", 1)
    start = position if position >= 0 else max(len(items) + position, 0)
    return items[start : start + count]


@operator("$reverseArray")
def reverse(location: str, items: Any) -> Any:
    """Reverses a list."""
    return checked_list(location, items)[::-1]


@operator("$indexOfArray", nulls=False)
def index_of(location: str, items: Any, value: Any, start: Any = 0, end: Any = MISSING) -> Any:
    """First index of `value`, or -1."""
    if is_nullish(items):
        return None
    checked_list(location, items)
    start = checked_integer(location, start, "start", 0)
    end = len(items) if end is MISSING else checked_integer(location, end, "end", 0)
    key = value_key(value)
    for at in checked(range(start, min(end, len(items)))):
        if order_key(items[at]) == key:
            return at
    return -1


@operator("$range", nulls=False)
def numbers(location: str, start: Any, end: Any, step: Any = 1) -> list[int]:
    """Like Python's `range`. At most 10,000,000 elements."""
    start, end = checked_integer(location, start, "start"), checked_integer(location, end, "end")
    step = checked_integer(location, step, "step")
    if not step:
        fail(location, "step must not be 0")
    made = range(start, end, step)
    if len(made) > RANGE_MAX:
        fail(location, f"the range must have at most {RANGE_MAX:,} elements, got {len(made):,}")
    check()
    _hold_new(len(made) * (REFERENCE_SIZE + INTEGER_SIZE))
    return list(made)


@operator("$zip", nulls=False, named=True)
def zipped(location: str, inputs: Any, useLongestLength: Any = False, defaults: Any = None) -> Any:
    """Transposes lists, stopping at the shortest. `useLongestLength` pads with `defaults`
    instead.
    """
    checked_list(location, inputs, "inputs")
    if not isinstance(useLongestLength, bool):
        fail(location, f"useLongestLength must be a boolean, got {useLongestLength!r:.80}")
    if defaults == []:
        defaults = None
    if defaults is not None and not useLongestLength:
        fail(location, "defaults requires useLongestLength to be True")
    if defaults is not None and len(checked_list(location, defaults, "defaults")) != len(inputs):
        fail(
            location, f"defaults must have one value per input ({len(inputs)}), got {len(defaults)}"
        )
    if not inputs:
        fail(location, "inputs must not be empty")
    if any(is_nullish(each) for each in inputs):
        return None
    sizes = [len(checked_list(location, each, "each input")) for each in inputs]
    count = max(sizes) if useLongestLength else min(sizes)
    fill = defaults or [None] * len(inputs)
    return [
        [each[at] if at < len(each) else other for each, other in zip(inputs, fill)]
        for at in checked(range(count))
    ]


@form("$sortArray", "{input, sortBy}")
def sort_array(compiler: Compiler, argument: Any) -> Expression:
    """`sortBy` is 1, -1 or `{path: 1 or -1, ...}`."""
    spec = compiler.parts(argument, ("input", "sortBy"))
    source = compiler.at("input").expression(spec["input"])
    by, location = as_integer(spec["sortBy"]), compiler.location
    key: Callable[[Any], bytes] = order_key
    descending = False
    if isinstance(by, Mapping):
        key = Sort(f"{location}: sortBy", by).key
    else:
        if not is_integer(by) or by not in (1, -1):
            compiler.fail(f"sortBy must be 1, -1 or a dict of paths with 1 or -1, got {by!r:.80}")
        descending = by < 0

    def sort(document: Fields, scope: Scope) -> Any:
        items = source(document, scope)
        if is_nullish(items):
            return None
        return sorted(checked_list(location, items), key=key, reverse=descending)

    return sort
