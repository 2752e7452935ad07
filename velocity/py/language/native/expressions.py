"""Compiles expressions into steps."""

from collections.abc import Callable, Mapping, Sequence
from datetime import date, datetime, timezone
from functools import reduce
from typing import Any

from velocity.py.language.expressions.registry import OPERATORS
from velocity.py.language.expressions.values import MISSING, Parameter
from velocity.py.language.native.program import (
    ACCUMULATORS,
    Op,
    Program,
    UnsupportedError,
    encoded_name,
    encoded_path,
)
from velocity.py.values.native import is_decimal

_SCALARS = frozenset({type(None), bool, int, float, bytes, date})
_PLAIN = {
    "$subtract": Op.SUBTRACT,
    "$divide": Op.DIVIDE,
    "$floor": Op.FLOOR,
    "$ceil": Op.CEIL,
    "$size": Op.SIZE,
    "$in": Op.IN,
    "$arrayElemAt": Op.ELEMENT,
}
_FOLDED = {"$add": (Op.ADD, 0), "$multiply": (Op.MULTIPLY, 1)}  # with the neutral number
_ORDERS = {"$lt": 1, "$eq": 2, "$lte": 3, "$gt": 4, "$ne": 5, "$gte": 6}  # less, equal, greater
_REDUCING = ("$sum", "$avg", "$min", "$max")
_ENDS = {"$first": 0, "$last": -1}
_DATE_FAMILIES = ("date_parts", "date_units")


def _is_constant(spec: Any, literal: bool = False) -> bool:
    """Whether an expression, or else a literal, is a value that encoding does not change."""
    if type(spec) is str:
        return literal or not spec.startswith("$")
    if type(spec) is datetime:
        return spec.tzinfo is None or type(spec.tzinfo) is timezone
    if isinstance(spec, Mapping):
        return all(_is_constant(each, literal) for pair in spec.items() for each in pair)
    if isinstance(spec, (list, tuple)):
        return all(_is_constant(each, literal) for each in spec)
    return type(spec) in _SCALARS or is_decimal(spec)


class Expressions:
    """Adds the steps of expressions to a program. Each method returns the register of the result,
    or raises UnsupportedError. `read` returns the register of a path.
    """

    def __init__(
        self, program: Program, read: Callable[[Sequence[str]], int], now: datetime
    ) -> None:
        self._program, self._read, self._now = program, read, now

    def compile(self, spec: Any) -> int:
        if type(spec) is str and spec.startswith("$"):
            return self._reference(spec)
        if type(spec) is Parameter:
            return self._program.parameter(spec)
        if _is_constant(spec):
            return self._program.constant(spec)
        if isinstance(spec, (list, tuple)):
            return self._program.add(Op.LIST, *map(self.compile, spec))
        if not isinstance(spec, Mapping):
            raise UnsupportedError
        name = next(iter(spec))
        if name.startswith("$"):
            return self._operator(name, spec[name])
        names = b"".join(map(encoded_name, spec))
        return self._program.add(Op.OBJECT, *map(self.compile, spec.values()), data=names)

    def all(self, conditions: Sequence[int]) -> int:
        """A conjunction. A condition after the first false one has no effect, not even an error."""
        no, result = self._program.constant(False), self._program.constant(True)
        for condition in reversed(conditions):
            result = self._program.add(Op.CHOOSE, condition, result, no)
        return result

    def any(self, conditions: Sequence[int]) -> int:
        yes, result = self._program.constant(True), self._program.constant(False)
        for condition in reversed(conditions):
            result = self._program.add(Op.CHOOSE, condition, yes, result)
        return result

    def negation(self, condition: int) -> int:
        return self._program.add(Op.CHOOSE, condition, *map(self._program.constant, (False, True)))

    def _reference(self, text: str) -> int:
        first, *parts = text[1:].split(".")
        if not first.startswith("$"):
            return self._read([first, *parts])
        if first in ("$ROOT", "$CURRENT") and parts:
            return self._read(parts)
        if text in ("$$REMOVE", "$$NOW"):
            return self._program.constant(self._now if text == "$$NOW" else MISSING)
        raise UnsupportedError

    def _operator(self, name: str, argument: Any) -> int:
        add = self._program.add
        if name == "$literal" and _is_constant(argument, literal=True):
            return self._program.constant(argument)
        if name == "$cond" and isinstance(argument, Mapping):
            argument = [argument[part] for part in ("if", "then", "else")]
        if name == "$switch":
            default = argument.get("default", MISSING)
            result = add(Op.DECLINE) if default is MISSING else self.compile(default)
            for branch in reversed(argument["branches"]):
                case, then = self.compile(branch["case"]), self.compile(branch["then"])
                result = add(Op.CHOOSE, case, then, result)
            return result
        if name in OPERATORS and OPERATORS[name].family in _DATE_FAMILIES:
            from velocity.py.language.native.dates import step_of  # imports the time zones

            op, time, first, second, naive = step_of(name, argument)
            return add(op, self.compile(time), first=first, second=second, data=naive)
        items = argument if isinstance(argument, (list, tuple)) else [argument]
        return self._positional(name, lambda: [self.compile(item) for item in items])

    def _positional(self, name: str, arguments: Callable[[], list[int]]) -> int:
        """`arguments` compiles them, which is valid only for a known operator."""
        add, constant = self._program.add, self._program.constant
        if name in _PLAIN:
            return add(_PLAIN[name], *arguments())
        if name in _ORDERS:
            return add(Op.COMPARE, *arguments(), first=_ORDERS[name])
        if name in _FOLDED:
            (op, neutral), values = _FOLDED[name], arguments()
            chained = len(values) != 2
            values = values if len(values) > 1 else [constant(neutral), *values]
            return reduce(lambda left, right: add(op, left, right, first=chained), values)
        if name in _REDUCING:
            values = arguments()
            items = values[0] if len(values) == 1 else add(Op.LIST, *values)
            return add(Op.REDUCE, items, first=ACCUMULATORS.index(name))
        if name in _ENDS:
            return add(Op.ELEMENT, *arguments(), constant(_ENDS[name]))
        if name == "$cond":
            return add(Op.CHOOSE, *arguments())
        if name == "$ifNull":
            return reduce(lambda left, right: add(Op.IF_NULL, left, right), arguments())
        if name == "$not":
            return self.negation(*arguments())
        if name in ("$and", "$or"):
            return (self.all if name == "$and" else self.any)(arguments())
        raise UnsupportedError


def condition_program(spec: Any, now: datetime) -> Callable[[], bytes | None]:
    """Compile an $expr in a filter. The result returns the code for the current values of its
    parameters, or None if only Python can evaluate it.
    """
    program = Program()

    def read(parts: Sequence[str]) -> int:
        return program.add(Op.LOAD, data=encoded_path(parts))

    def code() -> bytes | None:
        try:
            return program.code_to(ending)
        except UnsupportedError:
            return None

    try:
        ending = program.ending([Expressions(program, read, now).compile(spec)])
    except UnsupportedError, RecursionError:
        return lambda: None
    return code
