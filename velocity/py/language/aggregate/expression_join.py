"""The equalities in the pipeline of a $lookup that compare a foreign field with variables.

They select the foreign documents on which the pipeline then runs, including its $match. So the
selection only has to contain every document for which the equalities hold.
"""

from collections.abc import Iterator, Mapping, Sequence
from datetime import date
from decimal import Decimal
from typing import Any

from velocity._core.errors import QueryError, SchemaError
from velocity.py.language.aggregate.equality_join import Key
from velocity.py.language.expressions.compiler import Compiler
from velocity.py.language.expressions.registry import Scope
from velocity.py.language.expressions.values import MISSING, Fields, value_key

_SCALARS = (type(None), bool, int, float, str, bytes, date, Decimal)
# Operators whose result does not depend on their arguments alone.
_IMPURE = frozenset({"$rand", "$sampleRate", "$getField"})


class ExpressionKeys:
    """The join keys of equalities with the semantics of $eq: a list is compared as a whole, and a
    missing value differs from `None`. A row is a local document with its variables.
    """

    def __init__(self, compiler: Compiler, equalities: list[tuple[str, Any]], path: str) -> None:
        """`path` is the foreign path of the equality that is used for lookups."""
        self.path = path
        self._at = [each for each, _ in equalities].index(path)
        self._foreign = [compiler.expression(f"${each}") for each, _ in equalities]
        self._local = [compiler.expression(spec) for _, spec in equalities]

    def local(self, row: tuple[Fields, Scope]) -> dict[Key, Any] | None:
        try:
            values = [expression({}, row[1]) for expression in self._local]
            key = _key_of(values)
        except QueryError, SchemaError:
            return None  # the pipeline raises it, if it evaluates that expression
        return {key: None if values[self._at] is MISSING else values[self._at]}

    def foreign(self, document: Fields) -> list[Key]:
        return [_key_of([expression(document, {}) for expression in self._foreign])]

    def can_look_up(self, value: Any) -> bool:
        return isinstance(value, _SCALARS)  # a filter does not see the lists that a path builds


def _key_of(values: list[Any]) -> Key:
    return b"\0".join(map(value_key, values))  # the key of a missing value is empty


def equalities_of(pipeline: Sequence[Any], variables: frozenset[str]) -> list[tuple[str, Any]]:
    """Return the (foreign path, expression) pairs that a valid pipeline's leading $match stages
    require to be equal.
    """
    found = []
    for stage in pipeline:
        if "$match" not in stage:
            break
        for sides in _compared(stage["$match"]):
            for field, other in (sides, sides[::-1]):
                is_path = isinstance(field, str) and field[:1] == "$" and field[:2] != "$$"
                if is_path and _uses_only(other, variables):
                    found.append((field[1:], other))
    return found


def _compared(filter: Mapping[str, Any]) -> Iterator[Sequence[Any]]:
    for branch in filter.get("$and", ()):
        yield from _compared(branch)
    yield from _compared_by(filter.get("$expr"))


def _compared_by(expression: Any) -> Iterator[Sequence[Any]]:
    if not isinstance(expression, Mapping) or len(expression) != 1:
        return
    [(operator, arguments)] = expression.items()
    if operator == "$and":
        for each in arguments if isinstance(arguments, (list, tuple)) else [arguments]:
            yield from _compared_by(each)
    elif operator == "$eq":
        yield arguments


def _uses_only(spec: Any, variables: frozenset[str]) -> bool:
    """Whether an expression is a function of these variables and of constants."""
    if isinstance(spec, str):
        return spec[:1] != "$" or (spec[:2] == "$$" and spec[2:].partition(".")[0] in variables)
    if isinstance(spec, Mapping):
        return _IMPURE.isdisjoint(spec) and _uses_only(list(spec.values()), variables)
    return not isinstance(spec, (list, tuple)) or all(_uses_only(each, variables) for each in spec)
