"""Comparisons. They use the sort order across types, in which missing precedes `None`."""

from typing import Any

from velocity.py.language.expressions.registry import operator
from velocity.py.language.expressions.values import value_key

_PLAIN = frozenset({str, int})  # Python's order for these types equals the sort order


def compare(left: Any, right: Any) -> int:
    """Return -1, 0 or 1."""
    if type(left) is type(right) and type(left) in _PLAIN:
        return int(left > right) - int(left < right)
    a, b = value_key(left), value_key(right)
    return (a > b) - (a < b)


@operator("$cmp", nulls=False)
def order(_location: str, left: Any, right: Any) -> int:
    """-1, 0 or 1 for less, equal or greater."""
    return compare(left, right)


@operator("$eq", nulls=False)
def equal(_location: str, left: Any, right: Any) -> bool:
    """Whether the comparison holds."""
    return compare(left, right) == 0


@operator("$ne", nulls=False)
def not_equal(_location: str, left: Any, right: Any) -> bool:
    """Whether the comparison holds."""
    return compare(left, right) != 0


@operator("$gt", nulls=False)
def greater(_location: str, left: Any, right: Any) -> bool:
    """Whether the comparison holds."""
    return compare(left, right) > 0


@operator("$gte", nulls=False)
def not_less(_location: str, left: Any, right: Any) -> bool:
    """Whether the comparison holds."""
    return compare(left, right) >= 0


@operator("$lt", nulls=False)
def less(_location: str, left: Any, right: Any) -> bool:
    """Whether the comparison holds."""
    return compare(left, right) < 0


@operator("$lte", nulls=False)
def not_greater(_location: str, left: Any, right: Any) -> bool:
    """Whether the comparison holds."""
    return compare(left, right) <= 0
