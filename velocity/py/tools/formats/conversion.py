"""Converts the values that file libraries return to the types that documents store."""

import datetime as dt
import sys
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from decimal import Decimal
from typing import Any
from uuid import UUID

from velocity.py.tools.formats.errors import InputError

NeedsText = Callable[[str], bool]  # whether a top-level field is read as a Literal


class Literal(str):
    """A value of a format with types, such as the number 3.10, as it is written."""


def to_field_value(value: Any) -> Any:
    """Convert a value recursively. Raises InputError for a type that has no equivalent."""
    if value is None or isinstance(value, (bool, int, float, str, bytes, dt.date, Decimal)):
        return value
    if isinstance(value, dt.time):
        return value.isoformat()
    if isinstance(value, dt.timedelta):
        return value.total_seconds()
    if isinstance(value, UUID):
        return str(value)
    if isinstance(value, Mapping):
        return object_of([(name, to_field_value(item)) for name, item in value.items()])
    if isinstance(value, (list, tuple)):
        return [to_field_value(item) for item in value]
    raise InputError(f"unsupported type {type(value).__name__}: {value!r:.80}")


def in_zone(value: Any, zone: dt.tzinfo | None) -> Any:
    """Give the naive datetimes in a value a time zone."""
    if isinstance(value, list):
        return [in_zone(each, zone) for each in value]
    if isinstance(value, dict):
        return {name: in_zone(each, zone) for name, each in value.items()}
    is_naive = isinstance(value, dt.datetime) and value.tzinfo is None
    return value.replace(tzinfo=zone) if is_naive else value


def object_of(pairs: Sequence[tuple[Any, Any]]) -> dict[str, Any]:
    """Build an object. Raises InputError for a duplicate name, because one value would be lost."""
    fields = {name if type(name) is str else _name(name): value for name, value in pairs}
    if len(fields) != len(pairs):
        raise duplicate_field(pairs)
    return fields


def duplicate_field(pairs: Sequence[tuple[Any, Any]]) -> InputError:
    ((name, _),) = Counter(_name(name) for name, _ in pairs).most_common(1)
    return InputError(f"duplicate field {name!r:.80}")


def _name(name: Any) -> str:
    if isinstance(name, str) or type(name) is int:
        return str(name)
    raise InputError(f"field name must be a string or an integer, got {name!r:.80}")


def is_rounded(literal: str, nearest: float) -> bool:
    """Return whether a float lacks digits of its literal. 0.10000000000000001 is a way to print
    0.1, and so loses nothing."""
    if len(literal) <= sys.float_info.dig or literal == repr(nearest) or not nearest:
        return False
    exact = Decimal(literal)
    printed = f"{nearest:.{len(exact.as_tuple().digits) - 1}e}"
    return exact not in (Decimal(repr(nearest)), Decimal(printed))


def datetimes_in(value: Any) -> Iterator[dt.datetime]:
    """Yield the datetimes in a value, at any depth."""
    if isinstance(value, dt.datetime):
        yield value
    elif isinstance(value, (dict, list)):
        for item in value.values() if isinstance(value, dict) else value:
            yield from datetimes_in(item)
