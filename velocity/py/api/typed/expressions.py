"""Converts the aggregation expressions of a typed collection to those on its stored documents."""

from __future__ import annotations

from collections.abc import Mapping
from decimal import Decimal
from typing import Any

from velocity.py.api.typed.scope import Scope, require_order
from velocity.py.schema.places import Place

_EQUALITIES = frozenset({"$eq", "$ne", "$in", "$addToSet"})
# Operators that accept strings, with a result that is wrong for the values that they represent.
_ORDERED = frozenset(
    "$gt $gte $lt $lte $cmp $min $max $minN $maxN $sum $avg $stdDevPop $stdDevSamp $median "
    "$percentile $sortArray".split()
)
# Operators whose result is one of their arguments, or a list of them.
_SELECTING = frozenset(
    "$first $last $firstN $lastN $push $addToSet $ifNull $cond $arrayElemAt $slice".split()
)


def stored_expression(scope: Scope, expression: Any) -> Any:
    """Return an expression on stored values. Raises QueryError if its result would be wrong."""
    if _is_path(expression):
        path = _path_of(expression)
        return expression.removesuffix(path) + scope.locate(path)[0]
    if isinstance(expression, (list, tuple)):
        return [stored_expression(scope, each) for each in expression]
    if not isinstance(expression, Mapping):
        return scope.plain(expression)
    made = {}
    for name, argument in expression.items():
        if name == "$literal":
            made[name] = scope.plain(argument)
        elif name in _ORDERED or name in _EQUALITIES:
            made[name] = _comparison(scope, name, argument)
        else:
            made[name] = stored_expression(scope, argument)
    return made


def source_of(scope: Scope, expression: Any) -> tuple[str, Place] | None:
    """Return a field whose values an expression returns unchanged, and its place."""
    if _is_path(expression):
        return _path_of(expression), scope.locate(_path_of(expression))[1]
    if isinstance(expression, Mapping) and len(expression) == 1:
        [(name, argument)] = expression.items()
        if name in _SELECTING:
            sources = _sources(scope, argument)
            return max(sources, key=lambda each: each[1].unordered is not None, default=None)
    return None


def require_equality(operation: str, path: str, place: Place) -> None:
    """Raise QueryError if equal values can have different stored forms."""
    if place.unordered is Decimal:
        require_order(operation, path, place)


def _comparison(scope: Scope, operator: str, argument: Any) -> Any:
    sources = _sources(scope, argument)
    operands = argument if isinstance(argument, (list, tuple)) else [argument]
    for path, place in sources:
        if operator in _ORDERED:
            for each in operands:
                require_order(operator, path, place, each)
        elif None not in operands:
            require_equality(operator, path, place)
    if len(sources) != 1 or operands is not argument:
        return stored_expression(scope, argument)
    place = sources[0][1]  # the other operands are compared with its values
    return [
        stored_expression(scope, each)
        if isinstance(each, (str, list, tuple, Mapping))
        else place.encode(each)
        for each in operands
    ]


def _sources(scope: Scope, argument: Any) -> list[tuple[str, Place]]:
    if (source := source_of(scope, argument)) is not None:
        return [source]
    if isinstance(argument, Mapping):  # named arguments
        argument = [each for name, each in argument.items() if name in ("input", "then", "else")]
    operands = argument if isinstance(argument, (list, tuple)) else ()
    return [source for each in operands for source in _sources(scope, each)]


def _is_path(expression: Any) -> bool:
    return isinstance(expression, str) and expression[:1] == "$" and _path_of(expression)[:1] != "$"


def _path_of(expression: str) -> str:
    return expression[1:].removeprefix("$ROOT.").removeprefix("$CURRENT.")
