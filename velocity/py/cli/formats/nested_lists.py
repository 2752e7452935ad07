"""Documents in a list that is nested in an object, as in API responses and GeoJSON."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any

from velocity.py.cli.common.errors import InputError
from velocity.py.cli.formats.tables import not_found


def lists_in(fields: dict[Any, Any]) -> list[Any]:
    """Return the names of the fields that look like lists of documents."""
    return [
        name
        for name, value in fields.items()
        if isinstance(value, list) and value and isinstance(value[0], dict)
    ]


def items_of(value: Any, table: str | None) -> list[Any]:
    """Return the items of the list `table` in `value`, or one InputError if it has no such list.

    If `table` is None, `value` is the only item.
    """
    if table is None or isinstance(value, InputError):
        return [value]
    fields = value if isinstance(value, dict) else {}
    if isinstance(items := fields.get(table), list):
        return items
    return [not_found("list", table, lists_in(fields))]


def unwrap_lists(values: Iterable[tuple[int, Any]], table: str | None) -> Iterator[tuple[int, Any]]:
    """Yield each item with the line number of the object that contains it."""
    return ((line, item) for line, value in values for item in items_of(value, table))
