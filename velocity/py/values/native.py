"""Recognizes the values that only collections with native types hold: decimals, dates and naive
datetimes. It does not import `decimal`, which would delay every start.
"""

from collections.abc import Mapping
from datetime import date, datetime
from typing import Any

from velocity._core.foreign import is_decimal

__all__ = ["as_datetime", "has_native", "is_decimal", "is_naive"]

_COMMON = frozenset({str, int, float, bool, bytes, type(None)})


def is_naive(value: Any) -> bool:
    """Whether a value is a date, or a datetime without a time zone."""
    if isinstance(value, datetime):
        return value == value and value.utcoffset() is None  # pandas.NaT is neither
    return isinstance(value, date)


def as_datetime(value: date) -> datetime:
    """Convert a date to its naive midnight, which it equals."""
    return value if isinstance(value, datetime) else datetime(value.year, value.month, value.day)


def has_native(value: Any) -> bool:
    """Whether a value is or contains a decimal, a date or a naive datetime."""
    values, seen = [value], set()
    for each in values:  # grows during the loop
        if type(each) in _COMMON or id(each) in seen:
            continue
        seen.add(id(each))
        if isinstance(each, (list, tuple)):
            values += each
        elif isinstance(each, Mapping):
            values += each.values()
        elif is_naive(each) or is_decimal(each):
            return True
    return False
