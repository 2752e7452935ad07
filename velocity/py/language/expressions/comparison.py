"""Comparisons, in the order of values of all types. A missing value comes before null."""

from __future__ import annotations

from typing import Any

from velocity.py.language.expressions.registry import operator
from velocity.py.language.expressions.values import value_key

_PLAIN = frozenset({str, int})  # types whose own order is that of values


def compare(left: Any, right: Any) -> int:
    """Less than 0, 0 or more than 0."""
    if type(left) is type(right) and type(left) in _PLAIN:
        return int(left > right) - int(left < right)
    a, b = value_key(left), value_key(right)
    return (a > b) - (a < b)


@operator("$cmp", nulls=False)
def order(_place: str, left: Any, right: Any) -> int:
    """-1, 0 or 1: whether the first comes before, with or after the second."""
    return compare(left, right)


@operator("$eq", nulls=False)
def equal(_place: str, left: Any, right: Any) -> bool:
    """Whether they are equal."""
    return compare(left, right) == 0


@operator("$ne", nulls=False)
def not_equal(_place: str, left: Any, right: Any) -> bool:
    """Whether they are not."""
    return compare(left, right) != 0


@operator("$gt", nulls=False)
def greater(_place: str, left: Any, right: Any) -> bool:
    """Whether the first is greater."""
    return compare(left, right) > 0


@operator("$gte", nulls=False)
def not_less(_place: str, left: Any, right: Any) -> bool:
    """Whether the first is greater or equal."""
    return compare(left, right) >= 0


@operator("$lt", nulls=False)
def less(_place: str, left: Any, right: Any) -> bool:
    """Whether the first is less."""
    return compare(left, right) < 0


@operator("$lte", nulls=False)
def not_greater(_place: str, left: Any, right: Any) -> bool:
    """Whether the first is less or equal."""
    return compare(left, right) <= 0
