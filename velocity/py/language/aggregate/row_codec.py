"""Converts the rows of a pipeline to bytes and back, for a temporary file of the same process.

`marshal` writes the built-in types. Any other value becomes a tuple that begins with its kind, so
reading calls nothing but the constructors in this module.
"""

import marshal
from datetime import date, datetime
from decimal import Decimal
from typing import Any

_SCALARS = frozenset({type(None), bool, int, float, str, bytes})
_TUPLE, _DATETIME, _DATE, _DECIMAL, _KEPT = range(5)


class RowCodec:
    """Encodes rows, and decodes those that it has encoded.

    Instances of other classes stay in memory. Only constants have any, such as an enum member or a
    time zone, so they do not grow with the rows.
    """

    def __init__(self) -> None:
        self._kept: dict[int, object] = {}  # by their ids

    def encode(self, row: object) -> bytes:
        return marshal.dumps(self._tagged(row))

    def decode(self, data: bytes) -> Any:
        return self._restored(marshal.loads(data))

    def _tagged(self, value: Any) -> Any:
        kind, tagged = type(value), self._tagged
        if kind in _SCALARS:
            return value
        if kind is dict:
            return {tagged(name): tagged(each) for name, each in value.items()}
        if kind is list:
            return list(map(tagged, value))
        if kind is tuple:
            return _TUPLE, *map(tagged, value)
        if kind is datetime:
            local = value.replace(tzinfo=None).isoformat()
            return _DATETIME, local, tagged(value.tzinfo), value.fold
        if kind is date:
            return _DATE, value.toordinal()
        if kind is Decimal:
            return _DECIMAL, str(value)
        self._kept[id(value)] = value
        return _KEPT, id(value)

    def _restored(self, value: Any) -> Any:
        kind, restored = type(value), self._restored
        if kind is dict:
            return {restored(name): restored(each) for name, each in value.items()}
        if kind is list:
            return list(map(restored, value))
        if kind is not tuple:
            return value
        tag, *parts = value
        if tag == _TUPLE:
            return tuple(map(restored, parts))
        if tag == _DATETIME:
            local, zone, fold = parts
            return datetime.fromisoformat(local).replace(tzinfo=restored(zone), fold=fold)
        if tag == _DATE:
            return date.fromordinal(*parts)
        return Decimal(*parts) if tag == _DECIMAL else self._kept[parts[0]]
