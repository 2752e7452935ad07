"""Lets a typed method accept an argument under the name that the untyped method has for it."""

from typing import Any

from velocity.py.api.collection import REQUIRED


def value_of(value: Any, fields: Any, omitted: object = None) -> Any:
    """Return the instance that was passed as `value` or as `fields`."""
    return _one_of("value", value, "fields", fields, omitted)


def key_of(key: Any, id: Any) -> Any:
    """Return the id that was passed as `key` or as `id`."""
    return _one_of("key", key, "id", id, REQUIRED)


def _one_of(name: str, own: Any, other_name: str, other: Any, omitted: object) -> Any:
    if own is not omitted and other is not omitted:
        raise TypeError(f"pass either {name!r} or {other_name!r}, not both")
    given = other if own is omitted else own
    if given is REQUIRED:
        raise TypeError(f"missing required argument {name!r}")
    return given
