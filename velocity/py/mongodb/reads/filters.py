"""Translates filters and sorts, as far as MongoDB evaluates them as our engine does.

Each operator in a query is written by this module. A user's value is only ever an operand, and
names that start with `$` are escaped, so neither can become an operator.
"""

import math
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from datetime import date, datetime
from decimal import Decimal
from itertools import permutations, product
from typing import Any, NamedTuple

import bson
from bson import Regex

from velocity._core.engine import make_documents
from velocity._core.filter_arguments import (
    bits_argument,
    mod_argument,
    operators_in,
    pattern_in,
    pattern_parts,
    size_argument,
    type_bits,
)
from velocity._core.foreign import plain
from velocity.py.language.arguments import BRANCHES, Sort
from velocity.py.mongodb.layout import (
    BETWEEN_TIMES,
    Stored,
    encode_name,
    encode_path,
    encode_value,
    has_position,
    stored_types,
)
from velocity.py.mongodb.reads import narrowing
from velocity.py.mongodb.reads.patterns import translate_pattern

# Conditions beyond these limits are left to our engine, whose own limits are higher than MongoDB's.
DEPTH_MAX = 20  # levels of operators, and of lists and objects in a value
SIZE_MAX = 4 << 20  # bytes of BSON in a query
CLAMPED_PARTS_MAX = 4  # of the path of a time range, whose query doubles with each
SPELLINGS_MAX = 24  # orders of the fields in a value

_SCALARS = frozenset({type(None), bool, int, float, str, bytes, datetime, date, Decimal})
_TIME_TYPES = "time", "naive_date", "naive_time"


class Translation(NamedTuple):
    """A MongoDB query that matches at least what a filter does, and whether it matches no more."""

    query: Stored
    exact: bool


# Translates the argument of $expr.
Condition = Callable[[Any], tuple[Stored, bool]]


class _Scope(NamedTuple):
    """The level of operators around a condition."""

    depth: int = 0
    condition: Condition | None = None

    def inner(self) -> _Scope:
        return self._replace(depth=self.depth + 1)


def translate_filter(
    filter: Mapping[str, Any], *, condition: Condition | None = None
) -> Translation:
    """Translate a filter that our engine has accepted, and with `condition` also its $expr."""
    scope = _Scope(condition=condition)
    parts, room = [], SIZE_MAX
    for part in _conditions(plain(filter), scope, False):
        size = len(bson.encode(part.query))
        if size <= room:
            room -= size
            parts.append(part)
        else:
            parts.append(_untranslated())
    return _all_of(parts)


def translate_sort(order: Sort) -> list[tuple[str, int]] | None:
    """Return MongoDB's form of an order, or None if it has none.

    The two agree on documents whose keys are neither bytes, objects nor lists.
    """
    if sortable_prefix(order) != order:
        return None
    return [(encode_path(path), direction) for path, direction in order]


def sortable_prefix(order: Sort) -> Sort:
    """Return the leading keys by which MongoDB puts no document later than our engine does.

    For two paths into one list, MongoDB takes both keys from the same element, and we do not.
    """
    fields = set()
    for at, (path, _) in enumerate(order):
        field, _, rest = path.partition(".")
        if field in fields or has_position(rest):
            return order[:at]
        fields.add(field)
    return order


def _untranslated() -> Translation:
    return Translation({}, False)


# --- conditions on documents ---


def _conditions(filter: Mapping[str, Any], scope: _Scope, in_element: bool) -> list[Translation]:
    """Translate the conditions on a document, or on an element of a list. All must hold."""
    if scope.depth > DEPTH_MAX:
        return [_untranslated()]
    parts = []
    for name, condition in filter.items():
        if name == "$and":
            parts += [part for each in condition for part in _conditions(each, scope, in_element)]
        elif name in BRANCHES:
            branches = [_all_of(_conditions(each, scope.inner(), in_element)) for each in condition]
            parts.append(_any_of(branches) if name == "$or" else _none_of(branches))
        elif not name.startswith("$"):
            parts += _field(name, condition, scope, in_element)
        elif name == "$expr" and scope.condition and not in_element:
            parts.append(Translation(*scope.condition(condition)))
        elif name != "$comment":
            parts.append(_untranslated())
    return parts


