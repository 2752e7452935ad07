"""Sums and means, which our engine rounds only once.

MongoDB compensates a sum of floats, but can omit the last correction. Adding a zero applies it.
A $group cannot add one, so it also sums the remainders of the floats by 1 and by 2**-22. Each of
the three sums then supplies the bits that it has exactly.

MongoDB rounds each step of a sum of decimals. None has rounded if the largest possible partial sum
has fewer than 34 digits.
"""

from collections.abc import Callable

from velocity.py.mongodb.expressions.arithmetic import is_unrounded
from velocity.py.mongodb.expressions.code import Code, filtered, has_type, is_below, mapped, op
from velocity.py.mongodb.expressions.terms import INTEGERS, NUMBERS, Shape, Term
from velocity.py.mongodb.expressions.translator import Translator

Accumulate = Callable[[str, Code], Code]  # adds an accumulator to a group, and returns its result

_FINE = 2.0**-22
_SPAN = 2.0**49  # the ratio of a sum to the modulus that can correct it
_ROWS_MAX = 10**11  # of a group


def of_group(translator: Translator, name: str, term: Term, accumulate: Accumulate) -> Term:
    """Return the `sum` or `avg` of a term over the rows of a group."""
    value, types = term.code, _types(term.shape)
    code = total = accumulate("$sum", value)
    if types == INTEGERS:
        code = translator.guard(has_type(total, "int", "long"), total)
    else:
        least = op("min", accumulate("$min", value), 1)
        coarse, fine = (accumulate("$sum", _remainder(term, each)) for each in (1, _FINE))
        if "decimal" in types:
            is_exact = _is_exact(total, least, has_type(coarse, "double"))
            code = translator.guard(is_exact, total)
        corrected = _corrected(translator, total, coarse, fine, least)
        code = op("cond", has_type(total, "double"), corrected, code)
    if name == "sum":
        return Term(code, Shape(types))
    return _mean(code, accumulate("$sum", op("cond", op("isNumber", value), 1, 0)), types)


def of_list(translator: Translator, name: str, items: Code, shape: Shape) -> Term:
    """Return the `sum` or `avg` of a list whose elements have a shape."""
    types = _types(shape) | {"double"}
    numbers = filtered(items, op("isNumber", "$$this"))

    def summed(values: Code) -> Code:
        total = {"$sum": op("concatArrays", values, [0, 0])}
        if "decimal" not in types:
            return total
        has_floats = op("in", "double", mapped(values, op("type", "$$this")))
        least = op("min", {"$min": values}, 1)
        return translator.checked(total, lambda each: _is_exact(each, least, has_floats))

    code = translator.let(summed, numbers)
    return Term(code, Shape(types)) if name == "sum" else _mean(code, op("size", numbers), types)


def _types(shape: Shape) -> frozenset[str]:
    return INTEGERS | shape.types & NUMBERS


def _mean(total: Code, count: Code, types: frozenset[str]) -> Term:
    code = op("cond", count, op("divide", total, count), None)
    return Term(code, Shape(types - INTEGERS | {"double"}))


def _remainder(term: Term, modulus: float) -> Code:
    remainder = op("mod", term.code, modulus)
    if term.types <= NUMBERS - {"decimal"}:
        return remainder
    return op("cond", has_type(term.code, "double"), remainder, None)


def _corrected(translator: Translator, total: Code, coarse: Code, fine: Code, least: Code) -> Code:
    def nearest(code: Code) -> Code:
        return op("floor", op("add", code, 0.5))

    whole = nearest(op("subtract", total, coarse))
    middle = op("multiply", nearest(op("divide", op("subtract", coarse, fine), _FINE)), _FINE)
    are_tiny = op("and", least, is_below(least, _FINE), is_below(total, 1))
    in_range = is_below(total, _SPAN), is_below(least, _SPAN), is_below(coarse, _SPAN * _FINE)
    return translator.guard(
        op("and", *in_range, op("not", are_tiny)), op("sum", whole, middle, fine, 0.0)
    )


def _is_exact(total: Code, least: Code, has_floats: Code) -> Code:
    """Whether a sum is not a decimal, or is our engine's."""
    negatives = op("multiply", op("floor", op("toDecimal", op("min", least, 0))), _ROWS_MAX)
    bound = op("subtract", op("abs", total), negatives)
    is_exact = op("cond", has_floats, False, is_unrounded(bound))
    return op("cond", has_type(total, "decimal"), is_exact, True)
