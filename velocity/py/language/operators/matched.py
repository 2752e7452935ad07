"""Finds the list element that a filter matched: the position that `$` in a path refers to."""

from collections.abc import Mapping
from typing import Any

from velocity._core.filter import Filter
from velocity.py.language.arguments import has_operators
from velocity.py.language.operators.paths import Fields, list_position

Condition = tuple[list[str], Any]  # a path and the condition on its value


class Matched:
    """Resolves `$` for any number of documents that match one filter."""

    def __init__(self, filter: Mapping[str, Any]) -> None:
        self._filter = filter
        self._tests: dict[tuple[int, str], Filter | None] = {}  # by condition and path suffix

    def position(self, fields: Fields, path: list[str]) -> int | None:
        """Return the position of the matching element in the first list on a condition's path.

        Conditions on `path`, the list in question, take precedence over others. Among several, the
        last one wins.
        """
        found: int | None = None
        here = False
        for parts, condition in _conditions(self._filter, fields):
            at = self._first(fields, parts, condition)
            about = parts[: len(path)] == path
            if at is not None and (about or not here):
                found, here = at, about or here
        return found

    def _first(self, fields: Fields, parts: list[str], condition: Any) -> int | None:
        value: Any = fields
        for depth, part in enumerate(parts):
            if isinstance(value, list):
                position = list_position(part)
                if position is None or position >= len(value):
                    return self._among(value, parts, depth, condition)
                value = value[position]
            elif isinstance(value, dict) and part in value:
                value = value[part]
            else:
                return None
        return self._among(value, parts, len(parts), condition) if isinstance(value, list) else None

    def _among(self, items: list[Any], parts: list[str], depth: int, condition: Any) -> int | None:
        path = ".".join(["item", *parts[depth:]])
        key = id(condition), path
        if key not in self._tests:
            self._tests[key] = _element_filter(path, condition)
        test = self._tests[key]
        if test is None:
            return None
        return next((at for at, item in enumerate(items) if test.matches({"item": [item]})), None)


def _element_filter(path: str, condition: Any) -> Filter | None:
    """Return a filter for the part of a condition that selects an element, or None.

    Negations apply to all elements, and the size of the list itself selects none.
    """
    if has_operators(condition):
        condition = {
            name: argument
            for name, argument in condition.items()
            if name not in ("$ne", "$nin", "$not")
            and (name != "$exists" or argument)
            and (name != "$size" or "." in path)
        }
        if not condition:
            return None
    return Filter({path: condition})


def _conditions(filter: Mapping[str, Any], fields: Fields) -> list[Condition]:
    """Return the field conditions that hold for a document. $or uses its first matching branch."""
    found: list[Condition] = []
    for name, condition in filter.items():
        if name == "$and":
            for each in condition:
                found += _conditions(each, fields)
        elif name == "$or":
            matching = (each for each in condition if Filter(each).matches(fields))
            found += _conditions(next(matching, {}), fields)
        elif not name.startswith("$"):
            parts = name.split(".")
            every = condition.get("$all", ()) if isinstance(condition, Mapping) else ()
            found += [(parts, each) for each in every or [condition]]
    return found
