"""The stored values that equal a finite Decimal. Its string keeps its precision: 1.0 or 1.00."""

from __future__ import annotations

import re
from decimal import Decimal
from typing import Any

_EXPONENT_MAX = 10_000  # beyond it, only the scientific notation is matched


def pattern(number: Decimal) -> re.Pattern[str]:
    """Return a pattern for the strings of all equal Decimals."""
    if not number:
        return re.compile(r"^-?0(\.0*)?(E[+-][0-9]+)?$")
    mantissa, *fixed = (
        re.escape(text) + ("0*" if "." in text else r"(\.0*)?") for text in _shortest(number)
    )
    scientific = mantissa + re.escape(f"E{number.adjusted():+}")
    return re.compile(f"^({'|'.join([scientific, *fixed])})$")


def numbers(number: Decimal) -> list[int | float]:
    """Return the number that is read as this Decimal, if any. An import stores such numbers."""
    if number.adjusted() < 18 and number == number.to_integral_value():
        return [int(number)]
    return [float(number)] if number == Decimal(repr(float(number))) else []


def bounds(path: str, number: Decimal) -> dict[str, Any]:
    """Return a filter that all equal values match. Unlike a pattern, it can use an index."""
    texts = _shortest(number) if number else ["-0", "0"]
    ranges = [(text, text + ("1" if "." in text else ".1")) for text in texts]
    ranges += [(text + "E", text + "F") for text in (texts[:1] if number else texts)]
    conditions = [{"$gte": low, "$lt": high} for low, high in ranges]
    return {"$or": [{path: each} for each in (*conditions, *numbers(number))]}


def _shortest(number: Decimal) -> list[str]:
    """Return the mantissa and the fixed-point notation, without trailing zeros after the point."""
    texts = [f"{number:E}".partition("E")[0]]
    if abs(number.adjusted()) <= _EXPONENT_MAX:
        texts.append(f"{number:f}")
    return [text.rstrip("0").removesuffix(".") if "." in text else text for text in texts]
