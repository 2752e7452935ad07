"""Builds the document that an upsert inserts if nothing matches."""

import re
from collections.abc import Callable, Mapping
from typing import Any

from velocity._core.document import Document
from velocity._core.errors import QueryError
from velocity.py.language.arguments import has_operators
from velocity.py.language.id_field import ID
from velocity.py.language.updates import Change
from velocity.py.values.equality import values_equal
from velocity.py.values.ids import new_id


def new_document(
    filter: Mapping[str, Any], change: Change, new_id: Callable[[], str] = new_id
) -> Document:
    """Build a document from a filter's equalities, and apply the update to it.

    Raises QueryError if the equalities conflict.
    """
    from velocity.py.language.operators import Update

    start = equalities(filter)
    id = start.pop(ID, None)
    fields = Update({"$set": start}).apply({}) if start else {}
    id = change.new_id if id is None else id
    id = new_id() if id is None else id
    return Document(id, change.apply(fields, id, inserting=True))


def equalities(filter: Mapping[str, Any]) -> dict[str, Any]:
    """Return the paths that a validated filter constrains to one value, with those values."""
    found: dict[str, Any] = {}
    for name, condition in filter.items():
        if name == "$and" or (name == "$or" and len(condition) == 1):
            for each in condition:
                for path, value in equalities(each).items():
                    _add(found, path, value)
        elif not name.startswith("$"):
            for value in _values_of(condition):
                _add(found, name, value)
    return found


def _add(found: dict[str, Any], path: str, value: Any) -> None:
    if path in found and not values_equal(found[path], value):
        raise QueryError(
            f"cannot upsert: the filter has conflicting values for {path!r} "
            f"({found[path]!r:.80} and {value!r:.80})"
        )
    found[path] = value


def _values_of(condition: Any) -> list[Any]:
    """Return the values that a condition requires a field to equal, if any."""
    if not has_operators(condition):
        return [] if _is_condition(condition) else [condition]
    choices = condition.get("$in", ())
    listed = [*condition.get("$all", ()), *(choices if len(choices) == 1 else ())]
    equal = [condition["$eq"]] if "$eq" in condition else []
    return equal + [each for each in listed if not _is_condition(each)]


def _is_condition(value: Any) -> bool:
    return isinstance(value, re.Pattern) or has_operators(value)
