"""Documents that stand in a list inside an object, as in the answers of services and in GeoJSON."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any

from velocity.py.cli.common.errors import InputError


def lists_in(fields: dict[Any, Any]) -> list[Any]:
    """The names of the fields that look like lists of documents."""
    return [
        name
        for name, value in fields.items()
        if isinstance(value, list) and value and isinstance(value[0], dict)
    ]


def items_of(value: Any, table: str | None) -> list[Any]:
    """The items of an object's list, or the error that there is none. Without a name the value is
    its only item."""
    if table is None or isinstance(value, InputError):
        return [value]
    fields = value if isinstance(value, dict) else {}
    if isinstance(items := fields.get(table), list):
        return items
    there = ", ".join(map(repr, lists_in(fields))) or "none"
    return [InputError(f"there is no list {table!r}, but {there}")]


def listed(values: Iterable[tuple[int, Any]], table: str | None) -> Iterator[tuple[int, Any]]:
    """Each item with the place of the object that it stands in."""
    return ((place, item) for place, value in values for item in items_of(value, table))
