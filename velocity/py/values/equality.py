"""Copying and comparison of values, with the core's definition of equality."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import date, datetime
from typing import TYPE_CHECKING, Any, Protocol

from velocity._core.errors import SchemaError
from velocity.py.runtime.deferred import Deferred

if TYPE_CHECKING:
    from velocity.py.values import native
else:
    native = Deferred(globals(), "velocity.py.values.native")

DEPTH_MAX = 200  # above the limit for documents, to allow for wrapping by a pipeline


class HasFields(Protocol):
    """A Document or a dict of fields."""

    def get(self, name: str, default: Any = None, /) -> Any: ...


_IMMUTABLE = frozenset({str, int, float, bool, bytes, type(None)})
_PLAINLY_EQUAL = frozenset({str, int, bool, bytes, type(None)})  # within one type, == suffices


def copied(value: Any, depth: int = 0) -> Any:
    """Return a deep copy of all objects and lists. Other values are immutable.

    Raises SchemaError if the value is nested deeper than any document can be, or contains itself.
    """
    if type(value) in _IMMUTABLE:
        return value
    if depth > DEPTH_MAX:
        raise SchemaError(
            f"a value is nested more than {DEPTH_MAX} levels deep, or contains itself"
        )
    if isinstance(value, Mapping):
        return {name: copied(item, depth + 1) for name, item in value.items()}
    if isinstance(value, (list, tuple)):
        return [copied(item, depth + 1) for item in value]
    return value


def values_equal(a: Any, b: Any) -> bool:
    """Whether two values are equal.

    Numbers compare across their types, a bool is not a number, NaN equals NaN, a date equals its
    naive midnight, a tuple equals a list, and the order of an object's fields is ignored.
    """
    if type(a) is type(b) and type(a) in _PLAINLY_EQUAL:
        return bool(a == b)
    if isinstance(a, bool) or isinstance(b, bool):
        return False
    if isinstance(a, (int, float)):
        if isinstance(b, (int, float)):
            return a == b or (a != a and b != b)
        return bool(native.is_decimal(b) and b.is_finite() and a == b)
    if isinstance(a, (list, tuple)):
        return _lists_equal(a, b)
    if isinstance(a, Mapping):
        return _objects_equal(a, b)
    if isinstance(a, date) and isinstance(b, date):
        return _same_instant(native.as_datetime(a), native.as_datetime(b))
    if native.is_decimal(b) and not b.is_finite():
        return False  # comparing a signaling NaN would raise
    return bool(a == b)


def _lists_equal(a: Sequence[Any], b: Any) -> bool:
    if not isinstance(b, (list, tuple)) or len(a) != len(b):
        return False
    for x, y in zip(a, b):
        if not values_equal(x, y):
            return False
    return True


def _objects_equal(a: Mapping[Any, Any], b: Any) -> bool:
    if not isinstance(b, Mapping) or len(a) != len(b):
        return False
    for name, value in a.items():
        if name not in b or not values_equal(value, b[name]):
            return False
    return True


def _same_instant(a: datetime, b: datetime) -> bool:
    """Whether two datetimes are the same instant, or are both naive and equal.

    Python's == is false across time zones if one of them is ambiguous (PEP 495).
    """
    offset, other = a.utcoffset(), b.utcoffset()
    if offset is None or other is None:
        return offset is other and a == b
    return a.replace(tzinfo=None) - b.replace(tzinfo=None) == offset - other


def is_object(value: Any) -> bool:
    """Whether a value can be a document's fields. A dict, the usual case, is recognised quickly."""
    return type(value) is dict or isinstance(value, Mapping)


def fields_match(fields: HasFields, expected: Mapping[str, Any]) -> bool:
    """Whether every field of `expected` is equal in `fields`; a missing field equals None."""
    for name, value in expected.items():
        if not values_equal(fields.get(name), value):
            return False
    return True
