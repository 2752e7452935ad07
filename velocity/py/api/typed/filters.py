"""Converts the filters and sorts of a typed collection to those of its stored documents."""

import re
from collections.abc import Mapping
from decimal import Decimal
from typing import Any

from velocity._core.errors import QueryError
from velocity._core.foreign import LIST_OPERATORS, as_list
from velocity.py.api.typed import non_native
from velocity.py.api.typed.expressions import ordinary
from velocity.py.api.typed.scope import Scope, limits_depth, range_bound, require_order
from velocity.py.language.arguments import BRANCHES, has_operators, sort_of
from velocity.py.schema.coercion import stored_value
from velocity.py.schema.places import LISTS, Place

RANGES = frozenset({"$gt", "$gte", "$lt", "$lte"})
_ON_STORED_FORM = frozenset({"$exists", "$type", "$size", "$regex", "$options"})
_NUMERIC_KEYWORDS = re.compile("'(minimum|maximum|multipleOf)':")  # of $jsonSchema


@limits_depth
def stored_filter(scope: Scope, filter: Any, literal: bool = False) -> Any:
    """Return a filter on stored values. Invalid parts stay, for the collection to report.

    With `literal`, a Decimal matches only its own spelling, as in an upsert or an index.
    """
    if not isinstance(filter, Mapping):
        return filter
    made: dict[Any, Any] = {}
    more = []
    for name, value in filter.items():
        if name in BRANCHES and isinstance(value, (list, tuple)):
            made[name] = [stored_filter(scope, each, literal) for each in value]
        elif name == "$expr":
            made[name] = ordinary(scope, name, value)
        elif not isinstance(name, str) or name.startswith("$"):
            if name == "$jsonSchema" and _NUMERIC_KEYWORDS.search(repr(value)):
                require_order("a numeric keyword of $jsonSchema", "$$ROOT", scope.root)
            made[name] = scope.plain(value)
        else:
            path, place = scope.locate(name)
            condition = stored_condition(scope, name, place, value, literal)
            if path in made:  # under another of its names
                more.append({path: condition})
            else:
                made[path] = condition
            if isinstance(value, Decimal) and has_operators(condition):
                if "." not in path and place.element is place:  # they could mislead the `$`
                    more.append(non_native.bounds(path, value))
    return {"$and": [made, *more]} if more else made


def stored_condition(scope: Scope, path: str, place: Place, given: Any, literal: bool) -> Any:
    """Return the condition on one field: a value, a pattern or operators."""
    if not has_operators(given):
        spellings = None if literal else non_native.spellings(path, place, given)
        return _operand(place, given) if spellings is None else {"$in": spellings}
    made: dict[str, Any] = {}
    for operator, value in given.items():
        if operator in RANGES:
            made[operator] = range_bound(operator, path, place, value)
        elif operator == "$not":
            made[operator] = stored_condition(scope, path, place, value, literal)
        elif operator == "$elemMatch":
            made[operator] = element_condition(scope, path, place, value, literal)
        elif operator in ("$eq", "$ne"):
            spellings = None if literal else non_native.spellings(path, place, value)
            if spellings is None:
                made[operator] = _operand(place, value)
            else:
                _add_list(made, path, "$in" if operator == "$eq" else "$nin", spellings)
        elif operator in LIST_OPERATORS and isinstance(value := as_list(value), LISTS):
            _add_list(made, path, operator, _listed(scope, path, place, operator, value, literal))
        else:
            if operator not in _ON_STORED_FORM:
                require_order(operator, path, place, value)
            made[operator] = scope.plain(value)
    return made


def element_condition(scope: Scope, path: str, place: Place, given: Any, literal: bool) -> Any:
    """Return the argument of $elemMatch or $pull, which applies to each element of a list."""
    if isinstance(given, Mapping) and (not has_operators(given) or BRANCHES & given.keys()):
        return stored_filter(scope.below(place.element), given, literal)
    return stored_condition(scope, path, place.element, given, literal)


def stored_sort(scope: Scope, sort: Any) -> Any:
    """Return a sort order on stored paths. Raises QueryError if it would be wrong."""
    order, renamed = [], False
    for name, direction in sort_of(sort):
        path, place = scope.locate(name)
        require_order("sorting", name, place)
        order.append((path, direction))
        renamed |= path != name
    return order if renamed or isinstance(sort, Mapping) else sort


def _operand(place: Place, value: Any) -> Any:
    return value if isinstance(value, re.Pattern) else stored_value(place, value)


def _listed(
    scope: Scope, path: str, place: Place, operator: str, values: Any, literal: bool
) -> list[Any]:
    made: list[Any] = []
    for value in values:
        if has_operators(value):  # $elemMatch in $all
            made.append(stored_condition(scope, path, place, value, literal))
        elif literal or (spellings := non_native.spellings(path, place, value)) is None:
            made.append(_operand(place, value))
        elif operator == "$all":
            made.append(spellings[0])
        else:
            made += spellings
    return made


def _add_list(condition: dict[str, Any], path: str, operator: str, values: list[Any]) -> None:
    if operator == "$in" and operator in condition:
        raise QueryError(f"$eq and $in cannot be combined on the Decimal field {path!r}. Use $and")
    condition[operator] = condition.get(operator, []) + values
