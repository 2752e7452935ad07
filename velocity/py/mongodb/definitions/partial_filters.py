"""Translates the filter of a partial index to the few operators that MongoDB allows in one.

The result is normalized, because MongoDB rejects a second index with an equivalent filter.
"""

import math
from collections.abc import Iterator, Mapping
from datetime import date
from decimal import Context, Decimal
from itertools import pairwise
from typing import Any

from velocity._core.filter_arguments import operators_in, type_bits
from velocity.py.mongodb.layout import (
    BETWEEN_TIMES,
    STORED_TYPES,
    Stored,
    decode_name,
    encode_path,
    encode_value,
    has_position,
    stored_types,
)
from velocity.py.values.ordering import order_key

EXCLUDED_MAX = 16  # values of a $nin
_NUMBERS = "int", "long", "double", "decimal"
_CLASSES = {str: ("string",), bool: ("bool",), type(None): ("null",)}
_DIGITS = Context(prec=34)


def clauses_of(where: Mapping[str, Any], in_branch: bool = False) -> Iterator[Stored | None]:
    """Yield queries that hold for all matches, and None for each condition that has none.

    MongoDB limits their depth, so a branch of an $or cannot have further alternatives.
    """
    for name, condition in where.items():
        if name == "$and":
            for each in condition:
                yield from clauses_of(each, in_branch)
        elif name == "$or" and not in_branch:
            branches = [list(clauses_of(each, True)) for each in condition]
            queries = [conjunction([*filter(None, each)]) for each in branches]
            is_complete = all(queries) and all(map(all, branches))
            if len(_distinct(queries)) == 1 and is_complete:
                yield from branches[0]
            else:
                yield _disjunction(queries) if is_complete else None
        elif name.startswith("$"):
            yield None
        else:
            has_operators = isinstance(condition, Mapping) and operators_in(condition)
            for operator, argument in condition.items() if has_operators else [("$eq", condition)]:
                for clause in _clauses(encode_path(name), operator, argument):
                    yield None if in_branch and "$or" in (clause or ()) else clause


def conjunction(clauses: list[Stored]) -> Stored:
    """Combine clauses. All but the equalities, which MongoDB recognizes itself, are in `$and`."""
    query: Stored = {}
    for clause in sorted(_distinct(clauses), key=_decoded_path):
        [(path, condition)] = clause.items()
        if path not in query and allowed_values(condition):
            query[path] = condition
        else:
            query.setdefault("$and", []).append(clause)
    return query


def _decoded_path(clause: Stored) -> str:
    """The order of the paths is part of an index's name."""
    return ".".join(map(decode_name, next(iter(clause)).split(".")))


def allowed_values(condition: Any) -> list[Any]:
    """Return the values of a simple equality or `$in`, or none for any other condition."""
    is_list = isinstance(condition, Mapping) and list(condition) == ["$in"]
    values = condition["$in"] if is_list else [condition]
    return _distinct(values) if all(type(each) in (str, int, bool) for each in values) else []


def paths_in(query: Stored) -> set[str]:
    nested = (paths_in(each) for name in ("$and", "$or") for each in query.get(name, ()))
    return (query.keys() - {"$and", "$or"}).union(*nested)


def _disjunction(queries: list[Stored]) -> Stored:
    """MongoDB merges the equalities on one path in a query, which must then still be the same."""
    values: dict[str, list[Any]] = {}
    branches = []
    for query in queries:
        (path, condition), *others = query.items()
        if not others and (allowed := allowed_values(condition)):
            values.setdefault(path, []).extend(allowed)
        else:
            branches.append(query)
    branches = _distinct(branches + [_one_of(path, each) for path, each in values.items()])
    return branches[0] if len(branches) == len(values) == 1 else {"$or": branches}


def _clauses(path: str, operator: str, argument: Any) -> list[Stored | None]:
    if operator == "$type":
        return [{path: {"$type": stored_types(type_bits(argument))}}]
    if operator == "$exists":
        return [{path: {"$exists": True}}] if argument else _clauses(path, "$eq", None)
    values = list(argument) if operator in ("$in", "$nin", "$all") else [argument]
    is_positional = has_position(path.partition(".")[2])
    if any(isinstance(v, (Mapping, list, tuple)) or (v is None and is_positional) for v in values):
        return [None]
    if operator in ("$eq", "$in") and values:
        return [_one_of(path, values)]
    if operator == "$all" and values:
        return [_one_of(path, [each]) for each in values]
    if operator in ("$ne", "$nin") and len(values) <= EXCLUDED_MAX:
        return [_none_of(path, values)]
    if operator in ("$gt", "$gte", "$lt", "$lte"):
        return _comparison(path, operator, argument)
    return [None]


def _comparison(path: str, operator: str, argument: Any) -> list[Stored | None]:
    if isinstance(argument, bytes):
        return [None]
    bounds = {operator: _operand(argument)}
    if isinstance(argument, date):  # aware and naive times have one type in MongoDB
        bounds.setdefault("$lt" if bounds[operator] < BETWEEN_TIMES else "$gt", BETWEEN_TIMES)
    return [{path: {name: bound}} for name, bound in bounds.items()]


def _one_of(path: str, values: list[Any]) -> Stored:
    operands = _distinct(list(map(_operand, values)))
    return {path: operands[0] if len(operands) == 1 else {"$in": operands}}


def _none_of(path: str, values: list[Any]) -> Stored | None:
    """List what else a path can hold. That includes all lists, even those that have a value."""
    if any(each != each or isinstance(each, bytes) for each in values):
        return None
    classes: dict[tuple[str, ...], list[Any]] = {}
    for value in sorted(values, key=order_key):
        types = ("timestamp",) if isinstance(value, date) else _CLASSES.get(type(value), _NUMBERS)
        classes.setdefault(types, []).append(_operand(value))
    others = {each for its in STORED_TYPES.values() for each in its}.difference(*classes)
    branches: list[Stored] = [{path: {"$type": sorted(others)}}]
    unordered: list[Any] = [] if classes.pop(("null",), None) else [None]
    if unordered := unordered + [math.nan] * (_NUMBERS in classes):
        branches.append(_one_of(path, unordered))
    for operands in classes.values():
        branches += [{path: {"$lt": operands[0]}}, {path: {"$gt": operands[-1]}}]
        branches += [{path: {"$gt": low, "$lt": high}} for low, high in pairwise(operands)]
    while "." in path:
        path = path.rpartition(".")[0]
        branches.append({path: {"$type": ["array"]}})
    return branches[0] if len(branches) == 1 else {"$or": branches}


def _operand(value: Any) -> Any:
    """Encode equal numbers alike."""
    if isinstance(value, (float, Decimal)) and math.isfinite(value):
        if value == int(value) and -(2**63) <= value < 2**63:
            return int(value)
        if isinstance(value, Decimal):
            is_float = Decimal.from_float(float(value)) == value
            value = float(value) if is_float else value.normalize(_DIGITS)
    return encode_value(value)


def _distinct(items: list[Any]) -> list[Any]:
    return sorted({repr(each): each for each in items}.values(), key=repr)
