"""Sets. Lists are treated as sets: duplicates and order are ignored."""

from __future__ import annotations

from typing import Any

from velocity.py.language.expressions.lists import checked_list
from velocity.py.language.expressions.registry import operator
from velocity.py.language.expressions.values import is_true
from velocity.py.values.ordering import order_key


def _keyed(location: str, values: Any) -> dict[bytes, Any]:
    """Return the distinct elements by order key."""
    found: dict[bytes, Any] = {}
    for value in checked_list(location, values, "lists"):
        found.setdefault(order_key(value), value)
    return found


@operator("$setUnion")
def union(location: str, *values: Any) -> list[Any]:
    """The elements that are in any of the lists."""
    found: dict[bytes, Any] = {}
    for value in values:
        for key, item in _keyed(location, value).items():
            found.setdefault(key, item)
    return list(found.values())


@operator("$setIntersection")
def intersection(location: str, *values: Any) -> list[Any]:
    """The elements that are in all of the lists."""
    first, *others = [_keyed(location, value) for value in values] or [{}]
    return [item for key, item in first.items() if all(key in other for other in others)]


@operator("$setDifference")
def difference(location: str, first: Any, second: Any) -> list[Any]:
    """The elements of the first list that are not in the second."""
    others = _keyed(location, second)
    return [value for key, value in _keyed(location, first).items() if key not in others]


@operator("$setEquals", nulls=False)
def equals(location: str, first: Any, second: Any, *more: Any) -> bool:
    """Whether all lists have the same elements."""
    keys = _keyed(location, first).keys()
    others = [_keyed(location, other).keys() for other in (second, *more)]
    return all(other == keys for other in others)


@operator("$setIsSubset", nulls=False)
def is_subset(location: str, first: Any, second: Any) -> bool:
    """Whether the first list is a subset of the second."""
    return _keyed(location, first).keys() <= _keyed(location, second).keys()


@operator("$allElementsTrue", nulls=False)
def all_true(location: str, values: Any) -> bool:
    """Whether all elements are true."""
    return all(map(is_true, checked_list(location, values)))


@operator("$anyElementTrue", nulls=False)
def any_true(location: str, values: Any) -> bool:
    """Whether any element is true."""
    return any(map(is_true, checked_list(location, values)))
