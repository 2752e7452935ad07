"""MongoDB Extended JSON, versions 1 and 2: the notation of its tools for types that JSON lacks.

https://github.com/mongodb/specifications/blob/master/source/extended-json/extended-json.md
"""

from __future__ import annotations

import base64
from datetime import datetime, timedelta, timezone
from decimal import Decimal
from typing import Any
from uuid import UUID

from velocity.py.cli.common.json_text import WRAPPERS, Wrappers, float_of, parse_time
from velocity.py.cli.formats.conversion import number

_EPOCH = datetime(1970, 1, 1, tzinfo=timezone.utc)


def _date(inner: Any) -> datetime:
    """Parse an RFC 3339 string, or milliseconds since 1970."""
    if isinstance(inner, str):
        return parse_time(inner)
    return _EPOCH + timedelta(milliseconds=int(_long(inner)))


def _long(inner: Any) -> int:
    return int(inner["$numberLong"] if isinstance(inner, dict) else inner)


def _binary(inner: Any) -> bytes | str:
    """Decode binary data. A UUID becomes a string, as it does in a BSON file."""
    if isinstance(inner, str):
        return base64.b64decode(inner, validate=True)
    data = base64.b64decode(inner["base64"], validate=True)
    return str(UUID(bytes=data)) if inner.get("subType") in ("04", "4") else data


def _timestamp(inner: Any) -> datetime:
    return _EPOCH + timedelta(seconds=inner["t"])


def _unknown(inner: Any) -> None:
    raise ValueError("unsupported type")


EXTENDED: Wrappers = {
    **WRAPPERS,
    "$oid": str,
    "$uuid": lambda inner: str(UUID(inner)),
    "$date": _date,
    "$numberInt": int,
    "$numberLong": int,
    "$numberDouble": float_of,
    "$numberDecimal": lambda inner: number(Decimal(inner)),
    "$binary": _binary,
    "$timestamp": _timestamp,
    "$undefined": lambda inner: None,
    **dict.fromkeys(("$regularExpression", "$code", "$symbol", "$minKey", "$maxKey"), _unknown),
}
