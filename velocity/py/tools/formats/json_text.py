"""Lossless conversion between field values and JSON.

JSON has no bytes, dates, datetimes, decimals, NaN or infinities. They are wrapped in objects with
one field: {"$bytes": base64}, {"$time": ISO 8601}, {"$numberDecimal": "19.90"}, {"$float": "NaN"}.
An object that would be mistaken for a wrapper is itself wrapped as {"$object": ...}.
"""

import base64
import binascii
import json
import math
import re
from collections.abc import Callable, Container, Mapping
from datetime import UTC, date, datetime, timedelta, timezone
from decimal import Context, Decimal, InvalidOperation
from typing import Any

from velocity.py.tools.formats.errors import InputError

_TIME = re.compile(
    r"(\d{4})-?(\d\d)-?(\d\d)[Tt ](\d\d):?(\d\d)(?::?(\d\d)(?:[.,](\d+))?)?"
    r"(?:[Zz]|([+-])(\d\d):?(\d\d)?:?(\d\d)?(?:\.(\d+))?)",
    re.ASCII,
)
_DATE = re.compile(r"\d{4}-\d\d-\d\d", re.ASCII)
_STRICT = Context(capitals=1, traps=[InvalidOperation])  # whatever the thread's context is
_NOT_ZERO = re.compile("[^eE]*[1-9]")  # a digit before the exponent


def to_plain(value: Any, binary: bool = False, taken: Container[str] | None = None) -> Any:
    """Convert a value to JSON's types.

    With `binary` (msgpack), bytes and all floats are kept. `taken` lists the names that the reader
    treats as wrappers, if there are more than WRAPPERS.
    """
    if isinstance(value, date):
        return {"$time": value.isoformat()}
    if isinstance(value, Decimal):
        return {"$numberDecimal": _STRICT.to_sci_string(value)}
    if isinstance(value, bytes) and not binary:
        return {"$bytes": base64.b64encode(value).decode()}
    if isinstance(value, float) and not binary and not math.isfinite(value):
        return {"$float": str(value)}
    if isinstance(value, (list, tuple)):
        return [to_plain(item, binary, taken) for item in value]
    if isinstance(value, Mapping):
        plain = {name: to_plain(item, binary, taken) for name, item in value.items()}
        return {"$object": plain} if _wrapper(plain, taken or WRAPPERS) else plain
    return value


def parse_time(text: str) -> datetime:
    """Parse ISO 8601 with a UTC offset, identically on all Python versions.

    Truncates to microseconds. Raises ValueError, also if the offset is missing.
    """
    parts = _TIME.fullmatch(text)
    if parts is None:
        raise ValueError("expected an ISO 8601 datetime with a UTC offset")
    *day, second, fraction, sign, hours, minutes, seconds, offset_fraction = parts.groups()
    zone = UTC
    if sign:
        offset = timedelta(
            hours=int(hours),
            minutes=int(minutes or 0),
            seconds=int(seconds or 0),
            microseconds=_microseconds(offset_fraction),
        )
        zone = timezone(-offset if sign == "-" else offset) if offset else UTC
    return datetime(*map(int, day), int(second or 0), _microseconds(fraction), zone)  # type: ignore


def parse_any_time(text: str) -> date:
    """Like parse_time, but also parse a date or a naive datetime."""
    if _DATE.fullmatch(text):
        return date.fromisoformat(text)
    if _TIME.fullmatch(text):
        return parse_time(text)
    return parse_time(text + "Z").replace(tzinfo=None)


def _microseconds(fraction: str | None) -> int:
    return int(fraction[:6].ljust(6, "0")) if fraction else 0


def _bytes(inner: Any) -> bytes:
    return base64.b64decode(inner, validate=True)


def float_of(inner: Any) -> float:
    """Convert to float, including NaN and infinities. Raises InputError if out of range."""
    has_digits = isinstance(inner, str) and any(map(str.isdigit, inner))
    return _finite(inner) if has_digits else float(inner)


def decimal_of(inner: Any) -> Decimal:
    """Convert a string or a number exactly. Raises ArithmeticError."""
    return Decimal(str(inner), _STRICT)


