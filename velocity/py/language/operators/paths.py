"""Resolution of dotted update paths, for reading and writing.

A numeric component indexes a list. Nothing here copies: the caller must own the fields.
"""

import re
from itertools import pairwise
from typing import Any

from velocity._core.errors import QueryError

LIST_FILL_MAX = 1_500_000  # maximum null padding for a write past a list's end, as in MongoDB
ABSENT: Any = object()
POSITIONAL = re.compile(r"\$(\[([a-z][A-Za-z0-9]*)?\])?")  # $ $[] $[name]

Fields = dict[str, Any]


def check_path(operator: str, path: object) -> None:
    """Raise QueryError if this is not a valid update path."""
    if not isinstance(path, str):
        raise QueryError(f"{operator}: a path must be a string, got {path!r:.80}")
    parts = path.split(".")
    if parts[0] == "_id" and operator != "$unset" and not names_id(operator, path):
        raise QueryError(f"{operator} {path!r}: a document's id cannot be changed")
    for part in parts:
        if not part:
            raise QueryError(f"{operator} {path!r}: the path has an empty component")
        if part.startswith("$") and (
            part is parts[0] or operator == "$rename" or not POSITIONAL.fullmatch(part)
        ):
            raise QueryError(
                f"{operator} {path!r}: invalid path component {part!r}. Only $, $[] and "
                "$[name] can start with '$'. They must follow a list field, and $rename does not "
                "accept them. The name must be alphanumeric and start with a lowercase letter"
            )


def names_id(operator: str, path: str) -> bool:
    """Whether this sets _id: allowed to its current value, or when an upsert inserts."""
    return path == "_id" and operator in ("$set", "$setOnInsert")


def check_conflicts(touched: list[tuple[str, str]]) -> None:
    """Reject an update that changes a path twice, or both a path and one of its descendants.

    The result would depend on the order. `touched` holds (operator, path) pairs.
    """
    ordered = sorted(touched, key=lambda item: item[1].split("."))
    for (_, before), (operator, path) in pairwise(ordered):
        if f"{path}.".startswith(f"{before}."):
            raise QueryError(
                f"{operator} {path!r}: the update also changes this path or one of its parents"
            )


def list_position(part: str) -> int | None:
    """Parse a path component as a list position. Return None if it is not one, such as "01"."""
    if not part.isascii() or not part.isdigit() or len(part) > 9:
        return None
    return None if part[0] == "0" and len(part) > 1 else int(part)


def child(parent: Any, part: str) -> Any:
    """Return the value of a path component in an object or a list, or ABSENT."""
    if isinstance(parent, dict):
        return parent.get(part, ABSENT)
    if isinstance(parent, list):
        position = list_position(part)
        return parent[position] if position is not None and position < len(parent) else ABSENT
    return ABSENT


def find_parent(root: Fields, parts: list[str]) -> Any:
    """Return the container of the last path component, or ABSENT if it does not exist.

    Raises QueryError if the path cannot exist, such as through a string or through a list without a
    position.
    """
    container: Any = root
    inner: Any = root
    for part in parts:
        container = inner
        if container is ABSENT:
            break
        _check_container(container, part)
        inner = child(container, part)
    return container


def make_parent(root: Fields, parts: list[str]) -> Any:
    """Return the container of the last path component, creating missing objects."""
    container: Any = root
    for part in parts[:-1]:
        inner = child(container, part)
        if inner is ABSENT:
            inner = {}
            store(container, part, inner)
        container = inner
    return container


def _check_container(container: Any, part: str) -> None:
    """Raise QueryError if the value cannot contain this path component."""
    if isinstance(container, dict):
        return
    if not isinstance(container, list):
        raise QueryError(f"cannot access field {part!r} in a value of type {kind_of(container)}")
    if list_position(part) is None:
        raise QueryError(
            f"cannot access field {part!r} in a list. Use a position or a positional operator"
        )


def store(container: Any, part: str, value: Any) -> None:
    """Store a value in an object or a list. A list is padded with nulls as needed."""
    _check_container(container, part)
    if isinstance(container, dict):
        container[part] = value
        return
    position = list_position(part) or 0
    if position - len(container) > LIST_FILL_MAX:
        raise QueryError(
            f"position {position} is more than {LIST_FILL_MAX:,} past the end of a list "
            f"of length {len(container)}"
        )
    container.extend([None] * (position + 1 - len(container)))
    container[position] = value


def kind_of(value: Any) -> str:
    """Describe a value's type for an error message."""
    return "None" if value is None else type(value).__name__
