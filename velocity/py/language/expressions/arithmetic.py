"""Arithmetic."""

from __future__ import annotations

import math
from collections.abc import Callable
from datetime import datetime, timedelta
from decimal import ROUND_DOWN, Context, Decimal
from functools import reduce
from operator import add as plus
from operator import and_, or_, xor
from typing import Any

from velocity.py.language.expressions.registry import operator
from velocity.py.language.expressions.values import fail, kind_of
from velocity.py.values.clock import random_fraction
from velocity.py.values.ordering import INT_MAX, INT_MIN, as_integer, is_integer, is_number

ROUND_PLACES = range(-20, 101)
_ALL_DIGITS = Context(prec=500)  # enough digits for any float at any of ROUND_PLACES


def check_numbers(location: str, *values: Any) -> None:
    for value in values:
        if not is_number(value):
            fail(location, f"expected a number, got {kind_of(value)}")


def widen_on_overflow(result: Any) -> Any:
    """Convert an integer that overflows 64 bits to a float."""
    if isinstance(result, int) and not INT_MIN <= result <= INT_MAX:
        return float(result)
    return result


def shifted(location: str, moment: datetime, milliseconds: float) -> datetime:
    try:
        return moment + timedelta(milliseconds=milliseconds)
    except (OverflowError, ValueError):
        fail(location, "the resulting datetime is outside the years 1 to 9999")


@operator("$add")
def add(location: str, *values: Any) -> Any:
    """Sum. Numbers are added to a datetime as milliseconds."""
    moments = [value for value in values if isinstance(value, datetime)]
    if len(moments) > 1:
        fail(location, f"at most one argument can be a datetime, got {len(moments)}")
    numbers = [value for value in values if not isinstance(value, datetime)]
    check_numbers(location, *numbers)
    # Not sum(), whose rounding of floats depends on the Python version.
    total = widen_on_overflow(reduce(plus, numbers, 0))
    return shifted(location, moments[0], total) if moments else total


@operator("$subtract")
def subtract(location: str, left: Any, right: Any) -> Any:
    """Difference. Datetimes use milliseconds."""
    if isinstance(left, datetime):
        if isinstance(right, datetime):
            return (left - right) // timedelta(milliseconds=1)
        check_numbers(location, right)
        return shifted(location, left, -right)
    check_numbers(location, left, right)
    return widen_on_overflow(left - right)


@operator("$multiply")
def multiply(location: str, *values: Any) -> Any:
    """Product."""
    check_numbers(location, *values)
    try:
        return widen_on_overflow(math.prod(values))
    except OverflowError:  # an integer too large for a float
        return math.prod(map(float, values))


@operator("$divide")
def divide(location: str, left: Any, right: Any) -> Any:
    """Quotient, as a float."""
    check_numbers(location, left, right)
    if right == 0:
        fail(location, "cannot divide by zero")
    return left / right


@operator("$mod")
def modulo(location: str, left: Any, right: Any) -> Any:
    """Remainder, with the sign of `left`."""
    check_numbers(location, left, right)
    if right == 0:
        fail(location, "cannot divide by zero")
    if isinstance(left, int) and isinstance(right, int):
        return abs(left) % abs(right) * (-1 if left < 0 else 1)
    return math.nan if math.isinf(left) else math.fmod(left, right)


@operator("$abs")
def absolute(location: str, value: Any) -> Any:
    """Absolute value."""
    check_numbers(location, value)
    return widen_on_overflow(abs(value))


def _round_with(location: str, value: Any, rounding: Callable[[Any], int]) -> Any:
    check_numbers(location, value)
    if isinstance(value, int) or not math.isfinite(value):
        return value
    return float(rounding(value))


@operator("$ceil")
def ceiling(location: str, value: Any) -> Any:
    """Rounds up or down."""
    return _round_with(location, value, math.ceil)


@operator("$floor")
def floor(location: str, value: Any) -> Any:
    """Rounds up or down."""
    return _round_with(location, value, math.floor)


