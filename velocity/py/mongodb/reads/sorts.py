"""Decides how ties are ordered, and whether MongoDB has sorted a document as our engine would."""

import re
from collections.abc import Iterator
from itertools import accumulate
from typing import Any

from velocity._core.arguments import AnyTies
from velocity.py.external.primitives import Record
from velocity.py.language.arguments import Sort, ending_with_id
from velocity.py.language.expressions.sort import sort_key
from velocity.py.language.id_field import ID
from velocity.py.mongodb.client.errors import AMBIGUOUS_POSITION
from velocity.py.mongodb.definitions.definition import Definition
from velocity.py.mongodb.definitions.indexes import KEYS_MAX, StoredIndex
from velocity.py.mongodb.layout import Stored, decode_name, encode_path

_POSITION = re.compile("0|[1-9][0-9]{0,8}")
_PARALLEL_LISTS = "parallel arrays"  # in the error for a sort by two lists of one document


def stored_order(order: Sort) -> Sort:
    return tuple((encode_path(path), int(direction)) for path, direction in order)


def up_to_id(order: Sort) -> Sort:
    """Drop the keys after the id. They decide nothing, but MongoDB could reject them."""
    paths = [path for path, _ in order]
    return order[: paths.index(ID) + 1] if ID in paths else order


def with_tie_breakers(order: Sort, query: Stored, definition: Definition) -> Sort:
    """Extend an order, so that all pages of a query arrange equal documents in the same way.

    A sort ends with the id. For a claim or an unsorted query, the remaining keys of an index that
    provides the order come before it, so that the index still does.
    """
    if order and type(order) is not AnyTies:
        return ending_with_id(order)
    if any(path == ID for path, _ in order):
        return order
    indexes = () if ID in query else [stored for _, stored in definition.stored_indexes]
    choices = [each for index in indexes for each in _remaining(index, stored_order(order), query)]
    keys = max(choices)[-1] if choices else ((ID, 1),)
    rest = ((".".join(map(decode_name, path.split("."))), direction) for path, direction in keys)
    return (*order, *rest)[:KEYS_MAX]


def indexed_prefix(order: Sort, query: Stored, definition: Definition) -> Sort:
    """Return the leading fields that the best index provides, or none if it provides all.

    The order must end with the id, or the result is empty too.
    """
    if ID in query or len(order) < 2 or order[-1][0] != ID:
        return ()
    stored = stored_order(order)
    choices = (
        (bounded, length)
        for _, index in definition.stored_indexes
        for length in range(1, len(order) + 1)
        for bounded, _, _ in _remaining(index, stored[:length], query)
    )
    _, length = max(choices, default=(0, 0))
    return order[:length] if length < len(order) else ()


def _remaining(index: StoredIndex, order: Sort, query: Stored) -> Iterator[tuple[int, int, Sort]]:
    """If an index provides an order, yield its rank among others and its keys after that order."""
    repeats_filter = all(each in query.get("$and", ()) for each in index.partial.get("$and", ()))
    if not (repeats_filter and index.partial.keys() <= query.keys()):
        return
    keys = list(index.keys.items())
    first = order[0][0] if order else None
    fixed = 0
    while fixed < len(keys) and keys[fixed][0] != first and _is_fixed(query, keys[fixed][0]):
        fixed += 1
    rest = keys[fixed:]
    if order and rest and rest[0][1] != order[0][1]:
        rest = [(path, -direction) for path, direction in rest]
    bounded = 2 * fixed + (bool(rest) and rest[0][0] in query) + len(index.partial)
    if tuple(rest[: len(order)]) == order and (order or bounded):
        yield bounded, -len(rest), tuple(rest[len(order) :])


def _is_fixed(query: Stored, path: str) -> bool:
    operators = query.get(path, ())
    return "$eq" in operators or "$in" in operators


def is_unsortable(error: Exception) -> bool:
    """Whether MongoDB cannot compute the sort key of a document."""
    code = getattr(error.__cause__, "code", None)
    return code == AMBIGUOUS_POSITION or _PARALLEL_LISTS in str(error)


def is_sorted_alike(record: Record, order: Sort) -> bool:
    """Whether a document's keys are scalars other than bytes, or lists of these.

    If this holds for the first documents that MongoDB returns, no later one belongs among them,
    because the types have the same order in both engines.
    """
    for path, _ in order:
        value: Any = record.id if path == ID else record.fields
        for name in path.split("."):
            if type(value) is list and not _selects_by_position(value, name):
                return False
            value = _member(value, name)
        for key in value if type(value) is list else (value,):
            if type(key) in (bytes, dict, list):
                return False
    return True


def _selects_by_position(items: list[Any], name: str) -> bool:
    """Whether a name selects at most one element of a list, which is not a list itself."""
    is_key = any(type(each) is dict and name in each for each in items)
    return bool(_POSITION.fullmatch(name)) and not is_key and type(_member(items, name)) is not list


def _member(value: Any, name: str) -> Any:
    if type(value) is list and _POSITION.fullmatch(name) and int(name) < len(value):
        return value[int(name)]
    return value.get(name) if type(value) is dict else None


def key_of(record: Record, order: Sort) -> bytes:
    return sort_key({**record.fields, ID: record.id}, order)


def value_of(record: Record, path: str) -> Any:
    """Return the value at a path that crosses lists only by position, or None if it is missing."""
    first, *rest = path.split(".")
    value: Any = record.id if first == ID else record.fields.get(first)
    for name in rest:
        value = _member(value, name)
    return value


def outer_lists(path: str) -> list[Stored]:
    """Return a query for each place where a stored path can cross a list."""
    return [{each: {"$type": "array"}} for each in accumulate(path.split(".")[:-1], "{}.{}".format)]


def sorted_differently(order: Sort) -> Stored:
    """Return a query for the documents with keys that are bytes, objects or in lists."""
    branches: list[Stored] = []
    for path, _ in stored_order(order):
        branches += [*outer_lists(path), {path: {"$type": ["array", "binData", "object"]}}]
    return {"$or": branches}
