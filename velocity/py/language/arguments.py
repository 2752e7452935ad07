"""Validation of query arguments."""

import sys
from collections.abc import Mapping, Sequence
from typing import Any

from velocity._core.arguments import AnyTies, has_id_order
from velocity._core.document import Document
from velocity._core.errors import QueryError, SchemaError
from velocity._core.foreign import Default, plain

Sort = tuple[tuple[str, int], ...]
SortOrder = str | Sequence[str | tuple[str, int]] | Mapping[str, int] | None  # as users pass it

SORT_FIELDS_MAX = 32  # as in eval/sort.h
BRANCHES = frozenset({"$and", "$or", "$nor"})  # logical operators that combine filters
# Matches every document, for a read that must not pay for the id order of an empty filter.
ANY_ORDER: Mapping[str, Any] = {"$and": [{}]}


def has_operators(value: Any) -> bool:
    """Whether a value is an object with a key that starts with $."""
    if not isinstance(value, Mapping):
        return False
    return any(isinstance(name, str) and name.startswith("$") for name in value)


def checked_filter(filter: Any, default: Default | None) -> Mapping[str, Any]:
    """Return the filter as a mapping, with foreign values converted. None is the empty filter."""
    if filter is None:
        return {}
    if not isinstance(filter, Mapping):
        raise QueryError(f"filter must be a dict, got {type(filter).__name__}")
    converted: Mapping[str, Any] = plain(filter, default)
    return converted


def checked_update(update: Any, default: Default | None) -> Mapping[str, Any]:
    """Return the update as a mapping, using a Document's current `fields`. Raises QueryError."""
    converted = plain(update.fields if isinstance(update, Document) else update, default)
    if not isinstance(converted, Mapping):
        raise QueryError(f"update must be a dict, got {type(update).__name__}")
    return converted


def checked_count(name: str, count: Any) -> int | None:
    """Validate a limit or an offset, and clamp it to sys.maxsize."""
    if count is None or (type(count) is int and 0 <= count <= sys.maxsize):
        return count
    count = plain(count)
    if isinstance(count, bool) or not isinstance(count, int):
        raise QueryError(
            f"{name} must be a non-negative integer or None, got {type(count).__name__}"
        )
    if count < 0:
        raise QueryError(f"{name} must be a non-negative integer, got {count}")
    return min(count, sys.maxsize)


def id_range(prefix: Any, start: Any, end: Any) -> tuple[bytes, bytes | None]:
    """Return (low, high) in UTF-8 for the ids with `prefix`, from `start` up to but excluding
    `end`. A `high` of None is unbounded.
    """
    low, high = _bound("prefix", prefix), None
    if low:
        high = low[:-1] + bytes([low[-1] + 1])  # UTF-8 has no byte 255
    low = max(low, _bound("start", start))
    if end is not None:
        last = _bound("end", end)
        high = last if high is None else min(high, last)
    return low, high


def _bound(what: str, text: Any) -> bytes:
    if text is None:
        return b""
    if not isinstance(text, str):
        raise SchemaError(f"{what} must be a string, got {type(text).__name__}")
    return text.encode("utf-8", "surrogatepass")


def sort_of(sort: Any) -> Sort:
    """Normalize "-age", ["state", "-age"], [("age", -1)] or {"age": -1} to (path, ±1) pairs."""
    if sort is None:
        return ()
    if type(sort) is AnyTies:
        return sort
    if isinstance(sort, str):
        sort = [sort]
    elif isinstance(sort, Mapping):
        sort = list(sort.items())
    if not isinstance(sort, (list, tuple)):
        kind = type(sort).__name__
        raise QueryError(f"sort must be a field name, a list, a dict or None, got {kind}")
    fields = tuple(_sort_field(index, field) for index, field in enumerate(sort))
    seen: set[str] = set()
    for path, _ in fields:
        if path in seen:
            raise QueryError(f"sort has the field {path!r} more than once")
        seen.add(path)
    return fields


def any_ties(sort: Any) -> AnyTies | None:
    """Return a sort that leaves the order of ties open, as `find` accepts it."""
    if sort is None or type(sort) is AnyTies:
        return sort
    made = AnyTies(sort_of(sort))
    made.given = sort
    return made


def ending_with_id(order: Sort) -> Sort:
    """Return the order in which a sorted query returns its documents."""
    if not order or len(order) >= SORT_FIELDS_MAX or any(path == "_id" for path, _ in order):
        return order
    return (*order, ("_id", 1))


def effective_sort(filter: Any, sort: Any) -> Any:
    """Return the sort of a call of `find` or `cursor` with these arguments."""
    return "_id" if has_id_order(filter, sort) else sort


def _sort_field(index: int, field: Any) -> tuple[str, int]:
    direction: Any = 1
    if isinstance(field, str):
        path, direction = (field[1:], -1) if field.startswith("-") else (field, 1)
    elif isinstance(field, (list, tuple)) and len(field) == 2:
        path, direction = field
    else:
        raise QueryError(
            f"sort item {index} must be 'field', '-field' or (field, 1 or -1), got {field!r:.80}"
        )
    if not isinstance(path, str) or direction not in (1, -1) or isinstance(direction, bool):
        raise QueryError(f"sort item {index} must be a field name and 1 or -1, got {field!r:.80}")
    check_path("sort", path)
    return path, direction


def check_path(location: str, path: str) -> None:
    """Raise QueryError for an invalid path."""
    if not path or any(not part for part in path.split(".")):
        raise QueryError(
            f"{location}: a path must be field names separated by single dots, got {path!r}"
        )
    try:
        path.encode()
    except UnicodeEncodeError:
        raise QueryError(
            f"{location}: a path must be encodable in UTF-8, got {path!r:.80}"
        ) from None
    if path.startswith("$"):
        raise QueryError(f"{location}: a path must not start with '$', got {path!r}")