Wrappers = Mapping[str, Callable[[Any], Any]]


def _with_escape(scalars: Wrappers) -> Wrappers:
    def unescaped(inner: Any) -> dict[str, Any]:
        return {name: from_plain(item, wrappers) for name, item in inner.items()}

    wrappers = {**scalars, "$object": unescaped}
    return wrappers


WRAPPERS = _with_escape(
    {"$bytes": _bytes, "$time": parse_any_time, "$float": float_of, "$numberDecimal": decimal_of}
)


def without_decimals(notice: Callable[[], None] = lambda: None) -> Wrappers:
    """Return the wrappers of the files in which earlier releases exported legacy collections.

    $numberDecimal is an ordinary name there, and is not escaped. Each such object calls `notice`.
    """

    def kept(inner: Any) -> dict[str, Any]:
        notice()
        return {"$numberDecimal": from_plain(inner, wrappers)}

    wrappers = _with_escape({**WRAPPERS, "$numberDecimal": kept})
    return wrappers


def from_plain(value: Any, wrappers: Wrappers = WRAPPERS) -> Any:
    """Reverse to_plain(). Raises InputError for a malformed wrapper."""
    if isinstance(value, list):
        return [from_plain(item, wrappers) for item in value]
    if not isinstance(value, dict):
        return value
    wrapper = _wrapper(value, wrappers)
    if not wrapper:
        return {name: from_plain(item, wrappers) for name, item in value.items()}
    inner = value[wrapper]
    try:
        return wrappers[wrapper](inner)
    except TypeError, ValueError, AttributeError, LookupError, ArithmeticError, binascii.Error:
        raise InputError(f"invalid {wrapper} value {inner!r:.80}") from None


def _wrapper(value: Mapping[str, Any], wrappers: Container[str]) -> str | None:
    if len(value) != 1 and value.keys() != {"$binary", "$type"}:  # legacy Extended JSON
        return None
    name = min(value)
    return name if name in wrappers else None


def _unique_fields(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    """Build a dict. Raises InputError for a duplicate field, because one value would be lost."""
    fields = dict(pairs)
    if len(fields) != len(pairs):
        names = [name for name, _ in pairs]
        duplicate = next(name for name in names if names.count(name) > 1)
        raise InputError(f"duplicate field {duplicate!r}")
    return fields


def is_out_of_float_range(text: str, number: float) -> bool:
    """Return whether a literal overflowed to infinity (1e999) or underflowed to zero (1e-999)."""
    return (not number or math.isinf(number)) and _NOT_ZERO.match(text) is not None


def _finite(text: str) -> float:
    number = float(text)
    if is_out_of_float_range(text, number):
        raise InputError(f"{text} is too {'large' if number else 'small'} for a float")
    return number


DECODER = json.JSONDecoder(object_pairs_hook=_unique_fields, parse_float=_finite)


def dump_json(value: Any, indent: int | None = None, taken: Container[str] | None = None) -> str:
    plain = to_plain(value, taken=taken)
    return json.dumps(plain, ensure_ascii=False, allow_nan=False, indent=indent)


def load_json(text: str, wrappers: Wrappers = WRAPPERS) -> Any:
    """Parse JSON and unwrap its values. Raises InputError."""
    try:
        return from_plain(DECODER.decode(text), wrappers)
    except ValueError as error:
        raise InputError(f"invalid JSON: {error}. Example: '{{\"n\": 1}}'") from None
    except RecursionError:
        raise InputError("invalid JSON: nested too deeply") from None


def json_type(value: object) -> str:
    """Return the JSON name of a parsed value's type, for an error message."""
    names = {dict: "object", list: "array", str: "string", bool: "boolean", type(None): "null"}
    return {**names, int: "number", float: "number"}.get(type(value), type(value).__name__)


def load_fields(
    text: str, subject: str = "the value", wrappers: Wrappers = WRAPPERS
) -> dict[str, Any]:
    """Parse a JSON object. Raises InputError, which refers to the text as `subject`."""
    fields = load_json(text, wrappers)
    if not isinstance(fields, dict):
        raise InputError(f"{subject} must be a JSON object, got {json_type(fields)}")
    return fields
