"""The distinct values of a field."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from contextlib import closing
from functools import lru_cache
from typing import TYPE_CHECKING, Any

from velocity._core.filter import Filter
from velocity._core.limits import Meter, checked, release
from velocity.py.language.arguments import check_path
from velocity.py.language.expressions.values import MISSING, leaves
from velocity.py.language.id_field import ID
from velocity.py.values.equality import copied
from velocity.py.values.ordering import order_key
from velocity.py.values.sorting import BLOCK, in_order

if TYPE_CHECKING:
    from velocity._core.document import Document
    from velocity.py.api.collection import Collection


def distinct(collection: Collection, field: Any, filter: Mapping[str, Any] | None) -> list[Any]:
    if not isinstance(field, str):
        raise TypeError(f"field must be a string, got {type(field).__name__}")
    parts, filter = _parts(field), collection._plain_filter(filter)
    few = collection._find_short(filter, None, 0, None) if filter else None
    values = _values(collection, field, filter) if few is None else _leaves(few, parts)
    found: dict[bytes, Any] = {}
    meter = Meter()
    try:
        for value in checked(values):
            for item in value if isinstance(value, list) else (value,):
                if (key := order_key(item)) not in found:
                    found[key] = item
                    meter.add((key, item))
        return list(map(copied, map(found.get, checked(in_order(found)))))
    finally:
        if len(found) >= BLOCK:
            release(found)


@lru_cache(maxsize=256)
def _parts(field: str) -> list[str]:
    """Validate a path and return its components."""
    check_path("field", field)
    Filter({field: None})  # raises QueryError if the path is too long for the core
    return field.split(".")


def _values(collection: Collection, field: str, filter: Mapping[str, Any]) -> Iterable[Any]:
    """Return the values at a path, possibly with duplicates."""
    if field.partition(".")[0] != ID:
        if (groups := collection._distinct(field, filter)) is not None:
            values = [group[ID] for group in groups]
            if None not in values:
                return values
            is_null = {"$and": [filter, {field: {"$type": "null"}}]}
            nulls = [None] if collection.count(is_null) else []
            return [value for value in values if value is not None] + nulls
    return _streamed(collection, field, filter)


def _streamed(collection: Collection, field: str, filter: Mapping[str, Any]) -> Iterator[Any]:
    parts = _parts(field)
    with closing(collection._stream("distinct", filter, names={parts[0]})) as documents:
        yield from _leaves(checked(documents), parts)


def _leaves(documents: Iterable[Document], parts: list[str]) -> Iterator[Any]:
    name, rest = parts[0], parts[1:]
    for document in documents:
        value = document.id if name == ID else document.get(name, MISSING)
        for leaf in leaves(value, rest) if rest else (value,):
            if leaf is not MISSING:
                yield leaf
