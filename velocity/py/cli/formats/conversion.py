"""Converts the values that file libraries return to the types that documents store."""

from __future__ import annotations

import datetime as dt
import math
from collections.abc import Mapping
from decimal import Decimal
from typing import Any
from uuid import UUID

from velocity.py.cli.common.errors import InputError


def to_field_value(value: Any) -> Any:
    """Convert a value recursively. Raises InputError for a type that has no equivalent.

    Naive datetimes, dates and times of day become ISO 8601 strings, because the file does not
    specify their time zone.
    """
    if value is None or isinstance(value, (bool, int, float, str, bytes)):
        return value
    if isinstance(value, dt.datetime):
        return value if value.tzinfo else value.isoformat(" ")
    if isinstance(value, (dt.date, dt.time)):
        return value.isoformat()
    if isinstance(value, dt.timedelta):
        return value.total_seconds()
    if isinstance(value, Decimal):
        return number(value)
    if isinstance(value, UUID):
        return str(value)
    if isinstance(value, Mapping):
        return {_name(name): to_field_value(item) for name, item in value.items()}
    if isinstance(value, (list, tuple)):
        return [to_field_value(item) for item in value]
    raise InputError(f"unsupported type {type(value).__name__}: {value!r:.80}")


def _name(name: Any) -> str:
    if isinstance(name, str):
        return name
    if type(name) is int:
        return str(name)
    raise InputError(f"field name must be a string or an integer, got {name!r:.80}")


def number(value: Decimal) -> int | float:
    """Convert to int or float. Raises InputError if digits would be lost."""
    if value.is_finite() and value == value.to_integral_value() and abs(value) < 1 << 63:
        return int(value)
    nearest = float(value)
    if value.is_finite() and math.isinf(nearest):
        raise InputError(f"{value} is too large for a float")
    if value.is_finite() and Decimal(repr(nearest)) != value:
        raise InputError(f"{value} has more digits than a float can hold. Convert it to a string")
    return nearest
