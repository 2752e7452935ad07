"""Field update operators: $set, $unset, $inc, $mul, $min, $max, $bit and $rename.

Each takes the fields, the path components and its argument, and modifies the fields in place.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from operator import and_, or_, xor
from typing import TYPE_CHECKING, Any

from velocity._core.errors import QueryError
from velocity.py.language.operators.paths import (
    ABSENT,
    Fields,
    child,
    find_parent,
    kind_of,
    make_parent,
    store,
)
from velocity.py.language.unknown_names import unknown_name
from velocity.py.runtime.deferred import Deferred
from velocity.py.values.equality import copied
from velocity.py.values.native import is_decimal
from velocity.py.values.ordering import INT_MAX, INT_MIN, is_integer, is_number, order_key

if TYPE_CHECKING:
    from velocity.py.language import decimal_math
else:
    decimal_math = Deferred(globals(), "velocity.py.language.decimal_math")

_BINARY = (int, float)  # the numbers other than decimals
_BITS: dict[str, Callable[[int, int], int]] = {"and": and_, "or": or_, "xor": xor}


def set_value(root: Fields, parts: list[str], value: Any) -> None:
    store(make_parent(root, parts), parts[-1], copied(value))


def unset(root: Fields, parts: list[str], _value: Any) -> None:
    """Remove a field. Unlike other operators, $unset accepts a path that cannot exist."""
    container: Any = root
    last = parts[-1]
    for part in parts[:-1]:
        container = child(container, part)
    if child(container, last) is ABSENT:
        return
    if isinstance(container, list):
        store(container, last, None)  # a list keeps its length
    else:
        del container[last]


def read_number(argument: Any) -> Any:
    if is_decimal(argument):
        order_key(argument)  # raises SchemaError if it cannot be stored
    elif not is_number(argument):
        raise QueryError(f"expected a number, got {kind_of(argument)}")
    return argument


def _calculate(root: Fields, parts: list[str], start: Any, compute: Callable[[Any], Any]) -> None:
    """Replace the value at the path by compute(value), or by `start` if there is none."""
    container = make_parent(root, parts)
    old = child(container, parts[-1])
    if old is ABSENT:
        store(container, parts[-1], start)
        return
    if not is_number(old) and not is_decimal(old):
        raise QueryError(f"the stored value must be a number, got {kind_of(old)}")
    try:
        new = compute(old)
    except OverflowError:
        raise QueryError("the result is out of range for a float") from None
    if isinstance(new, int) and not INT_MIN <= new <= INT_MAX:
        raise QueryError(f"the result {new} is out of range for a 64-bit integer")
    store(container, parts[-1], new)


def increment(root: Fields, parts: list[str], amount: Any) -> None:
    def added(old: Any) -> Any:
        if isinstance(old, _BINARY) and isinstance(amount, _BINARY):
            return old + amount
        return decimal_math.exact_sum(old, amount)

    _calculate(root, parts, amount, added)


def multiply(root: Fields, parts: list[str], factor: Any) -> None:
    def multiplied(old: Any) -> Any:
        if isinstance(old, _BINARY) and isinstance(factor, _BINARY):
            return old * factor
        return decimal_math.times("", old, factor)

    _calculate(root, parts, 0.0 if isinstance(factor, float) else multiplied(0), multiplied)


def read_bits(argument: Any) -> list[tuple[Callable[[int, int], int], int]]:
    """Parse {and: int, or: int, xor: int} into (function, operand) steps."""
    if not isinstance(argument, Mapping) or not argument:
        raise QueryError(f"expected a dict with 'and', 'or' or 'xor', got {argument!r:.80}")
    for name, bits in argument.items():
        if name not in _BITS:
            raise unknown_name("bitwise operation", name, _BITS)
        if not is_integer(bits):
            raise QueryError(f"{name!r} requires an integer, got {kind_of(bits)}")
    return [(_BITS[name], bits) for name, bits in argument.items()]


def change_bits(root: Fields, parts: list[str], steps: Any) -> None:
    def changed(old: Any) -> int:
        if not is_integer(old):
            raise QueryError(f"the stored value must be an integer, got {kind_of(old)}")
        for step, bits in steps:
            old = step(old, bits)
        return int(old)

    _calculate(root, parts, changed(0), changed)


def _set_if(
    root: Fields, parts: list[str], value: Any, better: Callable[[bytes, bytes], bool]
) -> None:
    """Set the value if the field is absent, or if better(new, old) holds for their order keys."""
    container = make_parent(root, parts)
    old = child(container, parts[-1])
    if old is ABSENT or better(order_key(value), order_key(old)):
        store(container, parts[-1], copied(value))


def set_if_less(root: Fields, parts: list[str], bound: Any) -> None:
    _set_if(root, parts, bound, lambda new, old: new < old)


def set_if_greater(root: Fields, parts: list[str], bound: Any) -> None:
    _set_if(root, parts, bound, lambda new, old: new > old)


def rename(root: Fields, parts: list[str], target: Any) -> None:
    new_parts = target.split(".")
    for path in (parts, new_parts):
        _reject_lists(root, path)
    container = find_parent(root, parts)
    value = child(container, parts[-1])
    if value is ABSENT:
        return
    del container[parts[-1]]
    new_container = make_parent(root, new_parts)
    if isinstance(new_container, dict):
        new_container.pop(new_parts[-1], None)  # the renamed field goes last, like a new one
    store(new_container, new_parts[-1], value)


def _reject_lists(root: Fields, parts: list[str]) -> None:
    container: Any = root
    for part in parts:
        if isinstance(container, list):
            raise QueryError("the source and target paths must not pass through a list")
        container = child(container, part)
