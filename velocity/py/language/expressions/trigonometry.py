"""Trigonometry. Angles are in radians."""

from __future__ import annotations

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
        check_numbers(location, value)
        if finite and math.isinf(value):
            fail(location, f"wants a finite number, not {value}")
        if value < low or value > high:
            fail(location, f"wants a number from {low} to {high}, not {value}")
        try:
            return function(value)
        except OverflowError:  # only $sinh and $cosh overflow
            return function(math.copysign(math.inf, value))

    apply.__doc__ = description
    operator(name)(apply)


def _inverse_tangent_h(value: float) -> float:
    return math.copysign(math.inf, value) if abs(value) == 1 else math.atanh(value)


_declare("$sin", "The sine.", math.sin, finite=True)
_declare("$cos", "The cosine.", math.cos, finite=True)
_declare("$tan", "The tangent.", math.tan, finite=True)
_declare("$asin", "The inverse sine.", math.asin, -1, 1)
_declare("$acos", "The inverse cosine.", math.acos, -1, 1)
_declare("$acosh", "The inverse hyperbolic cosine.", math.acosh, 1, math.inf)
_declare("$atanh", "The inverse hyperbolic tangent.", _inverse_tangent_h, -1, 1)
_declare("$atan", "The inverse tangent.", math.atan)
_declare("$sinh", "The hyperbolic sine.", math.sinh)
_declare("$cosh", "The hyperbolic cosine.", math.cosh)
_declare("$tanh", "The hyperbolic tangent.", math.tanh)
_declare("$asinh", "The inverse hyperbolic sine.", math.asinh)
_declare("$degreesToRadians", "Converts degrees to radians.", math.radians)
_declare("$radiansToDegrees", "Converts radians to degrees.", math.degrees)


@operator("$atan2")
def angle(location: str, y: Any, x: Any) -> float:
    """The angle of the point (x, y)."""
    check_numbers(location, y, x)
    return math.atan2(y, x)
