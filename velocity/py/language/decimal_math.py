"""Arithmetic in which any operand may be a decimal, which makes the result one."""

import operator
from collections.abc import Callable
from datetime import date
from decimal import Decimal, DecimalException
from typing import Any

from velocity.py.language.expressions.values import fail
from velocity.py.values.decimals import CONTEXT, EXACT, to_decimal
from velocity.py.values.native import as_datetime


def is_numeric(value: Any) -> bool:
    """Whether a value is an int, a float or a finite decimal, never a bool."""
    if isinstance(value, (int, float)):
        return not isinstance(value, bool)
    return isinstance(value, Decimal) and value.is_finite()


def inexact(value: Any) -> Any:
    """Convert a decimal to a float, and return any other value unchanged."""
    return float(value) if isinstance(value, Decimal) else value


def comparable(value: Any) -> Any:
    """Return an equal value that Python can order among the others of its class. It cannot order a
    date and a datetime, nor in every context a decimal and a float.
    """
    if isinstance(value, Decimal):
        from fractions import Fraction  # deferred: rarely used

        return Fraction(value)
    return as_datetime(value) if isinstance(value, date) else value


def calculate(location: str, function: Callable[..., Decimal], *numbers: Any) -> Decimal:
    """Apply a function to numbers as decimals, and round the result so that it can be stored."""
    try:
        return CONTEXT.plus(function(*map(to_decimal, numbers)))
    except ValueError as error:
        fail(location, str(error))
    except DecimalException:
        fail(location, "the result is out of range for a decimal")


def exact_sum(left: Any, right: Any) -> Decimal:
    """Add for $inc, which never rounds."""
    total = calculate("", EXACT.add, left, right)
    if total != EXACT.add(to_decimal(left), to_decimal(right)):
        fail("", f"the exact sum of {left} and {right} does not fit a decimal of 34 digits")
    return total


def interpolated(start: Decimal, end: Decimal, share: Decimal) -> Decimal:
    """For `calculate`: the value after a share of the way from `start` to `end`."""
    return EXACT.fma(EXACT.subtract(end, start), share, start)


def _binary(
    of_others: Callable[[Any, Any], Any], of_decimals: Callable[[Decimal, Decimal], Decimal]
) -> Callable[[str, Any, Any], Any]:
    def apply(location: str, left: Any, right: Any) -> Any:
        if isinstance(left, Decimal) or isinstance(right, Decimal):
            return calculate(location, of_decimals, left, right)
        return of_others(left, right)

    return apply


plus = _binary(operator.add, CONTEXT.add)
minus = _binary(operator.sub, CONTEXT.subtract)
times = _binary(operator.mul, CONTEXT.multiply)
over = _binary(operator.truediv, CONTEXT.divide)
