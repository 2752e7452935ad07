"""Extreme and invalid arguments, and values that only a `default` function can convert."""

import dataclasses
import math
import random
import re
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from fractions import Fraction
from functools import reduce
from typing import Any

from velocity._core.errors import SchemaError

# Python's own errors for an invalid argument, such as a number in the place of a list.
ARGUMENT_ERRORS = TypeError, ValueError, OverflowError
UNSUPPORTED: tuple[Any, ...] = Fraction(1, 3), {1, 2}, frozenset(), re.compile("a"), 1j

_CYCLE: dict[str, Any] = {}
_CYCLE["deep"] = _CYCLE
_EXTREMES: tuple[Any, ...] = (
    None, True, 0, -1, 2**31, 2**63 - 1, -(2**63), 2**63, 10**400, 5e-324, 3e9, 1e308, math.inf,
    math.nan, "", "\0", "\ud800", "é" * 127, "x" * 20_000, "a." * 2000 + "a", "tags.999999999",
    "$n", "_velocity/settings", b"x", [], [[]], {}, {1: 2}, {"$each": 5}, _CYCLE,
    reduce(lambda inner, _: [inner], range(97), list[Any]()), timedelta.max, datetime.min,
    datetime.max.replace(tzinfo=timezone(-timedelta(hours=23))), *UNSUPPORTED,
    date.max, Decimal("NaN"), Decimal("1E+127"), Decimal("1" * 35),
)  # fmt: skip


def distorted(value: Any, rng: random.Random) -> Any:
    """Return a copy in which one part, at any depth, is an extreme value."""

    def part(item: Any) -> Any:
        return distorted(item, rng) if item and rng.random() < 0.7 else rng.choice(_EXTREMES)

    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return dataclasses.replace(value, **distorted(vars(value), rng))
    if isinstance(value, dict):
        key = rng.choice(list(value))
        return {**value, key: part(value[key])}
    if type(value) in (list, tuple):
        at = rng.randrange(len(value))
        return type(value)([*value[:at], part(value[at]), *value[at + 1 :]])
    return rng.choice(_EXTREMES)


def _sets_only(value: Any) -> list[Any]:
    if not isinstance(value, (set, frozenset)):
        raise SchemaError(f"value must be a set, got {type(value).__name__}")
    return sorted(value)


DEFAULTS = repr, None, _sets_only  # of different nodes
