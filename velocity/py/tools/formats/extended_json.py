"""MongoDB Extended JSON, versions 1 and 2: the notation of its tools for types that JSON lacks.

https://github.com/mongodb/specifications/blob/master/source/extended-json/extended-json.md

bson.json_util is not used, because importing JSON must not require pymongo.
"""

import base64
import re
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Any
from uuid import UUID

from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.json_text import WRAPPERS, Wrappers, float_of, parse_time
from velocity.py.tools.formats.limits import YEARS
from velocity.py.tools.formats.notes import Notes

NANOSECONDS = re.compile(r"[.,]\d{6}0*[1-9]")

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_UNSUPPORTED = ("$regularExpression", "$code", "$minKey", "$maxKey")
_UUID = 4  # the subtype of binary data


def extended_wrappers(notes: Notes) -> Wrappers:
    """Return the decoders of our own wrappers and those of MongoDB."""
    return {
        **WRAPPERS,
        "$time": partial(_time, WRAPPERS["$time"], notes),
        "$oid": _string,
        "$symbol": _string,
        "$uuid": lambda inner: str(UUID(inner)),
        "$date": partial(_date, notes),
        "$numberInt": _integer,
        "$numberLong": _integer,
        "$numberDouble": float_of,
        "$binary": partial(_binary, notes),
        "$timestamp": lambda inner: timestamp(_integer(inner["t"]), inner.get("i", 0), notes),
        "$undefined": lambda inner: None,
        **{name: partial(_unsupported, name) for name in _UNSUPPORTED},
    }


def date(milliseconds: int) -> datetime:
    """Convert a BSON date. Raises InputError if it is out of range."""
    try:
        return _EPOCH + timedelta(milliseconds=milliseconds)
    except OverflowError:
        raise InputError(f"a date must be {YEARS}, got {milliseconds} ms since 1970") from None


def timestamp(seconds: int, increment: int, notes: Notes) -> datetime:
    """Convert a BSON timestamp. The increment counts the operations within a second, from 1."""
    if increment > 1:
        notes.add("MongoDB timestamps are imported as datetimes, without their increment")
    return date(seconds * 1000)


def binary(data: bytes, subtype: int, notes: Notes) -> bytes | str:
    """Convert BSON binary data. A UUID becomes a string."""
    if subtype == _UUID and len(data) == 16:
        return str(UUID(bytes=data))
    if subtype:
        notes.add(f"binary data of subtype {subtype} is imported as bytes, without the subtype")
    return data


def _time(parse: Callable[[str], datetime], notes: Notes, inner: Any) -> datetime:
    if NANOSECONDS.search(inner):
        notes.nanoseconds()
    return parse(inner)


def _date(notes: Notes, inner: Any) -> datetime:
    """Parse an RFC 3339 string, or milliseconds since 1970."""
    if isinstance(inner, str):
        return _time(parse_time, notes, inner)
    return date(_integer(inner["$numberLong"] if isinstance(inner, dict) else inner))


def _integer(inner: Any) -> int:
    if isinstance(inner, bool) or (isinstance(inner, float) and not inner.is_integer()):
        raise ValueError("expected an integer")
    return int(inner)


def _string(inner: Any) -> str:
    if not isinstance(inner, str):
        raise ValueError("expected a string")
    return inner


def _binary(notes: Notes, inner: Any) -> bytes | str:
    if isinstance(inner, str):
        return base64.b64decode(inner, validate=True)
    data = base64.b64decode(inner["base64"], validate=True)
    return binary(data, int(str(inner.get("subType", 0)), 16), notes)


def _unsupported(name: str, inner: Any) -> None:
    raise InputError(f"invalid {name} value {inner!r:.80}: documents have no such type")


WRAPPER_NAMES = frozenset(extended_wrappers(Notes([])))
