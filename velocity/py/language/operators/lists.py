"""List update operators: $push, $addToSet, $pull, $pullAll and $pop.

Each operator has two functions. One parses the argument, once per update. The other applies the
result to the fields, in place.
"""

import re
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

from velocity._core.errors import QueryError
from velocity._core.filter import Filter
from velocity.py.language.arguments import BRANCHES, has_operators
from velocity.py.language.operators.paths import (
    ABSENT,
    Fields,
    child,
    find_parent,
    kind_of,
    make_parent,
    store,
)
from velocity.py.language.unknown_names import unknown_name
from velocity.py.values.equality import copied
from velocity.py.values.ordering import as_integer, compound_key, is_integer, order_key

PUSH_MODIFIERS = ("$each", "$slice", "$sort", "$position")


def _list_at(container: Any, part: str) -> list[Any] | None:
    """Return the list in a field, or None if the field is absent."""
    old = child(container, part)
    if old is ABSENT:
        return None
    if not isinstance(old, list):
        raise QueryError(f"the stored value must be a list, got {kind_of(old)}")
    return old


def _each(argument: Any, modifiers: tuple[str, ...]) -> list[Any]:
    """Return the items to add: those of $each, or the argument itself."""
    if not has_operators(argument):
        return [argument]
    for name in argument:
        if name not in modifiers:
            raise unknown_name("modifier", name, modifiers)
    if "$each" not in argument:
        raise QueryError(f"{next(iter(argument))} requires $each")
    items = argument["$each"]
    if not isinstance(items, (list, tuple)):
        raise QueryError(f"$each requires a list, got {kind_of(items)}")
    return list(items)


class Push(NamedTuple):
    """A parsed $push: insert the items, then sort, then slice."""

    items: list[Any]
    position: int | None
    sort_key: Callable[[Any], bytes] | None
    slice: int | None


def read_push(argument: Any) -> Push:
    items = _each(argument, PUSH_MODIFIERS)
    if not has_operators(argument):
        return Push(items, None, None, None)
    argument = {name: as_integer(value) for name, value in argument.items()}
    for name in ("$slice", "$position"):
        if name in argument and not is_integer(argument[name]):
            raise QueryError(f"{name} requires an integer, got {argument[name]!r:.80}")
    key = _read_sort(argument["$sort"]) if "$sort" in argument else None
    return Push(items, argument.get("$position"), key, argument.get("$slice"))


def _read_sort(sort: Any) -> Callable[[Any], bytes]:
    """Parse $sort into a key function: 1 or -1 (by element), or {path: 1 or -1, ...}."""
    if is_integer(sort) and sort in (1, -1):
        return lambda item: compound_key([(item, sort)])
    if not isinstance(sort, Mapping) or not sort:
        raise QueryError(f"$sort requires 1, -1 or a dict of paths with 1 or -1, got {sort!r:.80}")
    sort = {path: as_integer(direction) for path, direction in sort.items()}
    for path, direction in sort.items():
        if not isinstance(path, str) or not all(path.split(".")):
            raise QueryError(
                f"a $sort path must be a string without empty components, got {path!r:.80}"
            )
        if not is_integer(direction) or direction not in (1, -1):
            raise QueryError(
                f"the $sort direction of {path!r} must be 1 or -1, got {direction!r:.80}"
            )
    fields = [(path.split("."), direction) for path, direction in sort.items()]
    return lambda item: compound_key(
        [(_value_inside(item, parts), direction) for parts, direction in fields]
    )


def _value_inside(item: Any, parts: list[str]) -> Any:
    """Return the value at a path in an element, or None if absent or not in an object."""
    value = item if isinstance(item, dict) else ABSENT
    for part in parts:
        value = child(value, part)
    return None if value is ABSENT else value


def push(root: Fields, parts: list[str], change: Push) -> None:
    container = make_parent(root, parts)
    items = list(_list_at(container, parts[-1]) or ())
    # As with $position, a negative slice index counts from the end.
    at = len(items) if change.position is None else change.position
    items[at:at] = copied(change.items)
    if change.sort_key:
        items.sort(key=change.sort_key)
    if change.slice is not None:
        items = items[: change.slice] if change.slice >= 0 else items[change.slice :]
    store(container, parts[-1], items)


def read_add_to_set(argument: Any) -> list[Any]:
    return _each(argument, ("$each",))


def add_to_set(root: Fields, parts: list[str], items: list[Any]) -> None:
    container = make_parent(root, parts)
    old = _list_at(container, parts[-1]) or []
    known = {order_key(item) for item in old}
    added = []
    for item in items:
        key = order_key(item)
        if key not in known:
            known.add(key)
            added.append(copied(item))
    store(container, parts[-1], [*old, *added])


def read_pull(argument: Any) -> Callable[[Any], bool]:
    """Parse $pull into a predicate: an element is removed if it matches the condition or value."""
    if isinstance(argument, re.Pattern) or (
        has_operators(argument) and BRANCHES.isdisjoint(argument)
    ):
        compiled = Filter({"element": argument})  # so lists match by element
        return lambda item: compiled.matches({"element": item})
    if isinstance(argument, Mapping):
        matches: Callable[[Any], bool] = Filter.of_value(argument).matches_value
        return matches
    key = order_key(argument)
    return lambda item: order_key(item) == key


def read_pull_all(argument: Any) -> Callable[[Any], bool]:
    if not isinstance(argument, (list, tuple)):
        raise QueryError(f"expected a list of values, got {kind_of(argument)}")
    keys = {order_key(item) for item in argument}
    return lambda item: order_key(item) in keys


def pull(root: Fields, parts: list[str], should_remove: Callable[[Any], bool]) -> None:
    container = find_parent(root, parts)
    old = _list_at(container, parts[-1])
    if old is not None:
        store(container, parts[-1], [item for item in old if not should_remove(item)])


def read_pop(argument: Any) -> int:
    if not isinstance(argument, (int, float)) or argument not in (1, -1) or argument is True:
        raise QueryError(f"expected 1 (last element) or -1 (first element), got {argument!r:.80}")
    return int(argument)


def pop(root: Fields, parts: list[str], end: int) -> None:
    container = find_parent(root, parts)
    old = _list_at(container, parts[-1])
    if old is not None:
        store(container, parts[-1], old[:-1] if end == 1 else old[1:])
