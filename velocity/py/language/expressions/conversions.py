"""Type conversions. Converting a datetime to a float or a 64-bit integer gives milliseconds
since 1970.
"""

from __future__ import annotations

import base64
import math
import re
from binascii import unhexlify
from collections.abc import Callable
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from typing import TYPE_CHECKING, Any
from uuid import UUID

from velocity._core.errors import QueryError
from velocity.py.language.decimal_math import calculate, is_numeric
from velocity.py.language.expressions.date_parse import parse_time
from velocity.py.language.expressions.registry import Expression, Scope, form, of_one
from velocity.py.language.expressions.values import Fields, fail, is_nullish, kind_of
from velocity.py.language.unknown_names import unknown_name
from velocity.py.values.decimals import CONTEXT, to_decimal
from velocity.py.values.native import as_datetime, is_naive
from velocity.py.values.ordering import INT_MAX, INT_MIN

if TYPE_CHECKING:
    from velocity.py.language.expressions.compiler import Compiler

EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_NAIVE_EPOCH = datetime(1970, 1, 1)
_INT32 = range(-(1 << 31), 1 << 31)
_INT64 = range(INT_MIN, INT_MAX + 1)
_INTEGER = re.compile(r"[+-]?\d+", re.A)
_REAL = re.compile(r"[+-]?(\d+\.?\d*|\.\d+)([eE][+-]?\d+)?|[+-]?(inf|infinity|nan)", re.I | re.A)
_OBJECT_ID = re.compile(r"[0-9a-fA-F]{24}")


def number_text(value: float | Decimal) -> str:
    """Format a number as MongoDB does: 2.0 becomes "2". A decimal keeps its scale."""
    if isinstance(value, int):
        return str(value)
    if isinstance(value, Decimal):
        return f"{value:f}"
    if not math.isfinite(value):
        return "NaN" if value != value else "Infinity" if value > 0 else "-Infinity"
    short = f"{value:.15g}"
    return short if float(short) == value else repr(value)


def time_text(value: date) -> str:
    if not isinstance(value, datetime):
        return value.isoformat()
    if is_naive(value):
        return value.isoformat(timespec="milliseconds")
    moment = value.astimezone(UTC)
    return f"{moment:%Y-%m-%dT%H:%M:%S}.{moment.microsecond // 1000:03}Z".rjust(24, "0")


def _fail_conversion(location: str, value: Any, what: str) -> Any:
    fail(location, f"cannot convert {kind_of(value)} to {what}")


def since_epoch(value: date) -> timedelta:
    return as_datetime(value) - (_NAIVE_EPOCH if is_naive(value) else EPOCH)


def _milliseconds(value: date) -> int:
    return since_epoch(value) // timedelta(milliseconds=1)


def _to_integer(location: str, value: Any, bounds: range, what: str) -> int:
    if isinstance(value, str):
        if not _INTEGER.fullmatch(value):
            fail(
                location,
                f"cannot convert {value!r:.80} to {what}: expected only digits and an "
                "optional sign",
            )
        number = int(value)
    elif isinstance(value, date) and bounds is _INT64:
        number = _milliseconds(value)
    elif isinstance(value, (int, float, Decimal)):
        if not math.isfinite(value):
            fail(location, f"cannot convert {value} to {what}")
        number = int(value)
    else:
        return int(_fail_conversion(location, value, what))
    if number not in bounds:
        fail(
            location, f"{number} is out of range for a {32 if bounds is _INT32 else 64}-bit integer"
        )
    return number


def _to_float(location: str, value: Any) -> float:
    if isinstance(value, str):
        if not _REAL.fullmatch(value):
            fail(location, f"cannot convert {value!r:.80} to a number")
        if math.isinf(float(value)) and "inf" not in value.lower():
            fail(location, f"{value!r:.80} is out of range for a float")
        return float(value)
    if isinstance(value, date):
        return float(_milliseconds(value))
    if isinstance(value, (int, float, Decimal)):
        return float(value)
    return float(_fail_conversion(location, value, "a number"))


def _to_decimal(location: str, value: Any) -> Decimal:
    if isinstance(value, str):
        if not _REAL.fullmatch(value):
            fail(location, f"cannot convert {value!r:.80} to a number")
        return calculate(location, lambda: to_decimal(CONTEXT.create_decimal(value)))
    number = _milliseconds(value) if isinstance(value, date) else value
    if not isinstance(number, (int, float, Decimal)):
        _fail_conversion(location, value, "a number")
    return calculate(location, Decimal, number)


def _to_text(location: str, value: Any) -> str:
    if isinstance(value, str):
        return value
    if isinstance(value, bool):
        return "true" if value else "false"
    if is_numeric(value):
        return number_text(value)
    if isinstance(value, date):
        return time_text(value)
    if isinstance(value, bytes):
        return _FORMATS["base64"][0](value)
    return str(_fail_conversion(location, value, "a string"))


def _to_bool(_location: str, value: Any) -> bool:
    return bool(value) if isinstance(value, (int, float, Decimal)) else True


def _to_time(location: str, value: Any) -> date:
    if isinstance(value, date):
        return value
    if isinstance(value, str):
        return parse_time(location, value)
    if not is_numeric(value):
        _fail_conversion(location, value, "a datetime")
    try:
        return EPOCH + timedelta(milliseconds=int(value))
    except OverflowError, ValueError:
        fail(
            location,
            f"cannot convert {value} milliseconds since 1970 to a datetime in the years 1 to 9999",
        )