def _all_of(parts: Sequence[Translation]) -> Translation:
    query: Stored = {}
    for part in parts:
        if query.keys().isdisjoint(part.query):
            query.update(part.query)
        else:
            query.setdefault("$and", []).append(part.query)
    return Translation(query, all(part.exact for part in parts))


def _any_of(branches: Sequence[Translation]) -> Translation:
    queries = [branch.query for branch in branches]
    return Translation({"$or": queries} if all(queries) else {}, all(b.exact for b in branches))


def _none_of(branches: Sequence[Translation]) -> Translation:
    queries = [branch.query for branch in branches if branch.exact]
    return Translation({"$nor": queries} if queries else {}, len(queries) == len(branches))


def _field(path: str, condition: Any, scope: _Scope, in_element: bool) -> list[Translation]:
    first, _, rest = path.partition(".")
    if in_element and has_position(first):
        return [_untranslated()]
    stored = ".".join(map(encode_name, path.split("."))) if in_element else encode_path(path)
    is_positional = has_position(rest)
    ranges = {} if is_positional else _time_ranges(path, condition, scope)
    parts = [Translation(each, True) for op in ranges for each in _in_range(stored, ranges[op])]
    if ranges and not (condition := {op: condition[op] for op in condition if op not in ranges}):
        return parts
    direct = _at_path(stored, condition, scope, is_positional)
    if not direct.exact and not is_positional:
        parts += [Translation(each, False) for each in _narrowings(stored, condition)]
    parts += [Translation({stored: {"$regex": each}}, True) for each in _implied(condition)]
    return [direct, *parts]


def _at_path(stored: str, condition: Any, scope: _Scope, is_positional: bool) -> Translation:
    """Translate the operators of a condition on a stored path, which may have a list position."""
    operators, exact = _operators(condition, scope)
    query = {stored: operators} if operators else {}
    if is_positional and _tests_null(operators):
        exact = False
        if not operators.keys() <= {"$ne", "$nin", "$exists"}:
            query = narrowing.with_null_at_position(stored, operators)
    return Translation(query, exact)


def _implied(condition: Any) -> tuple[str, ...]:
    """Return further patterns that hold if the pattern of a condition does."""
    if isinstance(condition, re.Pattern):
        condition = {"$regex": condition}
    if (
        not isinstance(condition, Mapping)
        or "$regex" not in condition
        or not operators_in(condition)
    ):
        return ()
    found = translate_pattern(*pattern_parts(condition["$regex"], condition.get("$options")))
    return found.implied if found else ()


def _tests_null(operand: Any) -> bool:
    if isinstance(operand, dict):
        operand = list(operand.values())
    return any(map(_tests_null, operand)) if isinstance(operand, list) else operand is None


def _narrowings(path: str, condition: Any) -> Iterator[Stored]:
    """Yield queries that follow from those operators of a condition that have no translation."""
    if not isinstance(condition, Mapping) or not operators_in(condition):
        condition = {"$eq": condition}
    bounds = {name: each for name, each in condition.items() if type(each) is bytes}
    low, high = bounds.get("$gt", bounds.get("$gte")), bounds.get("$lt", bounds.get("$lte"))
    if low is not None or high is not None:
        yield narrowing.bytes_between(path, low, high)
    values = [condition["$eq"]] if "$eq" in condition else list(condition.get("$in", ()))
    if "$eq" not in condition and any(map(pattern_in, values)):
        return
    if any(isinstance(each, (Mapping, list, tuple)) and not _spellings(each) for each in values):
        branches = [narrowing.equal_to(path, each) for each in values]
        if all(branches):
            yield {"$or": branches}


# --- ranges of times ---


