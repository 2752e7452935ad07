"""Converts the filters and sorts of a typed collection to those of its stored documents."""

import re
from collections.abc import Mapping
from typing import Any

from velocity._core.foreign import LIST_OPERATORS, as_list
from velocity.py.api.typed.expressions import ordinary
from velocity.py.api.typed.scope import (
    Scope,
    limits_depth,
    range_bound,
    require_equality,
    require_order,
)
from velocity.py.language.arguments import BRANCHES, has_operators, sort_of
from velocity.py.schema.coercion import stored_value
from velocity.py.schema.places import LISTS, Place

RANGES = frozenset({"$gt", "$gte", "$lt", "$lte"})
_ON_STORED_FORM = frozenset({"$exists", "$type", "$size", "$regex", "$options"})
_NUMERIC_KEYWORDS = re.compile("'(minimum|maximum|multipleOf)':")  # of $jsonSchema


@limits_depth
def stored_filter(scope: Scope, filter: Any) -> Any:
    """Return a filter on stored values. Invalid parts stay, for the collection to report."""
    if not isinstance(filter, Mapping):
        return filter
    made: dict[Any, Any] = {}
    more = []
    for name, value in filter.items():
        if name in BRANCHES and isinstance(value, (list, tuple)):
            made[name] = [stored_filter(scope, each) for each in value]
        elif name == "$expr":
            made[name] = ordinary(scope, name, value)
        elif not isinstance(name, str) or name.startswith("$"):
            if name == "$jsonSchema" and _NUMERIC_KEYWORDS.search(repr(value)):
                require_order("a numeric keyword of $jsonSchema", "$$ROOT", scope.whole())
            made[name] = scope.plain(value)
        else:
            path, place = scope.locate(name)
            condition = stored_condition(scope, name, place, value)
            if path in made:  # under another of its names
                more.append({path: condition})
            else:
                made[path] = condition
    return {"$and": [made, *more]} if more else made


def stored_condition(scope: Scope, path: str, place: Place, given: Any) -> Any:
    """Return the condition on one field: a value, a pattern or operators."""
    if not has_operators(given):
        return _operand(path, place, given)
    made: dict[str, Any] = {}
    for operator, value in given.items():
        if operator in RANGES:
            made[operator] = range_bound(operator, path, place, value)
        elif operator == "$not":
            made[operator] = stored_condition(scope, path, place, value)
        elif operator == "$elemMatch":
            made[operator] = element_condition(scope, path, place, value)
        elif operator in ("$eq", "$ne"):
            made[operator] = _operand(path, place, value)
        elif operator in LIST_OPERATORS and isinstance(value := as_list(value), LISTS):
            made[operator] = [stored_condition(scope, path, place, each) for each in value]
        else:
            if operator not in _ON_STORED_FORM:
                require_order(operator, path, place, value)
            made[operator] = scope.plain(value)
    return made


def element_condition(scope: Scope, path: str, place: Place, given: Any) -> Any:
    """Return the argument of $elemMatch or $pull, which applies to each element of a list."""
    if isinstance(given, Mapping) and (not has_operators(given) or BRANCHES & given.keys()):
        return stored_filter(scope.below(place.element), given)
    return stored_condition(scope, path, place.element, given)


def stored_sort(scope: Scope, sort: Any) -> Any:
    """Return a sort order on stored paths. Raises QueryError if it would be wrong."""
    order, renamed = [], False
    for name, direction in sort_of(sort):
        path, place = scope.locate(name)
        require_order("sorting", name, place)
        order.append((path, direction))
        renamed |= path != name
    return order if renamed or isinstance(sort, Mapping) else sort


def _operand(path: str, place: Place, value: Any) -> Any:
    if isinstance(value, re.Pattern):
        return value
    if place.as_text and value not in (None, [], {}):
        require_equality("a comparison", path, place)
    return stored_value(place, value)
