"""Describes a simple $group, which a backend's server may be able to run.

The key must be null, a path or an object of paths. Each accumulator must be a count, sum, average,
minimum or maximum of a path or a constant. The $group must come first, or after one $match.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from velocity.py.language.aggregate.group import Group
from velocity.py.values.ordering import is_integer, is_number

_OPERATORS = frozenset({"$count", "$sum", "$avg", "$min", "$max"})
_PATHS_MAX = _FIELDS_MAX = 64


class SimpleGroup(NamedTuple):
    """The paths and accumulators of a simple $group."""

    key: Any  # None, a path, or a dict of name -> path
    paths: list[str]  # those of the key come first
    fields: list[tuple[str, str, int, Any]]  # name, operator, index + 1 in paths or 0, number


def simple_group(group: Group) -> SimpleGroup | None:
    """Return the description of a $group, or None unless it is simple."""
    keys = _key_paths(group.key_spec)
    if keys is None or len(group.fields) > _FIELDS_MAX:
        return None
    paths = list(keys.values()) if isinstance(keys, dict) else keys
    key: Any = keys if isinstance(keys, dict) else keys[0] if keys else None
    fields: list[tuple[str, str, int, Any]] = []
    for name, spec, _accumulated in group.fields:
        [(operator, argument)] = spec.items()
        if isinstance(argument, (list, tuple)) and len(argument) == 1:
            [argument] = argument
        if operator not in _OPERATORS:
            return None
        path = _path(argument)
        if path is not None:
            if path not in paths:
                paths.append(path)
            fields.append((name, operator, paths.index(path) + 1, None))
        elif operator == "$count" or (operator in ("$sum", "$avg") and _is_constant(argument)):
            fields.append((name, operator, 0, argument if operator != "$count" else 0))
        else:
            return None
    return SimpleGroup(key, paths, fields) if len(paths) <= _PATHS_MAX else None


def _is_constant(argument: Any) -> bool:
    return is_number(argument) and (not is_integer(argument) or -(1 << 63) <= argument < 1 << 63)


def _path(expression: Any) -> str | None:
    """Return the path of "$a.b", or None for a path into the id, which is not an encoded field."""
    if not isinstance(expression, str) or not expression.startswith("$"):
        return None
    path = expression[1:]
    first = path.partition(".")[0]
    return None if first == "_id" or path.startswith("$") else path


def _key_paths(key: Any) -> dict[str, str] | list[str] | None:
    """Return name -> path for a compound key, or else a list of at most one path."""
    if key is None:
        return []
    if isinstance(key, str):
        path = _path(key)
        return None if path is None else [path]
    if not isinstance(key, Mapping) or not key:
        return None
    if any(name.startswith("$") for name in key):  # an operator, such as {"$toLower": "$name"}
        return None
    paths = {name: _path(expression) for name, expression in key.items()}
    known = {name: path for name, path in paths.items() if path is not None}
    return known if len(known) == len(paths) else None