def _digits(location: str, value: Any, digits: Any) -> int:
    check_numbers(location, value)
    digits = as_integer(digits)
    if not is_integer(digits) or digits not in ROUND_PLACES:
        fail(location, f"digits must be an integer from -20 to 100, got {digits!r:.80}")
    return int(digits)


@operator("$round")
def round_number(location: str, value: Any, digits: Any = 0) -> Any:
    """Rounds (half to even) or truncates to `digits` decimal places, from -20 to 100."""
    digits = _digits(location, value, digits)
    if isinstance(value, float) and not math.isfinite(value):
        return value
    return widen_on_overflow(round(value, digits))


@operator("$trunc")
def truncate(location: str, value: Any, digits: Any = 0) -> Any:
    """Rounds (half to even) or truncates to `digits` decimal places, from -20 to 100."""
    digits = _digits(location, value, digits)
    if not math.isfinite(value):
        return value
    exact = Decimal(value if isinstance(value, int) else repr(value))
    cut = exact.quantize(Decimal(1).scaleb(-digits), ROUND_DOWN, _ALL_DIGITS)
    return type(value)(cut)


@operator("$pow")
def power(location: str, value: Any, exponent: Any) -> Any:
    """Power. An integer for integers, if it fits 64 bits."""
    check_numbers(location, value, exponent)
    if value == 0 and exponent < 0:
        fail(location, "cannot raise 0 to a negative power")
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
def exponential(location: str, exponent: Any) -> float:
    """Power of e."""
    check_numbers(location, exponent)
    try:
        return math.exp(exponent)
    except OverflowError:
        return math.inf


def _positive(location: str, value: Any) -> None:
    check_numbers(location, value)
    if value <= 0:
        fail(location, f"expected a positive number, got {value}")


@operator("$sqrt")
def square_root(location: str, value: Any) -> float:
    """Square root."""
    check_numbers(location, value)
    if value < 0:
        fail(location, f"expected a non-negative number, got {value}")
    return math.sqrt(value)


@operator("$ln")
def natural_logarithm(location: str, value: Any) -> float:
    """Natural or base-10 logarithm."""
    _positive(location, value)
    return math.log(value)


@operator("$log10")
def common_logarithm(location: str, value: Any) -> float:
    """Natural or base-10 logarithm."""
    _positive(location, value)
    return math.log10(value)


@operator("$log")
def logarithm(location: str, value: Any, base: Any) -> float:
    """Logarithm."""
    _positive(location, value)
    _positive(location, base)
    if base == 1:
        fail(location, "base must not be 1")
    return math.log(value) / math.log(base)


@operator("$sigmoid")
def sigmoid(location: str, value: Any) -> float:
    """Logistic function."""
    check_numbers(location, value)
    return 1.0 / (1.0 + float(exponential(location, -value)))


@operator("$rand", nulls=False)
def rand(_location: str, _nothing: Any) -> float:
    """Random float in [0, 1)."""
    return random_fraction()


@operator("$sampleRate")
def sample(location: str, rate: Any) -> bool:
    """True with probability `rate`."""
    check_numbers(location, rate)
    return random_fraction() < float(rate)


def _bits(location: str, values: tuple[Any, ...]) -> None:
    for value in values:
        if not is_integer(value):
            fail(location, f"expected an integer, got {kind_of(value)}")


@operator("$bitAnd")
def bit_and(location: str, *values: Any) -> int:
    """Bitwise operations on integers."""
    _bits(location, values)
    return reduce(and_, values, -1)


@operator("$bitOr")
def bit_or(location: str, *values: Any) -> int:
    """Bitwise operations on integers."""
    _bits(location, values)
    return reduce(or_, values, 0)


@operator("$bitXor")
def bit_xor(location: str, *values: Any) -> int:
    """Bitwise operations on integers."""
    _bits(location, values)
    return reduce(xor, values, 0)


@operator("$bitNot")
def bit_not(location: str, value: Any) -> int:
    """Bitwise complement."""
    _bits(location, (value,))
    return ~int(value)
