"""Arithmetic. Both engines follow IEEE 754, and differ in conversions and in overflow."""

import math
from collections.abc import Sequence
from functools import partial, reduce
from typing import Any

from bson import Decimal128

from velocity.py.language.expressions.values import MISSING
from velocity.py.mongodb.expressions.code import Code, has_type, is_below, op
from velocity.py.mongodb.expressions.dates import elapsed
from velocity.py.mongodb.expressions.terms import (
    INTEGER,
    INTEGERS,
    NUMBERS,
    TIMES,
    Shape,
    Term,
    UntranslatableError,
    shape_of,
)
from velocity.py.mongodb.expressions.translator import Operator, Translator
from velocity.py.values.decimals import DIGITS_MAX, EXPONENT_MAX, to_decimal
from velocity.py.values.ordering import INT_MIN

_OVERFLOW = 2.0**63
_EXACT_MAX = 2**53  # of the integers that a float can hold
_PLACES = range(16)
_ZERO = Decimal128(f"0E+{EXPONENT_MAX}")  # adding it changes only the sign of a zero


def is_unrounded(decimal: Code) -> Code:
    """A decimal that was rounded has all 34 digits."""
    return op("lt", op("strLenBytes", op("toString", decimal)), DIGITS_MAX)


def _finished(
    translator: Translator, code: Code, types: frozenset[str], floats: Sequence[Code] = ()
) -> Code:
    """Guard a result, given the operands that can be floats.

    Our engine converts an integer that overflows later, and has no negative decimal zero. Beside a
    decimal, it converts the repr of a float, and MongoDB 15 digits.
    """

    def finish(value: Code) -> Code:
        other = value
        if types & INTEGERS:
            translator.expect(op("ne", value, INT_MIN))
            other = translator.guard(is_below(value, _OVERFLOW), value)
        if "decimal" not in types:
            return other
        is_decimal = has_type(value, "decimal")
        decimal = op("cond", value, value, op("add", value, _ZERO))
        if floats:
            has_none = op("and", *(op("ne", op("type", each), "double") for each in floats))
            if len(floats) == 2:  # a shortcut for a price and a quantity
                has_none = op("or", has_type(floats[1], "int"), has_none)
            with translator.assuming(is_decimal):
                decimal = translator.guard(has_none, decimal)
        return op("cond", is_decimal, decimal, other)

    return code if types == {"double"} else translator.let(finish, code)


def _binary(translator: Translator, name: str, left: Term, right: Term) -> Term:
    types = (left.types | right.types) - INTEGERS
    if left.types & INTEGERS and right.types & INTEGERS:
        types |= {"double"} if name == "divide" else INTEGERS

    def apply(a: Code, b: Code) -> Code:
        operands, floats = [], []
        for term, code, other in ((left, a, b), (right, b, a)):
            if "decimal" in types and type(term.constant) is float and math.isfinite(term.constant):
                converted = Decimal128(to_decimal(term.constant))
                code = op("cond", has_type(other, "decimal"), converted, code)
            elif "double" in term.types:
                floats.append(code)
            operands.append(code)
        return _finished(translator, op(name, *operands), types, floats)

    return Term(translator.let(apply, left.code, right.code), Shape(types))


def _numbers(translator: Translator, argument: Any) -> list[Term]:
    return [translator.typed(each, NUMBERS) for each in translator.terms(argument)]


def _small(translator: Translator, term: Term) -> Term:
    if term.constant is not MISSING and -_EXACT_MAX < term.constant < _EXACT_MAX:
        return term
    if term.constant is not MISSING:
        raise UntranslatableError("so large an operand")
    translator.expect(op("ne", term.code, INT_MIN))
    return term._replace(code=translator.checked(term.code, lambda v: is_below(v, _EXACT_MAX)))


def _fold(translator: Translator, name: str, argument: Any) -> Term:
    terms = _numbers(translator, argument)
    if not 1 < len(terms) <= 8:
        raise UntranslatableError(f"${name} with this number of operands")
    if len(terms) == 2 or not any("decimal" in each.types for each in terms):
        return reduce(partial(_binary, translator, name), terms)

    def is_exact(value: Code) -> Code:  # our engine rounds a sum only once
        return op("cond", has_type(value, "decimal"), is_unrounded(value), True)

    total = _binary(translator, name, terms[0], terms[1])
    for term in terms[2:]:
        total = total._replace(code=translator.checked(total.code, is_exact))
        total = _binary(translator, name, total, term)
    return total


def _subtract(translator: Translator, name: str, argument: Any) -> Term:
    left, right = translator.terms(argument)
    if not (left.types & TIMES and right.types & TIMES):
        return _binary(translator, name, *(translator.typed(t, NUMBERS) for t in (left, right)))
    if not (left.types & NUMBERS and right.types & NUMBERS):
        return Term(elapsed(translator, right, left), INTEGER)
    are_times = has_type(left.code, "timestamp")
    with translator.assuming(are_times):
        duration = elapsed(translator, right, left)
    with translator.assuming(op("not", are_times)):
        number = _binary(translator, name, *(translator.typed(t, NUMBERS) for t in (left, right)))
    return Term(op("cond", are_times, duration, number.code), Shape(number.types | INTEGERS))


def _division(translator: Translator, name: str, argument: Any) -> Term:
    left, right = _numbers(translator, argument)
    if right.constant == 0:
        raise UntranslatableError("a division by zero")
    translator.expect(op("ne", right.code, 0))
    if name == "mod":
        types = NUMBERS - {"decimal"}
        left, right = (translator.typed(each, types, is_coerced=True) for each in (left, right))
    return _binary(translator, name, _small(translator, left), _small(translator, right))


def _abs(translator: Translator, name: str, argument: Any) -> Term:
    [term] = _numbers(translator, argument)
    return Term(op(name, _small(translator, term).code), term.shape)


def _integral(translator: Translator, name: str, argument: Any) -> Term:
    [term] = _numbers(translator, argument)
    code = op(name, _small(translator, term).code)
    return Term(op("add", 0, code), term.shape)  # which makes a zero positive


def _round(translator: Translator, name: str, argument: Any) -> Term:
    term, *rest = _numbers(translator, argument)
    places = rest[0].constant if rest else 0
    if type(places) is not int or places not in _PLACES:
        raise UntranslatableError(f"${name} with these digits")
    if name == "trunc" and places:  # our engine truncates the repr of a float
        term = translator.typed(term, NUMBERS - {"double"}, is_coerced=True)
    code = op(name, _small(translator, term).code, places)
    return Term(_finished(translator, code, term.types), term.shape)


def _to_double(translator: Translator, name: str, argument: Any) -> Term:
    [term] = translator.terms(argument)
    number = translator.typed(term, NUMBERS | {"bool"}, is_coerced=True)
    return Term(op(name, number.code), shape_of("double"))


def _to_integer(translator: Translator, name: str, argument: Any) -> Term:
    [term] = translator.terms(argument)
    code = translator.typed(term, NUMBERS | {"bool"}, is_coerced=True).code
    translator.expect(op("and", op("gt", code, -(2**31)), op("lt", code, 2**31 - 1)))
    return Term(op(name, code), INTEGER)


OPERATORS: dict[str, Operator] = {
    **dict.fromkeys(("$add", "$multiply"), _fold),
    **dict.fromkeys(("$divide", "$mod"), _division),
    **dict.fromkeys(("$floor", "$ceil"), _integral),
    **dict.fromkeys(("$round", "$trunc"), _round),
    **dict.fromkeys(("$toInt", "$toLong"), _to_integer),
    "$subtract": _subtract,
    "$abs": _abs,
    "$toDouble": _to_double,
}
