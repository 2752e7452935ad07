"""Defines the order of values of all types, and what counts as a number.

null < numbers < strings < objects < arrays < bytes < booleans < aware datetimes < dates and naive
datetimes. Numbers compare exactly across int, float and decimal, with NaN first. Two values have
equal keys if and only if they are equal.
"""

from collections.abc import Iterable
from typing import Any

from velocity._core.document import order_key
from velocity.py.values.native import is_decimal

__all__ = ["INT_MAX", "INT_MIN", "compound_key", "is_integer", "is_number", "order_key"]

INT_MIN, INT_MAX = -(1 << 63), (1 << 63) - 1


def is_number(value: Any) -> bool:
    """Whether a value is an int or a float, never a bool."""
    return isinstance(value, (int, float)) and not isinstance(value, bool)


def is_integer(value: Any) -> bool:
    """Whether a value is an int, never a bool."""
    return isinstance(value, int) and not isinstance(value, bool)


def compound_key(parts: Iterable[tuple[Any, int]]) -> bytes:
    """Return the key of (value, direction) pairs, which sorts by each in turn.

    A direction of -1 is descending.
    """
    return b"".join([order_key(value, direction < 0) for value, direction in parts])


def as_integer(value: Any) -> Any:
    """Convert an integral float to an int, and return any other value unchanged."""
    return int(value) if isinstance(value, float) and value.is_integer() else value


def computed_integer(value: Any) -> Any:
    """Like `as_integer`, for the result of an expression, which can be a decimal."""
    if type(value) is int:
        return value
    if is_decimal(value) and INT_MIN <= value <= INT_MAX and value == int(value):
        return int(value)
    return as_integer(value)