def _time_ranges(path: str, condition: Any, scope: _Scope) -> dict[str, Stored]:
    """Return the bounds of each operator in a condition that needs a second one."""
    if not isinstance(condition, Mapping) or path.count(".") >= CLAMPED_PARTS_MAX:
        return {}
    return {op: each for op in condition if (each := _clamped(op, condition[op], scope))}


def _clamped(name: str, value: Any, scope: _Scope) -> Stored | None:
    """Return both bounds of a comparison that would otherwise reach the other class of times."""
    if not isinstance(value, date):
        return None
    bound = encode_value(_scalar(value))
    if name in ("$gt", "$gte") and bound < BETWEEN_TIMES:
        return {name: bound, "$lt": BETWEEN_TIMES}
    if name in ("$lt", "$lte") and bound > BETWEEN_TIMES:
        return {name: bound, "$gt": BETWEEN_TIMES}
    return None


def _in_range(path: str, bounds: Stored) -> tuple[Stored, Stored]:
    """Return two queries that together match if one value at a stored path is within both bounds.

    The first can use an index. The second excludes lists in which each bound has another match.
    """
    names, excluded = path.split("."), []
    outer: Stored = {}
    for at in range(1, len(names) + 1):
        prefix, rest = ".".join(names[:at]), ".".join(names[at:])
        element = {"$and": list(_in_range(rest, bounds))} if rest else bounds
        excluded.append({**outer, prefix: {"$type": "array", "$not": {"$elemMatch": element}}})
        outer[prefix] = {"$not": {"$type": "array"}}
    return {path: bounds}, {"$nor": excluded}


# --- conditions on values ---


def _operators(condition: Any, scope: _Scope) -> Translation:
    """Translate a field's condition to a dict of operators, which all must hold."""
    if isinstance(condition, re.Pattern):
        return _regex(condition, None)
    if not isinstance(condition, Mapping) or not operators_in(condition):
        return _equality("$eq", condition, scope)
    operators: Stored = {}
    exact = True
    for name, argument in condition.items():
        if name == "$regex":
            part = _regex(argument, condition.get("$options"))
        elif name == "$options":
            continue
        elif name in _OPERATORS and scope.depth <= DEPTH_MAX:
            part = _OPERATORS[name](name, argument, scope)
        else:
            part = _untranslated()
        exact = exact and part.exact and operators.keys().isdisjoint(part.query)
        operators.update(part.query)
    return Translation(operators, exact)


def _equality(name: str, value: Any, scope: _Scope) -> Translation:
    spellings = _spellings(value)
    if not spellings:
        return _untranslated()
    if len(spellings) == 1:
        return Translation({name: spellings[0]}, True)
    return Translation({"$in" if name == "$eq" else "$nin": spellings}, True)


def _comparison(name: str, value: Any, scope: _Scope) -> Translation:
    """MongoDB orders bytes by their length first, and objects by the types of their values."""
    if isinstance(value, (Mapping, list, tuple)) or type(value := _scalar(value)) is bytes:
        return _untranslated()
    if bounds := _clamped(name, value, scope):
        return Translation(bounds, False)  # in a list, each bound can have another match
    return Translation({name: encode_value(value)}, True)


def _membership(name: str, values: Iterable[Any], scope: _Scope) -> Translation:
    operands, exact = [], True
    for value in values:
        spellings, alike = _operands(value)
        if name == "$in" and not spellings:
            return _untranslated()
        if name == "$in" or alike:
            operands += spellings
        exact = exact and alike
    return Translation({name: operands} if operands or exact else {}, exact)


def _all(name: str, values: Sequence[Any], scope: _Scope) -> Translation:
    """MongoDB accepts either values or $elemMatch conditions in the list, but not both."""
    operands, elements, exact = [], [], True
    for value in values:
        if isinstance(value, Mapping) and "$elemMatch" in value:
            query, alike = _element("$elemMatch", value["$elemMatch"], scope)
            elements += [query] if query else []
            exact = exact and alike and len(value) == 1
        else:
            spellings, alike = _operands(value)
            operands += spellings if len(spellings) == 1 else []
            exact = exact and alike
    sent = operands or elements
    exact = exact and len(sent) == len(values)
    return Translation({name: sent} if sent or exact else {}, exact)


