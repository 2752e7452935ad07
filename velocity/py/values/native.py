"""Recognizes the values of the native types: decimals, dates and naive datetimes.

It does not import `decimal`, which would delay every start.
"""

from datetime import date, datetime

from velocity._core.foreign import has_native, is_decimal, is_naive

__all__ = ["as_datetime", "has_native", "is_decimal", "is_naive"]


def as_datetime(value: date) -> datetime:
    """Convert a date to its naive midnight, which it equals."""
    return value if isinstance(value, datetime) else datetime(value.year, value.month, value.day)
