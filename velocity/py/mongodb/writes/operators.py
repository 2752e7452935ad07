"""The new value at one path, for each update operator that computes one.

MongoDB's own operators add fields in another order, and cannot maintain our metadata. So each is an
expression, with a guard that excludes the stored values on which it fails or differs from ours.
The engine has validated the arguments.
"""

import math
from collections.abc import Callable
from decimal import Decimal
from functools import partial
from typing import Any, NamedTuple

from velocity.py.language.arguments import has_operators
from velocity.py.language.operators.lists import read_push
from velocity.py.mongodb.writes.conditions import (
    CONTAINERS,
    Unsuitable,
    any_element,
    element_test,
    elements,
    equals,
    has_type,
    is_among,
    is_below,
    is_missing,
    lacks_type,
    literal,
)
from velocity.py.mongodb.writes.offsets import LENGTH_MAX, Insertion
from velocity.py.values.ordering import order_key

EXACT_MAX = 2**52  # integers below it, and their sums, are exact as floats
PRODUCT_MAX = 2**62
DECIMAL_MAX, PLACES_MAX = 10**15, 18  # a sum of two such decimals has at most 34 digits
_INTEGERS = ["int", "long"]
_BITS = {"and": "$bitAnd", "or": "$bitOr", "xor": "$bitXor"}


class Target(NamedTuple):
    """A path: the expression for its value, and a function that returns a value as it would be
    stored there, or raises SchemaError."""

    old: Any
    fit: Callable[[Any], Any]


class Value(NamedTuple):
    """The effect of an operator.

    Attributes:
        new: The expression for the new value.
        guard: The expression that must be true before `new` is evaluated.
        added: The part of the argument that may be stored.
        removed: An expression for the value in which times may be removed.
        replaces: An expression for whether `added` becomes the value. None if it never does.
        creates: Whether it creates a missing path.
        insertion: The place of `added` in a list, if it is known.
    """

    new: Any
    guard: Any = True
    added: Any = None
    removed: Any = None
    replaces: Any = None
    creates: bool = True
    insertion: Insertion | None = None


def _set(target: Target, value: Any) -> Value:
    value = target.fit(value)
    return Value(literal(value), True, value, target.old, True)


def _bound(better: str, target: Target, bound: Any) -> Value:
    if isinstance(bound, (bytes, dict, list)):  # MongoDB orders them differently
        raise Unsuitable
    old, value = target.old, target.fit(bound)
    replaces = {"$or": [is_missing(old), {better: [literal(bound), old]}]}
    new = {"$cond": [replaces, literal(value), old]}
    return Value(new, lacks_type(old, [*CONTAINERS, "binData"]), value, old, replaces)


# --- numbers ---


def _number(target: Target, given: Any) -> Any:
    """Return an operand in the type of its field, if that leaves the result as it is."""
    number = target.fit(given)
    if type(given) not in (int, type(number)) or not -EXACT_MAX < number < EXACT_MAX:
        raise Unsuitable
    if not number and math.copysign(1, number) < 0:
        raise Unsuitable
    return number


def _is_binary(old: Any, magnitude: float) -> Any:
    return {"$and": [lacks_type(old, ["decimal"]), is_below(old, magnitude)]}


def _increment(target: Target, given: Any) -> Value:
    old, amount = target.old, _number(target, given)
    exact = [is_missing(old)]
    if type(amount) is not Decimal:
        exact.append(_is_binary(old, EXACT_MAX))
    elif not -PLACES_MAX <= int(amount.as_tuple().exponent) <= 0:
        raise Unsuitable
    if type(amount) is not float and -DECIMAL_MAX < amount < DECIMAL_MAX:
        is_small = {"$and": [lacks_type(old, ["double"]), is_below(old, DECIMAL_MAX)]}
        exact.append({"$cond": [is_small, {"$eq": [old, {"$trunc": [old, PLACES_MAX]}]}, False]})
    return Value({"$ifNull": [{"$add": [old, literal(amount)]}, literal(amount)]}, {"$or": exact})


def _multiply(target: Target, given: Any) -> Value:
    old, factor = target.old, _number(target, given)
    if type(factor) is Decimal:
        raise Unsuitable
    is_exact = _is_binary(old, min(EXACT_MAX, PRODUCT_MAX // max(abs(factor), 1)))
    new = {"$ifNull": [{"$multiply": [old, factor]}, type(factor)(0)]}
    return Value(new, {"$or": [is_missing(old), is_exact]})


def _bit(target: Target, steps: dict[str, int]) -> Value:
    if type(target.fit(0)) is not int:
        raise Unsuitable
    new: Any = {"$ifNull": [target.old, 0]}
    for name, bits in steps.items():
        new = {_BITS[name]: [new, bits]}
    return Value(new, has_type(target.old, ["missing", *_INTEGERS]))


# --- lists ---


def _is_list(old: Any) -> Any:
    return has_type(old, ["missing", "array"])


def _push(target: Target, argument: Any) -> Value:
    items, position, sort_key, kept = read_push(argument)
    if sort_key or max(abs(position or 0), abs(kept or 0)) > LENGTH_MAX:
        raise Unsuitable  # MongoDB's sort is not stable
    old, added = elements(target.old), literal(target.fit(items))
    pieces = [old, added]
    if position is not None:
        at = position if position >= 0 else {"$max": [0, {"$add": [{"$size": old}, position]}]}
        pieces = [{"$slice": [old, at]}, added, {"$slice": [old, at, LENGTH_MAX]}]
    new = {"$concatArrays": pieces}
    value = Value(new, _is_list(target.old), items, insertion=Insertion(old, pieces[0], kept))
    if kept is None:
        return value
    return value._replace(new={"$slice": [new, kept]}, removed=target.old)


def _add_to_set(target: Target, argument: Any) -> Value:
    old, distinct = elements(target.old), dict[bytes, Any]()
    for item in target.fit(argument["$each"] if has_operators(argument) else [argument]):
        distinct.setdefault(order_key(item), item)
    items = list(distinct.values())
    added = [
        {"$cond": [any_element(old, equals("$$this", each)), [], literal([each])]} for each in items
    ]
    return Value({"$concatArrays": [old, *added]}, _is_list(target.old), items)


def _shortened(old: Any, new: Any, guard: Any = True) -> Value:
    new = {"$cond": [is_missing(old), "$$REMOVE", new]}
    return Value(new, {"$and": [_is_list(old), guard]}, removed=old, creates=False)


def _pop(target: Target, end: float) -> Value:
    old = target.old
    rest = {"$max": [0, {"$subtract": [{"$size": old}, 1]}]}
    return _shortened(old, {"$slice": [old, rest] if end == 1 else [old, 1, LENGTH_MAX]})


def _filtered(old: Any, removes: Any, guard: Any = True) -> Value:
    return _shortened(old, {"$filter": {"input": old, "cond": {"$not": [removes]}}}, guard)


def _pull_all(target: Target, values: list[Any]) -> Value:
    return _filtered(target.old, is_among("$$this", values))


def _pull(target: Target, condition: Any) -> Value:
    if not isinstance(condition, dict):
        return _pull_all(target, [condition])
    return _filtered(target.old, *element_test(elements(target.old), condition))


OPERATORS: dict[str, Callable[[Target, Any], Value]] = {
    "$set": _set,
    "$min": partial(_bound, "$lt"),
    "$max": partial(_bound, "$gt"),
    "$inc": _increment,
    "$mul": _multiply,
    "$bit": _bit,
    "$push": _push,
    "$addToSet": _add_to_set,
    "$pop": _pop,
    "$pull": _pull,
    "$pullAll": _pull_all,
}