def _to_id(location: str, value: Any) -> str:
    """Convert to an ObjectId, which is represented as a string."""
    if not isinstance(value, str) or not _OBJECT_ID.fullmatch(value):
        fail(location, f"expected a string of 24 hexadecimal digits, got {value!r:.80}")
    return value.lower()


def _to_bytes(location: str, value: Any) -> bytes:
    if isinstance(value, bytes):
        return value
    if not isinstance(value, str):
        _fail_conversion(location, value, "bytes")
    try:
        return base64.b64decode(value, validate=True)
    except ValueError:
        fail(location, f"cannot convert {value!r:.80} to bytes: invalid base64")


_TARGETS: dict[Any, Callable[[str, Any], Any]] = {
    "double": _to_float,
    "string": _to_text,
    "binData": _to_bytes,
    "objectId": _to_id,
    "bool": _to_bool,
    "date": _to_time,
    "int": lambda location, value: _to_integer(location, value, _INT32, "an integer"),
    "long": lambda location, value: _to_integer(location, value, _INT64, "an integer"),
    "decimal": _to_decimal,
}
_TARGETS |= {
    number: _TARGETS[name]
    for number, name in {
        1: "double", 2: "string", 5: "binData", 7: "objectId", 8: "bool", 9: "date", 16: "int",
        18: "long", 19: "decimal",
    }.items()
}  # fmt: skip


# MongoDB types that no value converts to. The failure triggers onError.
_NO_TARGETS = (
    "object", "array", "undefined", "null", "regex", "dbPointer", "javascript", "symbol",
    "javascriptWithScope", "timestamp", "minKey", "maxKey",
)  # fmt: skip


def _from_base64url(text: str) -> bytes:
    padded = text + "=" * (-len(text) % 4)
    return base64.b64decode(padded, b"-_", validate=True)


# String encodings of bytes: (encode, decode).
_FORMATS: dict[Any, tuple[Callable[[bytes], str], Callable[[str], bytes]]] = {
    "base64": (
        lambda data: base64.b64encode(data).decode(),
        lambda text: base64.b64decode(text, validate=True),
    ),
    "base64url": (
        lambda data: base64.urlsafe_b64encode(data).decode().rstrip("="),
        _from_base64url,
    ),
    "hex": (lambda data: data.hex().upper(), unhexlify),
    "utf8": (bytes.decode, str.encode),
    "uuid": (lambda data: str(UUID(bytes=data)), lambda text: UUID(text).bytes),
}
_FORMATS["auto"] = _FORMATS["base64"]


def _formatted(location: str, change: Callable[[str, Any], Any], value: Any, format: Any) -> Any:
    """Apply a conversion, using `format` between bytes and strings."""
    write, read = _FORMATS[format]
    try:
        if change is _to_text and isinstance(value, bytes):
            return write(value)
        if change is _to_bytes and isinstance(value, str):
            return read(value)
    except ValueError:
        fail(location, f"cannot convert {value!r:.80} using format {format!r}")
    return change(location, value)


def _target(location: str, to: Any) -> Callable[[str, Any], Any]:
    name = to.get("type") if isinstance(to, dict) else to
    if name in _NO_TARGETS:
        return lambda location, value: _fail_conversion(location, value, f"type {name!r}")
    if isinstance(name, bool) or not isinstance(name, (str, int, float)) or name not in _TARGETS:
        known = [name for name in _TARGETS if isinstance(name, str)]
        fail(location, unknown_name("target type", name, known))
    return _TARGETS[name]


@form("$convert", "{input, to, format?, onError?, onNull?}")
def convert(compiler: Compiler, argument: Any) -> Expression:
    """`to` is a MongoDB type number or name: `double string binData objectId bool date int long
    decimal`. `format` encodes bytes: `base64` (default), `base64url hex utf8 uuid`.
    """
    parts = compiler.named(argument, ("input", "to"), ("format", "onError", "onNull"))
    source, to, form_of = parts["input"], parts["to"], parts.get("format")
    on_error, on_null = parts.get("onError"), parts.get("onNull")
    location = compiler.location

    def call(document: Fields, scope: Scope) -> Any:
        value, target = source(document, scope), to(document, scope)
        if is_nullish(value):
            return on_null(document, scope) if on_null else None
        format = form_of(document, scope) if form_of else None
        format = "base64" if is_nullish(format) else format
        if is_nullish(target):
            return None
        change = _target(location, target)
        if not isinstance(format, str) or format not in _FORMATS:
            fail(location, unknown_name("format", format, _FORMATS))
        try:
            return _formatted(location, change, value, format)
        except QueryError:
            if on_error is None:
                raise
            return on_error(document, scope)

    return call


def _declare(name: str, target: str, description: str) -> None:
    def compile(compiler: Compiler, argument: Any) -> Expression:
        change = _target(compiler.location, target)
        return of_one(change, compiler.location, compiler.arguments(argument, 1, 1)[0], True)

    compile.__doc__ = description
    form(name, "value")(compile)


_declare("$toBool", "bool", "False for 0 and `False`, otherwise true.")
_declare("$toDate", "date", "From a string, or milliseconds since 1970.")
_declare("$toDecimal", "decimal", "To a decimal.")
_declare("$toDouble", "double", "To a float.")
_declare("$toInt", "int", "To a 32-bit or 64-bit integer, truncating.")
_declare("$toLong", "long", "To a 32-bit or 64-bit integer, truncating.")
_declare("$toObjectId", "objectId", "To a lowercase string of 24 hexadecimal digits.")
_declare("$toString", "string", "From a number, boolean, datetime or bytes (as base64).")