def _not(name: str, condition: Any, scope: _Scope) -> Translation:
    operators, exact = _operators(condition, scope.inner())
    return Translation({name: operators}, True) if exact else _untranslated()


def _element(name: str, condition: Mapping[str, Any], scope: _Scope) -> Translation:
    if BRANCHES.isdisjoint(condition) and operators_in(condition):
        query, exact = _operators(condition, scope.inner())
    else:
        query, exact = _all_of(_conditions(condition, scope.inner(), True))
    return Translation({name: query} if query or exact else {}, exact)


def _regex(pattern: Any, options: Any) -> Translation:
    found = translate_pattern(*pattern_parts(pattern, options))
    return _untranslated() if found is None else Translation({"$regex": found.text}, found.exact)


def _type(name: str, argument: Any, scope: _Scope) -> Translation:
    bits = type_bits(argument)
    types = stored_types(bits)
    exact = bits & type_bits(_TIME_TYPES) in (0, type_bits(_TIME_TYPES))
    return Translation({name: types}, exact)


def _mod(name: str, argument: Any, scope: _Scope) -> Translation:
    return Translation({name: list(mod_argument(argument))}, True)


def _bits(name: str, argument: Any, scope: _Scope) -> Translation:
    return Translation({name: bits_argument(argument)}, True)


def _size(name: str, argument: Any, scope: _Scope) -> Translation:
    size = min(size_argument(argument), 2**31 - 1)  # MongoDB's limit, which no list reaches
    return Translation({name: size}, True)


_OPERATORS: dict[str, Callable[[str, Any, _Scope], Translation]] = {
    **dict.fromkeys(("$eq", "$ne"), _equality),
    **dict.fromkeys(("$gt", "$gte", "$lt", "$lte"), _comparison),
    **dict.fromkeys(("$in", "$nin"), _membership),
    "$all": _all,
    "$not": _not,
    "$elemMatch": _element,
    "$type": _type,
    "$size": _size,
    "$exists": lambda name, argument, _: Translation({name: bool(argument)}, True),
    "$mod": _mod,
    **dict.fromkeys(("$bitsAllSet", "$bitsAnySet", "$bitsAllClear", "$bitsAnyClear"), _bits),
}


# --- values ---


def _operands(item: Any) -> tuple[list[Any], bool]:
    """Return the alternatives for an item of $in or $all, and whether they match no more."""
    pattern = None if type(item) in _SCALARS else pattern_in(item)
    if pattern is None:
        spellings = _spellings(item)
        return spellings, bool(spellings)
    found = translate_pattern(*pattern_parts(*pattern))
    return ([], False) if found is None else ([Regex(found.text)], found.exact)


def _spellings(value: Any, depth: int = 0) -> list[Any]:
    """Return all stored values that equal a value, or none if there are too many.

    MongoDB's equality of objects depends on the order of their fields, and ours does not.
    """
    if type(value) in _SCALARS or not isinstance(value, (Mapping, list, tuple)):
        return [encode_value(_scalar(value))]
    if depth > DEPTH_MAX:
        return []
    is_object = isinstance(value, Mapping)
    members = value.values() if isinstance(value, Mapping) else value
    items = [_spellings(each, depth + 1) for each in members]
    orders = math.factorial(min(len(items), SPELLINGS_MAX)) if is_object else 1
    if not 0 < orders * math.prod(map(len, items)) <= SPELLINGS_MAX:
        return []
    if not is_object:
        return [list(each) for each in product(*items)]
    names = [encode_name(name) for name in value]
    return [dict(fields) for each in product(*items) for fields in permutations(zip(names, each))]


def _scalar(value: Any) -> Any:
    """Return a value as our engine stores it, such as an int for a member of an IntEnum."""
    if type(value) in _SCALARS:
        return value
    return make_documents([("-", {"value": value}, 1, 0, 0, 0)])[0]["value"]
