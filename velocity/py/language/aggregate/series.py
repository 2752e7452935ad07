"""Preferred number series, to which $bucketAuto rounds its bounds.

Each series lists one decade and repeats in the others. R40 omits 335, as in MongoDB.
"""

import math
from decimal import Decimal
from functools import lru_cache
from typing import Any

from velocity.py.language.decimal_math import calculate
from velocity.py.language.expressions.values import fail
from velocity.py.language.unknown_names import unknown_name
from velocity.py.values.decimals import EXACT

_TABULATED = {
    "1-2-5": "10 20 50",
    "R5": "10 16 25 40 63",
    "R10": "100 125 160 200 250 315 400 500 630 800",
    "R20": "100 112 125 140 160 180 200 224 250 280 315 355 400 450 500 560 630 710 800 900",
    "R40": "100 106 112 118 125 132 140 150 160 170 180 190 200 212 224 236 250 265 280 300 315 "
    "355 375 400 425 450 475 500 530 560 600 630 670 710 750 800 850 900 950",
    "R80": "103 109 115 122 128 136 145 155 165 175 185 195 206 218 230 243 258 272 290 307 325 "
    "345 365 387 412 437 462 487 515 545 575 615 650 690 730 775 825 875 925 975",
    "E6": "10 15 22 33 47 68",
    "E12": "10 12 15 18 22 27 33 39 47 56 68 82",
    "E24": "10 11 12 13 15 16 18 20 22 24 27 30 33 36 39 43 47 51 56 62 68 75 82 91",
}
_COMPUTED = {"E48": 48, "E96": 96, "E192": 192}  # geometric series: values per decade
_POWERS = "POWERSOF2"


@lru_cache(maxsize=len(_TABULATED) + len(_COMPUTED))
def _numbers(name: str) -> tuple[int, ...]:
    if name in _TABULATED:
        return tuple(map(int, _TABULATED[name].split()))
    count = _COMPUTED[name]
    made = [round(100 * 10 ** (at / count)) for at in range(count)]
    return tuple(920 if number == 919 else number for number in made)  # E192 has 920


def check_series(location: str, name: Any) -> None:
    known = (*_TABULATED, *_COMPUTED, _POWERS)
    if name not in known:
        fail(location, unknown_name("series", name, known))


def rounded(name: str, value: Any, up: bool) -> Any:
    """Round strictly up or down to the next value of a series. 0 stays 0."""
    if value == 0:
        return value
    if isinstance(value, Decimal):
        return calculate("granularity", lambda number: _rounded_decimal(name, number, up), value)
    if name == _POWERS:
        exponent = math.log2(value)
        return math.ldexp(1, math.floor(exponent) + 1 if up else math.ceil(exponent) - 1)
    numbers = _numbers(name)
    decade = math.floor(math.log10(value)) - len(str(numbers[0])) + 1
    near = [
        float(number * 10**shift) if shift >= 0 else float(number / 10**-shift)
        for shift in range(decade - 1, decade + 2)
        for number in numbers
    ]
    return _next(near, value, up)


def _rounded_decimal(name: str, value: Decimal, up: bool) -> Decimal:
    if name == _POWERS:
        exponent = round(math.log2(value))
        near = [Decimal.from_float(math.ldexp(1, exponent + step)) for step in (-1, 0, 1)]
    else:
        numbers = _numbers(name)
        decade = value.adjusted() - len(str(numbers[0])) + 1
        near = [EXACT.scaleb(number, decade + step) for step in (-1, 0, 1) for number in numbers]
    return _next(near, value, up)


def _next[N: (float, Decimal)](near: list[N], value: N, up: bool) -> N:
    if up:
        return min(number for number in near if number > value)
    return max(number for number in near if number < value)
