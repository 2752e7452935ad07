"""Values as JSON and back, without loss.

JSON has no bytes, times, NaN or infinities: they become objects of one field, {"$bytes": base64},
{"$time": RFC 3339}, {"$float": "NaN"}. An object that would be mistaken for one of these is wrapped
as {"$object": ...}.
"""

from __future__ import annotations

import argparse
import base64
import binascii
import json
import math
import re
from collections.abc import Callable, Container, Mapping
from datetime import datetime, timedelta, timezone
from typing import Any

from velocity.py.cli.common.errors import InputError

_TIME = re.compile(
    r"(\d{4})-?(\d\d)-?(\d\d)[Tt ](\d\d):?(\d\d)(?::?(\d\d)(?:[.,](\d+))?)?"
    r"(?:[Zz]|([+-])(\d\d):?(\d\d)?:?(\d\d)?(?:\.(\d+))?)",
    re.ASCII,
)
_NOT_ZERO = re.compile("[^eE]*[1-9]")  # a digit before the exponent


def to_plain(value: Any, binary: bool = False, taken: Container[str] | None = None) -> Any:
    """The value in JSON's types; `binary` (msgpack) keeps bytes and all floats. taken: names that
    the reader takes for wrappers, if more than ours."""
    if isinstance(value, datetime):
        return {"$time": value.isoformat()}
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
    """ISO 8601 with an offset from UTC, on every Python alike; what is finer than a microsecond is
    cut. Raises ValueError, also when the offset is missing."""
    parts = _TIME.fullmatch(text)
    if parts is None:
        raise ValueError("no time with an offset from UTC")
    *day, second, fraction, sign, hours, minutes, seconds, finer = parts.groups()
    zone = timezone.utc
    if sign:
        east = timedelta(
            hours=int(hours),
            minutes=int(minutes or 0),
            seconds=int(seconds or 0),
            microseconds=_microseconds(finer),
        )
        zone = timezone(-east if sign == "-" else east) if east else timezone.utc
    return datetime(*map(int, day), int(second or 0), _microseconds(fraction), zone)  # type: ignore


def _microseconds(fraction: str | None) -> int:
    return int(fraction[:6].ljust(6, "0")) if fraction else 0


def _bytes(inner: Any) -> bytes:
    return base64.b64decode(inner, validate=True)


def float_of(inner: Any) -> float:
    """A float, also one that JSON does not have. Raises InputError for one beyond floats."""
    has_digits = isinstance(inner, str) and any(map(str.isdigit, inner))
    return _finite(inner) if has_digits else float(inner)


def _object(inner: Any) -> dict[str, Any]:
    return {name: from_plain(item) for name, item in inner.items()}


Wrappers = Mapping[str, Callable[[Any], Any]]
WRAPPERS: Wrappers = {"$bytes": _bytes, "$time": parse_time, "$float": float_of, "$object": _object}


def from_plain(value: Any, wrappers: Wrappers = WRAPPERS) -> Any:
    """The reverse of to_plain. Raises InputError for what to_plain never makes."""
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
    except (TypeError, ValueError, AttributeError, LookupError, ArithmeticError, binascii.Error):
        raise InputError(f"{wrapper}: {inner!r} cannot be read") from None


def _wrapper(value: Mapping[str, Any], wrappers: Container[str]) -> str | None:
    if len(value) != 1 and value.keys() != {"$binary", "$type"}:  # as older tools of MongoDB write
        return None
    name = min(value)
    return name if name in wrappers else None


def _unique(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    """An object. Raises InputError if it names a field twice, since one value would be lost."""
    fields = dict(pairs)
    if len(fields) != len(pairs):
        names = [name for name, _ in pairs]
        twice = next(name for name in names if names.count(name) > 1)
        raise InputError(f"the field {twice!r} is there twice")
    return fields


def is_beyond_floats(text: str, number: float) -> bool:
    """Whether digits have become an infinity or a zero, as those of 1e999 and 1e-999 do."""
    return (not number or math.isinf(number)) and _NOT_ZERO.match(text) is not None


def _finite(text: str) -> float:
    number = float(text)
    if is_beyond_floats(text, number):
        raise InputError(f"{text} is too {'large' if number else 'small'} for a float")
    return number


DECODER = json.JSONDecoder(object_pairs_hook=_unique, parse_float=_finite)


def print_result(options: argparse.Namespace, facts: Mapping[str, Any], *lines: object) -> None:
    """Print what a command found: the facts with --json, else the lines."""
    for line in [dump_json(facts)] if options.json else lines:
        print(line, flush=True)


def dump_json(value: Any, indent: int | None = None, taken: Container[str] | None = None) -> str:
    plain = to_plain(value, taken=taken)
    return json.dumps(plain, ensure_ascii=False, allow_nan=False, indent=indent)


def load_json(text: str) -> Any:
    """Raises InputError."""
    try:
        return from_plain(DECODER.decode(text))
    except ValueError as error:
        raise InputError(f"not JSON: {error}; wanted is such as '{{\"n\": 1}}'") from None
    except RecursionError:
        raise InputError("not JSON: nested too deeply") from None


def load_fields(text: str) -> dict[str, Any]:
    fields = load_json(text)
    if not isinstance(fields, dict):
        raise InputError(f"a document is a JSON object, not {type(fields).__name__}")
    return fields
