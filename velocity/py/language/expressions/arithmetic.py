"""Numbers: arithmetic, rounding, powers and bits."""

from __future__ import annotations

import math
from collections.abc import Callable
from datetime import datetime, timedelta
from decimal import ROUND_DOWN, Context, Decimal
from functools import reduce
from operator import and_, or_, xor
from typing import Any

from velocity.py.language.expressions.registry import operator
from velocity.py.language.expressions.values import fail, kind_of
from velocity.py.values.clock import random_fraction
from velocity.py.values.ordering import INT_MAX, INT_MIN, as_integer, is_integer, is_number

ROUND_PLACES = range(-20, 101)
_ALL_DIGITS = Context(prec=500)  # enough digits for any float at any of ROUND_PLACES


def check_numbers(place: str, *values: Any) -> None:
    for value in values:
        if not is_number(value):
            fail(place, f"wants numbers, not {kind_of(value)}")


def fitted(result: Any) -> Any:
    """Convert an integer that overflows 64 bits to a float."""
    if isinstance(result, int) and not INT_MIN <= result <= INT_MAX:
        return float(result)
    return result


def shifted(place: str, moment: datetime, milliseconds: float) -> datetime:
    try:
        return moment + timedelta(milliseconds=milliseconds)
    except (OverflowError, ValueError):
        fail(place, "the result is no time that can be stored")


@operator("$add")
def add(place: str, *values: Any) -> Any:
    """The sum. If one argument is a datetime, the numbers are added to it as milliseconds."""
    moments = [value for value in values if isinstance(value, datetime)]
    if len(moments) > 1:
        fail(place, "adds numbers to one time at most")
    numbers = [value for value in values if not isinstance(value, datetime)]
    check_numbers(place, *numbers)
    total = fitted(sum(numbers))
    return shifted(place, moments[0], total) if moments else total


@operator("$subtract")
def subtract(place: str, left: Any, right: Any) -> Any:
    """The difference: milliseconds for two datetimes, or a datetime minus milliseconds."""
    if isinstance(left, datetime):
        if isinstance(right, datetime):
            return (left - right) // timedelta(milliseconds=1)
        check_numbers(place, right)
        return shifted(place, left, -right)
    check_numbers(place, left, right)
    return fitted(left - right)


@operator("$multiply")
def multiply(place: str, *values: Any) -> Any:
    """The product."""
    check_numbers(place, *values)
    try:
        return fitted(math.prod(values))
    except OverflowError:  # an integer too large for a float
        return math.prod(map(float, values))


@operator("$divide")
def divide(place: str, left: Any, right: Any) -> Any:
    """The quotient, as a float."""
    check_numbers(place, left, right)
    if right == 0:
        fail(place, "cannot divide by zero")
    return left / right


@operator("$mod")
def modulo(place: str, left: Any, right: Any) -> Any:
    """The remainder, with the sign of the dividend."""
    check_numbers(place, left, right)
    if right == 0:
        fail(place, "cannot divide by zero")
    if isinstance(left, int) and isinstance(right, int):
        return abs(left) % abs(right) * (-1 if left < 0 else 1)
    return math.nan if math.isinf(left) else math.fmod(left, right)


@operator("$abs")
def absolute(place: str, value: Any) -> Any:
    """The absolute value."""
    check_numbers(place, value)
    return fitted(abs(value))


def _whole(place: str, value: Any, rounding: Callable[[Any], int]) -> Any:
    check_numbers(place, value)
    if isinstance(value, int) or not math.isfinite(value):
        return value
    return float(rounding(value))


@operator("$ceil")
def ceiling(place: str, value: Any) -> Any:
    """The smallest integer greater than or equal to the number."""
    return _whole(place, value, math.ceil)


@operator("$floor")
def floor(place: str, value: Any) -> Any:
    """The largest integer less than or equal to the number."""
    return _whole(place, value, math.floor)


def _digits(place: str, value: Any, digits: Any) -> int:
    check_numbers(place, value)
    digits = as_integer(digits)
    if not is_integer(digits) or digits not in ROUND_PLACES:
        fail(place, f"wants -20 to 100 digits, not {digits!r}")
    return int(digits)


