"""Lists: their elements, by position, by value and in an order."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any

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
from velocity.py.values.ordering import as_integer, is_integer, order_key

if TYPE_CHECKING:
    from velocity.py.language.expressions.compiler import Compiler

RANGE_MAX = 10_000_000  # elements that $range makes


def checked_list(place: str, value: Any, what: str = "a list") -> list[Any]:
    if not isinstance(value, list):
        fail(place, f"wants {what}, not {kind_of(value)}")
    return value


def whole(place: str, value: Any, what: str, least: int | None = None) -> int:
    """A whole number, also from a float."""
    number = as_integer(value)
    if not is_integer(number) or (least is not None and number < least):
        wanted = "" if least is None else f" from {least}"
        fail(place, f"wants a whole number{wanted} as {what}, not {value!r:.80}")
    return int(number)


@operator("$isArray", nulls=False)
def is_array(_place: str, value: Any) -> bool:
    """Whether it is a list."""
    return isinstance(value, list)


@operator("$size", nulls=False)
def size(place: str, value: Any) -> int:
    """How many elements the list has."""
    return len(checked_list(place, value))


@operator("$in", nulls=False)
def is_in(place: str, value: Any, items: Any) -> bool:
    """Whether the value is in the list."""
    key = value_key(value)
    return any(value_key(item) == key for item in checked_list(place, items, "a list to look in"))


@operator("$arrayElemAt")
def element_at(place: str, items: Any, position: Any) -> Any:
    """The element at a position; below 0 it counts from the end. Missing when there is none."""
    checked_list(place, items)
    position = as_integer(position)
    if not is_integer(position):
        fail(place, f"wants a whole number as position, not {kind_of(position)}")
    return items[position] if -len(items) <= position < len(items) else MISSING


@operator("$concatArrays")
def concatenate(place: str, *values: Any) -> Any:
    """One list of the elements of all."""
    return [item for value in values for item in checked_list(place, value)]


@operator("$slice")
def cut(place: str, items: Any, position: Any, count: Any = MISSING) -> Any:
    """The first elements, or the last ones with a number below 0; with three arguments so many from
    a position on."""
    checked_list(place, items)
    position = whole(place, position, "position or count")
    if count is MISSING:
        return items[:position] if position >= 0 else items[position:]
    count = whole(place, count, "count", 1)
    start = position if position >= 0 else max(len(items) + position, 0)
    return items[start : start + count]


@operator("$reverseArray")
def reverse(place: str, items: Any) -> Any:
    """The list from its end to its beginning."""
    return checked_list(place, items)[::-1]


@operator("$indexOfArray", nulls=False)
def index_of(place: str, items: Any, value: Any, start: Any = 0, end: Any = MISSING) -> Any:
    """The first position of the value from `start` to before `end`, or -1. Null for no list."""
    if is_nullish(items):
        return None
    checked_list(place, items)
    start = whole(place, start, "start", 0)
    end = len(items) if end is MISSING else whole(place, end, "end", 0)
    key = value_key(value)
    for at in range(start, min(end, len(items))):
        if order_key(items[at]) == key:
            return at
    return -1


@operator("$range", nulls=False)
def numbers(place: str, start: Any, end: Any, step: Any = 1) -> list[int]:
    """The whole numbers from `start` to before `end`."""
    start, end = whole(place, start, "start"), whole(place, end, "end")
    step = whole(place, step, "step")
    if not step:
        fail(place, "wants a step other than 0")
    made = range(start, end, step)
    if len(made) > RANGE_MAX:
        fail(place, f"makes at most {RANGE_MAX:,} elements, not {len(made):,}")
    return list(made)


@operator("$zip", nulls=False, named=True)
def zipped(place: str, inputs: Any, useLongestLength: Any = False, defaults: Any = None) -> Any:
    """Lists of the first elements, the second ones, and so on. They end with the shortest list, or
    with `useLongestLength` are filled up with `defaults`."""
    checked_list(place, inputs, "a list of lists as inputs")
    if not isinstance(useLongestLength, bool):
        fail(place, f"useLongestLength: wants true or false, not {useLongestLength!r:.80}")
    if defaults == []:
        defaults = None
    if defaults is not None and not useLongestLength:
        fail(place, "defaults: wants useLongestLength beside it")
    if defaults is not None and len(checked_list(place, defaults)) != len(inputs):
        fail(place, f"defaults: wants one for each of {len(inputs)} inputs, not {len(defaults)}")
    if not inputs:
        fail(place, "inputs: wants one list or more")
    if any(is_nullish(each) for each in inputs):
        return None
    sizes = [len(checked_list(place, each, "lists as inputs")) for each in inputs]
    count = max(sizes) if useLongestLength else min(sizes)
    fill = defaults or [None] * len(inputs)
    return [
        [each[at] if at < len(each) else other for each, other in zip(inputs, fill)]
        for at in range(count)
    ]


@form("$sortArray", "{input, sortBy}")
def sort_array(compiler: Compiler, argument: Any) -> Expression:
    """The list in an order: 1 or -1 for its elements, or an object of paths in them with 1 or
    -1."""
    spec = compiler.parts(argument, ("input", "sortBy"))
    source = compiler.at("input").expression(spec["input"])
    by, place = as_integer(spec["sortBy"]), compiler.place
    key: Callable[[Any], bytes] = order_key
    descending = False
    if isinstance(by, Mapping):
        key = Sort(f"{place}: sortBy", by).key
    else:
        if not is_integer(by) or by not in (1, -1):
            compiler.fail(f"sortBy: wants 1, -1 or an object of paths with 1 or -1, not {by!r:.80}")
        descending = by < 0

    def sort(document: Fields, scope: Scope) -> Any:
        items = source(document, scope)
        if is_nullish(items):
            return None
        return sorted(checked_list(place, items), key=key, reverse=descending)

    return sort
