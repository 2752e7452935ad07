"""Expressions that test a stored value as our engine does. None of them fails on any value."""

from collections.abc import Sequence
from datetime import date
from decimal import Decimal
from typing import Any

from velocity.py.language.arguments import has_operators
from velocity.py.mongodb.layout import BETWEEN_TIMES, Stored, encode_name, encode_value

DEPTH_MAX = 6  # of paths and compared values, because MongoDB limits the nesting of a command
CONTAINERS = ["array", "object"]


class Unsuitable(Exception):
    """The write must take the general path, which also reports its errors."""


def has_type(expression: Any, types: list[str]) -> Stored:
    return {"$in": [{"$type": expression}, types]}


def lacks_type(expression: Any, types: list[str]) -> Stored:
    return {"$not": [has_type(expression, types)]}


def is_missing(expression: Any) -> Stored:
    return has_type(expression, ["missing"])


def is_below(expression: Any, magnitude: float) -> Stored:
    """Whether a value is a number of a smaller magnitude."""
    return {"$and": [{"$gt": [expression, -magnitude]}, {"$lt": [expression, magnitude]}]}


def literal(value: Any) -> Stored:
    return {"$literal": encode_value(value)}


def member(parent: Any, name: str) -> Any:
    """Return the expression for a field of an object."""
    if isinstance(parent, str):
        return f"{parent}.{encode_name(name)}"
    return {"$let": {"vars": {"parent": parent}, "in": member("$$parent", name)}}


def elements(expression: Any) -> Stored:
    """Return the expression for a list, which is empty for any other value."""
    return {"$cond": [{"$isArray": [expression]}, expression, []]}


def any_element(items: Any, condition: Any) -> Stored:
    """Whether a list has an element, `$$this`, for which a condition holds."""
    return {"$anyElementTrue": [{"$map": {"input": items, "in": condition}}]}


def is_among(expression: Any, values: Sequence[Any]) -> Stored:
    scalars = [each for each in values if not isinstance(each, (dict, list))]
    others = [equals(expression, each) for each in values if isinstance(each, (dict, list))]
    return {"$or": [{"$in": [expression, literal(scalars)]}, *others]}


def equals(expression: Any, value: Any, depth: int = 0) -> Stored:
    """Unlike `$eq`, this ignores the order of fields."""
    if depth > DEPTH_MAX:
        raise Unsuitable
    if isinstance(value, dict):
        kind, items = "object", {"$objectToArray": expression}
        pairs = [(member(expression, name), each) for name, each in value.items()]
    elif isinstance(value, list):
        kind, items = "array", expression
        pairs = [({"$arrayElemAt": [expression, at]}, each) for at, each in enumerate(value)]
    else:
        return {"$eq": [expression, literal(value)]}
    tests = [{"$eq": [{"$size": items}, len(value)]}, *(equals(*each, depth + 1) for each in pairs)]
    return {"$cond": [has_type(expression, [kind]), {"$and": tests}, False]}


def element_test(items: Any, condition: dict[str, Any]) -> tuple[Stored, Stored]:
    """Return whether `$$this` satisfies operators, or conditions on its fields, and the guard under
    which that is exact for each element of a list."""
    if has_operators(condition):
        tested, unusual = {"$$this": condition}, []
    elif any("." in name or name.startswith("$") for name in condition):
        raise Unsuitable
    else:
        tested = {member("$$this", name): each for name, each in condition.items()}
        unusual = [lacks_type("$$this", ["object"])]
    unusual += [has_type(each, ["array"]) for each in tested]
    guard = {"$not": [any_element(items, {"$or": unusual})]}
    return {"$and": [_satisfies(*each) for each in tested.items()]}, guard


def _satisfies(expression: Any, condition: Any) -> Stored:
    """Whether a value that is not a list satisfies the condition on a field of a filter."""
    operators = condition if has_operators(condition) else {"$eq": condition}
    value = {"$ifNull": [expression, None]}
    return {"$and": [_compared(value, name, operand) for name, operand in operators.items()]}


def _compared(value: Any, operator: str, operand: Any) -> Stored:
    if operator in ("$eq", "$ne", "$in", "$nin"):
        choices = operand if operator in ("$in", "$nin") else [operand]
        if any(map(has_operators, choices)):
            raise Unsuitable
        found = is_among(value, choices)
        return found if operator in ("$eq", "$in") else {"$not": [found]}
    if operator not in ("$gt", "$gte", "$lt", "$lte"):
        raise Unsuitable
    if type(operand) is str:
        comparable = [has_type(value, ["string"])]
    elif isinstance(operand, date):
        side = "$lt" if encode_value(operand) < BETWEEN_TIMES else "$gt"
        comparable = [has_type(value, ["timestamp"]), {side: [value, BETWEEN_TIMES]}]
    elif type(operand) in (int, float, Decimal) and operand == operand:
        comparable = [{"$isNumber": value}, {"$ne": [value, float("nan")]}]
    else:
        raise Unsuitable
    return {"$and": [*comparable, {operator: [value, literal(operand)]}]}