@operator("$round")
def round_number(place: str, value: Any, digits: Any = 0) -> Any:
    """Rounds to `digits` decimal places, half to even. Negative digits round left of the point."""
    digits = _digits(place, value, digits)
    if isinstance(value, float) and not math.isfinite(value):
        return value
    return fitted(round(value, digits))


@operator("$trunc")
def truncate(place: str, value: Any, digits: Any = 0) -> Any:
    """Truncates to `digits` decimal places, towards zero."""
    digits = _digits(place, value, digits)
    if not math.isfinite(value):
        return value
    exact = Decimal(value if isinstance(value, int) else repr(value))
    cut = exact.quantize(Decimal(1).scaleb(-digits), ROUND_DOWN, _ALL_DIGITS)
    return type(value)(cut)


@operator("$pow")
def power(place: str, value: Any, exponent: Any) -> Any:
    """The number raised to the exponent. An int if both are ints and the result fits 64 bits."""
    check_numbers(place, value, exponent)
    if value == 0 and exponent < 0:
        fail(place, "0 has no power with an exponent below 0")
    if isinstance(value, int) and isinstance(exponent, int) and exponent >= 0:
        if abs(value) < 2 or exponent < 64:
            exact = value**exponent
            if INT_MIN <= exact <= INT_MAX:
                return exact
    try:
        return math.pow(value, exponent)
    except OverflowError:
        return -math.inf if value < 0 and exponent % 2 == 1 else math.inf
    except ValueError:  # a fractional power of a negative number
        return math.nan


@operator("$exp")
def exponential(place: str, exponent: Any) -> float:
    """e raised to the exponent."""
    check_numbers(place, exponent)
    try:
        return math.exp(exponent)
    except OverflowError:
        return math.inf


def _positive(place: str, value: Any) -> None:
    check_numbers(place, value)
    if value <= 0:
        fail(place, f"wants a number above 0, not {value}")


@operator("$sqrt")
def square_root(place: str, value: Any) -> float:
    """The square root."""
    check_numbers(place, value)
    if value < 0:
        fail(place, f"wants a number from 0, not {value}")
    return math.sqrt(value)


@operator("$ln")
def natural_logarithm(place: str, value: Any) -> float:
    """The natural logarithm."""
    _positive(place, value)
    return math.log(value)


@operator("$log10")
def common_logarithm(place: str, value: Any) -> float:
    """The base-10 logarithm."""
    _positive(place, value)
    return math.log10(value)


@operator("$log")
def logarithm(place: str, value: Any, base: Any) -> float:
    """The logarithm to the given base."""
    _positive(place, value)
    _positive(place, base)
    if base == 1:
        fail(place, "wants a base other than 1")
    return math.log(value) / math.log(base)


@operator("$sigmoid")
def sigmoid(place: str, value: Any) -> float:
    """The logistic function, 1 / (1 + exp(-value))."""
    check_numbers(place, value)
    return 1.0 / (1.0 + float(exponential(place, -value)))


@operator("$rand", nulls=False)
def rand(_place: str, _nothing: Any) -> float:
    """A random float in [0, 1). The argument is {}."""
    return random_fraction()


@operator("$sampleRate")
def sample(place: str, share: Any) -> bool:
    """True with the given probability, from 0 to 1."""
    check_numbers(place, share)
    return random_fraction() < float(share)


def _bits(place: str, values: tuple[Any, ...]) -> None:
    for value in values:
        if not is_integer(value):
            fail(place, f"wants ints, not {kind_of(value)}")


@operator("$bitAnd")
def bit_and(place: str, *values: Any) -> int:
    """The bitwise AND of integers."""
    _bits(place, values)
    return reduce(and_, values, -1)


@operator("$bitOr")
def bit_or(place: str, *values: Any) -> int:
    """The bitwise OR of integers."""
    _bits(place, values)
    return reduce(or_, values, 0)


@operator("$bitXor")
def bit_xor(place: str, *values: Any) -> int:
    """The bitwise XOR of integers."""
    _bits(place, values)
    return reduce(xor, values, 0)


@operator("$bitNot")
def bit_not(place: str, value: Any) -> int:
    """The bitwise NOT of an integer."""
    _bits(place, (value,))
    return ~int(value)
