"""Value helpers for stages and expressions: MISSING, truthiness, paths and located errors.

In a pipeline, a document is a dict with the id in "_id". Documents are immutable: a stage that
changes one copies the dicts along the changed path.
"""

from collections.abc import Mapping
from typing import Any, NoReturn

from velocity._core.errors import QueryError
from velocity.py.language.operators.paths import list_position
from velocity.py.values.ordering import order_key

Fields = dict[str, Any]


class _Missing:
    """The type of MISSING, which sorts before null."""

    __slots__ = ()

    def __repr__(self) -> str:
        return "missing"


MISSING: Any = _Missing()


class Parameter:
    """A value in a cached pipeline, which each call sets. See pipeline_shape.pxi in the core."""

    __slots__ = ("value",)

    def __init__(self, value: Any) -> None:
        self.value = value


def fail(location: str, reason: str | Exception) -> NoReturn:
    """Raise QueryError, prefixed with the location in the pipeline."""
    raise QueryError.from_error(reason, location and f"{location}: ")


def kind_of(value: Any) -> str:
    """Describe a value's type for an error message."""
    if value is MISSING:
        return "a missing value"
    return "None" if value is None else type(value).__name__


def is_nullish(value: Any) -> bool:
    return value is None or value is MISSING


def is_true(value: Any) -> bool:
    """Whether a value is truthy. Only false, null, missing and zero are not."""
    if value is None or value is MISSING or value is False:
        return False
    return value is True or bool(value != 0)


def value_key(value: Any) -> bytes:
    """Return the order key of a value. MISSING sorts first."""
    return b"" if value is MISSING else order_key(value)


def checked_mapping(location: str, value: Any, what: str) -> Mapping[str, Any]:
    """Validate and return a mapping with string keys."""
    if not isinstance(value, Mapping):
        fail(location, f"expected {what}, got {kind_of(value)}")
    for name in value:
        if not isinstance(name, str):
            fail(location, f"keys must be strings, got {name!r:.80}")
    return value


def checked_name(location: str, name: Any) -> str:
    """Validate and return the name of a new field, which must not be a path."""
    if not isinstance(name, str) or not name or "." in name or name.startswith("$"):
        fail(
            location,
            "a field name must be a non-empty string without '.' or a leading '$', got "
            f"{name!r:.80}",
        )
    return name


def checked_path(location: str, path: Any) -> list[str]:
    """Validate a dotted path and return its components, none of which may start with $."""
    if not isinstance(path, str):
        fail(location, f"a path must be a string, got {path!r:.80}")
    parts = path.split(".")
    for part in parts:
        if not part:
            fail(location, f"path {path!r} has an empty component")
        if part.startswith("$"):
            fail(location, f"path components must not start with '$', got {path!r}")
    return parts


def value_at(value: Any, parts: list[str], start: int = 0) -> Any:
    """Evaluate an expression's field path. On a list, it maps over the objects in the list."""
    for at in range(start, len(parts)):
        if type(value) is dict:
            value = value.get(parts[at], MISSING)
        elif type(value) is list:
            found = (value_at(item, parts, at) for item in value if type(item) is dict)
            return [item for item in found if item is not MISSING]
        else:
            return MISSING
    return value


def with_value(document: Any, parts: list[str], value: Any, at: int = 0) -> Fields:
    """Return a copy with the value set at a path, through objects only. MISSING removes it."""
    changed = dict(document) if type(document) is dict else {}
    name = parts[at]
    if at + 1 < len(parts):
        changed[name] = with_value(changed.get(name), parts, value, at + 1)
    elif value is MISSING:
        changed.pop(name, None)
    else:
        changed[name] = value
    return changed


def leaves(value: Any, parts: list[str], sorting: bool = False) -> list[Any]:
    """Return every value at the path of a filter or a sort, descending into lists.

    An object without the field yields MISSING; a list without objects yields nothing. With
    `sorting`, if a component selects an existing list position, elements without a field of that
    name are ignored. For a filter they count as null.
    """
    if not parts:
        return [value]
    name, rest = parts[0], parts[1:]
    if type(value) is dict:
        return leaves(value.get(name, MISSING), rest, sorting)
    if type(value) is not list:
        return [MISSING]
    position = list_position(name)
    there = value[position : position + 1] if position is not None else []
    found = [leaf for item in there for leaf in leaves(item, rest, sorting)]
    for item in value:
        if type(item) is dict and not (sorting and there and name not in item):
            found += leaves(item, parts, sorting)
    return found
