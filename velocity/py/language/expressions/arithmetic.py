"""Arithmetic."""

import math
from collections.abc import Callable
from datetime import date, datetime, timedelta
from decimal import ROUND_DOWN, ROUND_HALF_EVEN, Decimal
from functools import reduce
from operator import add as plus
from operator import and_, or_, xor
from typing import Any

from velocity.py.language.decimal_math import calculate, inexact
from velocity.py.language.expressions.registry import operator
from velocity.py.language.expressions.values import fail, kind_of
from velocity.py.values.clock import random_fraction
from velocity.py.values.decimals import CONTEXT, EXACT
from velocity.py.values.native import as_datetime, is_naive
from velocity.py.values.ordering import (
    INT_MAX,
    INT_MIN,
    computed_integer,
    is_integer,
    is_number,
)

ROUND_PLACES = range(-20, 101)


def check_numbers(location: str, *values: Any) -> bool:
    """Raise unless all values are numbers. Return whether any is a decimal."""
    has_decimal = False
    for value in values:
        if not is_number(value):
            if not isinstance(value, Decimal):
                fail(location, f"expected a number, got {kind_of(value)}")
            has_decimal = True
    return has_decimal


def check_same_class(location: str, left: date, right: date) -> None:
    if is_naive(left) is not is_naive(right):
        fail(
            location,
            "cannot combine a timezone-aware datetime with a date or a naive datetime. In place of "
            "$$NOW, pass date.today() or datetime.now()",
        )


def widen_on_overflow(result: Any) -> Any:
    """Convert an integer that overflows 64 bits to a float."""
    if isinstance(result, int) and not INT_MIN <= result <= INT_MAX:
        return float(result)
    return result


def shifted(location: str, moment: date, milliseconds: float) -> datetime:
    try:
        return as_datetime(moment) + timedelta(milliseconds=milliseconds)
    except OverflowError, ValueError:
        fail(location, "the resulting datetime is outside the years 1 to 9999")


@operator("$add")
def add(location: str, *values: Any) -> Any:
    """Sum. Numbers are added to a datetime as milliseconds."""
    moments = [value for value in values if isinstance(value, date)]
    if len(moments) > 1:
        fail(location, f"at most one argument can be a datetime, got {len(moments)}")
    numbers = [value for value in values if not isinstance(value, date)]
    if check_numbers(location, *numbers):
        exact = calculate(location, lambda *terms: reduce(EXACT.add, terms), *numbers)
        return shifted(location, moments[0], float(exact)) if moments else exact
    # Not sum(), whose rounding of floats depends on the Python version.
    total = widen_on_overflow(reduce(plus, numbers, 0))
    return shifted(location, moments[0], total) if moments else total


@operator("$subtract")
def subtract(location: str, left: Any, right: Any) -> Any:
    """Difference. Datetimes use milliseconds."""
    if isinstance(left, date):
        if isinstance(right, date):
            check_same_class(location, left, right)
            return (as_datetime(left) - as_datetime(right)) // timedelta(milliseconds=1)
        check_numbers(location, right)
        return shifted(location, left, -inexact(right))
    if check_numbers(location, left, right):
        return calculate(location, EXACT.subtract, left, right)
    return widen_on_overflow(left - right)


@operator("$multiply")
def multiply(location: str, *values: Any) -> Any:
    """Product."""
    if check_numbers(location, *values):
        return calculate(location, lambda *factors: reduce(CONTEXT.multiply, factors), *values)
    try:
        return widen_on_overflow(math.prod(values))
    except OverflowError:  # an integer too large for a float
        return math.prod(map(float, values))


@operator("$divide")
def divide(location: str, left: Any, right: Any) -> Any:
    """Quotient, as a float or a decimal."""
    has_decimal = check_numbers(location, left, right)
    if right == 0:
        fail(location, "cannot divide by zero")
    return calculate(location, CONTEXT.divide, left, right) if has_decimal else left / right


@operator("$mod")
def modulo(location: str, left: Any, right: Any) -> Any:
    """Remainder, with the sign of `left`."""
    has_decimal = check_numbers(location, left, right)
    if right == 0:
        fail(location, "cannot divide by zero")
    if has_decimal:
        return calculate(location, EXACT.remainder, left, right)
    if isinstance(left, int) and isinstance(right, int):
        return abs(left) % abs(right) * (-1 if left < 0 else 1)
    return math.nan if math.isinf(left) else math.fmod(left, right)


@operator("$abs")
def absolute(location: str, value: Any) -> Any:
    """Absolute value."""
    return value.copy_abs() if check_numbers(location, value) else widen_on_overflow(abs(value))


def _quantized(value: Decimal, digits: int, mode: str) -> Decimal:
    return value.quantize(Decimal((0, (1,), -digits)), mode, EXACT)


def _round_decimal(location: str, value: Decimal, digits: int, mode: str) -> Decimal:
    return calculate(location, lambda number: _quantized(number, digits, mode), value)


def _round_with(location: str, value: Any, rounding: Callable[[Any], int]) -> Any:
    if check_numbers(location, value):
        return calculate(location, Decimal, rounding(value))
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
    digits = computed_integer(digits)
    if not is_integer(digits) or digits not in ROUND_PLACES:
        fail(location, f"digits must be an integer from -20 to 100, got {digits!r:.80}")
    return int(digits)


@operator("$round")
def round_number(location: str, value: Any, digits: Any = 0) -> Any:
    """Rounds (half to even) or truncates to `digits` decimal places, from -20 to 100."""
    digits = _digits(location, value, digits)
    if isinstance(value, Decimal):
        return _round_decimal(location, value, digits, ROUND_HALF_EVEN)
    if isinstance(value, float) and not math.isfinite(value):
        return value
    return widen_on_overflow(round(value, digits))


@operator("$trunc")
def truncate(location: str, value: Any, digits: Any = 0) -> Any:
    """Rounds (half to even) or truncates to `digits` decimal places, from -20 to 100."""
    digits = _digits(location, value, digits)
    if isinstance(value, Decimal):
        return _round_decimal(location, value, digits, ROUND_DOWN)
    if not math.isfinite(value):
        return value
    exact = Decimal(value if isinstance(value, int) else repr(value))
    return type(value)(_quantized(exact, digits, ROUND_DOWN))


def _decimal_power(value: Decimal, exponent: Decimal) -> Decimal:
    if value < 0 and exponent != int(exponent):
        raise ValueError("cannot raise a negative decimal to a fractional power")
    return CONTEXT.power(value, exponent) if exponent else Decimal(1)


@operator("$pow")
def power(location: str, value: Any, exponent: Any) -> Any:
    """Power. An integer for integers, if it fits 64 bits."""
    has_decimal = check_numbers(location, value, exponent)
    if value == 0 and exponent < 0:
        fail(location, "cannot raise 0 to a negative power")
    if has_decimal:
        return calculate(location, _decimal_power, value, exponent)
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
def exponential(location: str, exponent: Any) -> Any:
    """Power of e."""
    if check_numbers(location, exponent):
        return calculate(location, CONTEXT.exp, exponent)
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
    if float(base) == 1:
        fail(location, "base must not be 1")
    return math.log(value) / math.log(base)


@operator("$sigmoid")
def sigmoid(location: str, value: Any) -> float:
    """Logistic function."""
    check_numbers(location, value)
    return 1.0 / (1.0 + float(exponential(location, -float(value))))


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
