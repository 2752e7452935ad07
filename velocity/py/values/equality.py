"""Values outside the core: copies, and equality as the core means it."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from typing import Any, Protocol

from velocity._core.errors import SchemaError

DEPTH_MAX = 200  # levels: more than a document may have, with room for what a pipeline wraps it in


class HasFields(Protocol):
    """A Document or a dict of fields."""

    def get(self, name: str, default: Any = None, /) -> Any: ...


_IMMUTABLE = frozenset({str, int, float, bool, bytes, type(None)})
_PLAINLY_EQUAL = frozenset({str, int, bool, bytes, type(None)})  # == of two of one of these will do


def copied(value: Any, depth: int = 0) -> Any:
    """A copy whose objects and lists are the caller's own; other values are immutable.

    Raises SchemaError for what is nested deeper than any document, as what contains itself is.
    """
    if type(value) in _IMMUTABLE:
        return value
    if depth > DEPTH_MAX:
        raise SchemaError(f"a value is nested more than {DEPTH_MAX} deep (is one inside itself?)")
    if isinstance(value, Mapping):
        return {name: copied(item, depth + 1) for name, item in value.items()}
    if isinstance(value, (list, tuple)):
        return [copied(item, depth + 1) for item in value]
    return value


def values_equal(a: Any, b: Any) -> bool:
    """Whether two values are equal.

    Numbers compare across int and float, a bool is not a number, NaN equals NaN, a tuple is a
    list, objects compare whatever the order of their fields.
    """
    if type(a) is type(b) and type(a) in _PLAINLY_EQUAL:
        return bool(a == b)
    if isinstance(a, bool) or isinstance(b, bool):
        return False
    if isinstance(a, (int, float)):
        return isinstance(b, (int, float)) and (a == b or (a != a and b != b))
    if isinstance(a, (list, tuple)):
        if not isinstance(b, (list, tuple)) or len(a) != len(b):
            return False
        return all(values_equal(x, y) for x, y in zip(a, b))
    if isinstance(a, Mapping):
        if not isinstance(b, Mapping) or len(a) != len(b):
            return False
        return all(name in b and values_equal(value, b[name]) for name, value in a.items())
    if isinstance(a, datetime) and isinstance(b, datetime):
        return _are_one_instant(a, b)
    return bool(a == b)


def _are_one_instant(a: datetime, b: datetime) -> bool:
    """Whether two times are the same instant. Python says no if a zone has one of them twice (PEP
    495)."""
    east, other = a.utcoffset(), b.utcoffset()
    if east is None or other is None:
        return False
    return a.replace(tzinfo=None) - b.replace(tzinfo=None) == east - other


def is_object(value: Any) -> bool:
    """Whether a value can be a document's fields. A dict, the usual case, is recognised quickly."""
    return type(value) is dict or isinstance(value, Mapping)


def fields_match(fields: HasFields, expected: Mapping[str, Any]) -> bool:
    """Whether every field of `expected` is equal in `fields`; a missing field equals None."""
    for name, value in expected.items():
        if not values_equal(fields.get(name), value):
            return False
    return True
