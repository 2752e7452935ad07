"""Trigonometry. Angles are in radians."""

import math
from collections.abc import Callable
from typing import Any

from velocity.py.language.expressions.arithmetic import check_numbers
from velocity.py.language.expressions.registry import operator
from velocity.py.language.expressions.values import fail


def _declare(
    name: str,
    description: str,
    function: Callable[[float], float],
    low: float = -math.inf,
    high: float = math.inf,
    finite: bool = False,
) -> None:
    """Register a function on [low, high] that also accepts NaN. `finite` rejects infinities."""

    def apply(location: str, value: Any) -> float:
        if check_numbers(location, value):
            value = float(value)
        if finite and math.isinf(value):
            fail(location, f"expected a finite number, got {value}")
        if value < low or value > high:
            fail(location, f"expected a number from {low} to {high}, got {value}")
        try:
            return function(value)
        except OverflowError:  # only $sinh and $cosh overflow
            return function(math.copysign(math.inf, value))

    apply.__doc__ = description
    operator(name)(apply)


def _inverse_tangent_h(value: float) -> float:
    return math.copysign(math.inf, value) if abs(value) == 1 else math.atanh(value)


_declare("$sin", "Trigonometric functions.", math.sin, finite=True)
_declare("$cos", "Trigonometric functions.", math.cos, finite=True)
_declare("$tan", "Trigonometric functions.", math.tan, finite=True)
_declare("$asin", "Inverse trigonometric functions.", math.asin, -1, 1)
_declare("$acos", "Inverse trigonometric functions.", math.acos, -1, 1)
_declare("$acosh", "Inverse hyperbolic functions.", math.acosh, 1, math.inf)
_declare("$atanh", "Inverse hyperbolic functions.", _inverse_tangent_h, -1, 1)
_declare("$atan", "Inverse trigonometric functions.", math.atan)
_declare("$sinh", "Hyperbolic functions.", math.sinh)
_declare("$cosh", "Hyperbolic functions.", math.cosh)
_declare("$tanh", "Hyperbolic functions.", math.tanh)
_declare("$asinh", "Inverse hyperbolic functions.", math.asinh)
_declare("$degreesToRadians", "Converts an angle.", math.radians)
_declare("$radiansToDegrees", "Converts an angle.", math.degrees)


@operator("$atan2")
def angle(location: str, y: Any, x: Any) -> float:
    """Angle of the point (x, y)."""
    check_numbers(location, y, x)
    return math.atan2(y, x)
