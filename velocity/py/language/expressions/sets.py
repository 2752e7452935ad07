"""Sets. These operators take lists and ignore duplicates and order."""

from typing import Any

from velocity._core.limits import checked
from velocity.py.language.expressions.lists import checked_list
from velocity.py.language.expressions.registry import operator
from velocity.py.language.expressions.values import is_true
from velocity.py.values.ordering import order_key


def _keyed(location: str, values: Any) -> dict[bytes, Any]:
    """Return the distinct elements by order key."""
    found: dict[bytes, Any] = {}
    for value in checked(checked_list(location, values, "each argument")):
        found.setdefault(order_key(value), value)
    return found


@operator("$setUnion")
def union(location: str, *values: Any) -> list[Any]:
    """Elements in any or all of the lists."""
    found: dict[bytes, Any] = {}
    for value in values:
        for key, item in _keyed(location, value).items():
            found.setdefault(key, item)
    return list(found.values())


@operator("$setIntersection")
def intersection(location: str, *values: Any) -> list[Any]:
    """Elements in any or all of the lists."""
    first, *others = [_keyed(location, value) for value in values] or [{}]
    return [item for key, item in first.items() if all(key in other for other in others)]


@operator("$setDifference")
def difference(location: str, first: Any, second: Any) -> list[Any]:
    """Elements only in `first`."""
    others = _keyed(location, second)
    return [value for key, value in _keyed(location, first).items() if key not in others]


@operator("$setEquals", nulls=False)
def equals(location: str, first: Any, second: Any, *more: Any) -> bool:
    """Whether the sets are equal."""
    keys = _keyed(location, first).keys()
    others = [_keyed(location, other).keys() for other in (second, *more)]
    return all(other == keys for other in others)


@operator("$setIsSubset", nulls=False)
def is_subset(location: str, first: Any, second: Any) -> bool:
    """Whether `second` contains `first`."""
    return _keyed(location, first).keys() <= _keyed(location, second).keys()


@operator("$allElementsTrue", nulls=False)
def all_true(location: str, values: Any) -> bool:
    """Whether all or any elements are true."""
    return all(map(is_true, checked_list(location, values)))


@operator("$anyElementTrue", nulls=False)
def any_true(location: str, values: Any) -> bool:
    """Whether all or any elements are true."""
    return any(map(is_true, checked_list(location, values)))
