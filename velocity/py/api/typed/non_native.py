"""Queries on Decimals that are stored as strings, as in collections without native types.

A string keeps its precision, so 1.0 and 1.00 are two spellings of one number. This module is
frozen: it preserves the behaviour of those collections, and native values bypass it.
"""

import re
from collections.abc import Mapping, Set
from contextlib import suppress
from datetime import timedelta
from decimal import Decimal
from typing import Any

from velocity._core.errors import QueryError
from velocity._core.foreign import fields_of
from velocity.py.schema.places import LISTS, Place

USE_NATIVE_TYPES = (
    "To store such values natively, create the collection with native_types=True, or convert it "
    "with migrate_types()"
)
_EXPONENT_MAX = 10_000  # beyond it, only the scientific notation is matched


def remedy(place: Place, kinds: Set[type], otherwise: str) -> str:
    """Return the advice for a query that fails because these classes are stored as strings."""
    would_help = not place.form.native_types and kinds <= {Decimal, timedelta}
    return USE_NATIVE_TYPES if would_help else otherwise


def spellings(path: str, place: Place, value: Any) -> list[Any] | None:
    """Return the stored values that equal a Decimal, or None if the value is not one."""
    if _is_native(place):
        return None
    number = value
    if not isinstance(value, Decimal):
        if type(value) not in (int, float, str):
            if isinstance(value, (Mapping, *LISTS)) or fields_of(value) is not None:
                reject_decimals("comparing a list or an object", path, place, value)
            return None
        if Decimal not in place.classes or (type(value) is str and len(place.classes) > 1):
            return None
        with suppress(ArithmeticError):
            number = Decimal(str(value))
    if not isinstance(number, Decimal) or not number.is_finite():
        return None
    if place.encode(number) != str(number):  # the field has its own serializer
        return None if number is value else [place.encode(number), value]
    return [_pattern(number), *_numbers(number)]


def reject_decimals(operation: str, path: str, place: Place, value: Any) -> None:
    """Raise QueryError for a comparison that would tell 1.0 from 1.00."""
    if _is_native(place):
        return
    is_empty = value is None or (isinstance(value, (Mapping, *LISTS)) and not value)
    if (Decimal in place.as_text and not is_empty) or (_has_decimal(value) and _as_text(place)):
        raise QueryError(
            f"{operation} is not supported on {path!r}, because Decimal values are stored as "
            "strings, in which 1.0 differs from 1.00. "
            + remedy(place, {Decimal}, "Use a filter on each Decimal field")
        )


def _has_decimal(value: Any) -> bool:
    if isinstance(value, LISTS):
        return any(map(_has_decimal, value))
    fields = value if isinstance(value, Mapping) else fields_of(value)
    return isinstance(value, Decimal) if fields is None else _has_decimal(list(fields.values()))


def _as_text(place: Place) -> bool:
    """False if the field has a serializer that stores a Decimal as a number."""
    return Decimal not in place.classes or isinstance(place.encode(Decimal(1)), str)


def _is_native(place: Place) -> bool:
    """A serializer can store a Decimal in another form in any collection."""
    is_serialized = Decimal in place.classes and Decimal not in place.native
    return place.form.native_types and not is_serialized and Decimal not in place.as_text


def _pattern(number: Decimal) -> re.Pattern[str]:
    """Return a pattern for the strings of all equal Decimals."""
    if not number:
        return re.compile(r"^-?0(\.0*)?(E[+-][0-9]+)?$")
    mantissa, *fixed = (
        re.escape(text) + ("0*" if "." in text else r"(\.0*)?") for text in _shortest(number)
    )
    scientific = mantissa + re.escape(f"E{number.adjusted():+}")
    return re.compile(f"^({'|'.join([scientific, *fixed])})$")


def _numbers(number: Decimal) -> list[int | float]:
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
    return {"$or": [{path: each} for each in (*conditions, *_numbers(number))]}


def _shortest(number: Decimal) -> list[str]:
    """Return the mantissa and the fixed-point notation, without trailing zeros after the point."""
    texts = [f"{number:E}".partition("E")[0]]
    if abs(number.adjusted()) <= _EXPONENT_MAX:
        texts.append(f"{number:f}")
    return [text.rstrip("0").removesuffix(".") if "." in text else text for text in texts]
