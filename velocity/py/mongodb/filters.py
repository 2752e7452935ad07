"""Translates filters and sorts, as far as MongoDB evaluates them as our engine does."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from typing import Any, NamedTuple

from velocity.py.language.arguments import Sort
from velocity.py.mongodb.layout import Stored, encode_path, encode_value, has_position


class Translation(NamedTuple):
    """A MongoDB query that matches at least what a filter does, and whether it matches no more."""

    query: Stored
    exact: bool


def translate_filter(filter: Mapping[str, Any]) -> Translation:
    """Translate a filter that our engine has accepted."""
    query = {
        encode_path(path): {"$eq": encode_value(value)}
        for path, value in filter.items()
        if not path.startswith("$") and not has_position(path)
        if isinstance(value, (str, int, float, datetime))
    }
    return Translation(query, len(query) == len(filter))


def translate_sort(order: Sort) -> list[tuple[str, int]] | None:
    """Return MongoDB's form of an order, or None if it has none.

    The two agree on documents whose keys are neither bytes, objects nor lists.
    """
    if any(has_position(path) for path, _ in order):
        return None
    return [(encode_path(path), direction) for path, direction in order]
