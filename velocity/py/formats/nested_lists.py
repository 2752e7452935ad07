"""Documents in a list that is nested in an object, as in API responses and GeoJSON."""

from __future__ import annotations

from typing import Any


def lists_in(fields: dict[Any, Any]) -> list[Any]:
    """Return the names of the fields that look like lists of documents."""
    return [
        name
        for name, value in fields.items()
        if isinstance(value, list) and value and isinstance(value[0], dict)
    ]
