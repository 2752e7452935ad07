"""Values of calls and results that no document has, such as a Document or a CASResult.

The core encodes what a document can hold. For each other value `mark` gives what stands for it, a
list that begins with its kind, and `unmark` makes the value of that on the other side. Only kinds
listed here are made, whatever comes.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import fields, is_dataclass
from datetime import datetime, timedelta
from enum import Enum
from functools import partial
from typing import Any

from velocity._core.codec import CallEncoder, message_decode, message_encode
from velocity._core.document import Document, _copied
from velocity._core.engine import (
    CASResult,
    QueryResult,
    cas_result_of,
    pack_documents,
    unpack_documents,
)
from velocity._core.errors import SchemaError
from velocity._core.foreign import Default, plain
from velocity.py.records.change_event import ChangeEvent
from velocity.py.records.enums import Consistency, StorageMode
from velocity.py.records.index_info import IndexInfo
from velocity.py.records.operation import BatchOperation
from velocity.py.records.query import Query
from velocity.py.records.results import (
    CASRequest,
    Compare,
    Health,
    Stats,
    TransactResult,
    known_fields,
)
from velocity.py.records.search_hit import SearchHit
from velocity.py.records.staleness import Stale, stale
from velocity.py.schema.definition import FieldType, Schema
from velocity.py.values.equality import copied
from velocity.py.wire.arguments import Verbatim, shielded_call
from velocity.py.wire.frames import MESSAGE_MAX

_NOTHING = {"NaTType", "NAType", "datetime64", "MaskedConstant"}  # what others have for no value
_ONE_FIELD = b"\1\0\0"  # begins a message of one field without a name
PIECE = 8 << 20  # bytes: what is longer than a document goes in pieces

EncodeCall = Callable[[tuple[Any, ...], dict[str, Any]], bytes]

# An unknown field is an error in an argument, whose meaning it could change, but not in a result.
_ARGUMENTS = BatchOperation, CASRequest, Compare, Query
_RESULTS = ChangeEvent, Health, IndexInfo, SearchHit, Stats, TransactResult
_RECORDS: dict[str, Any] = {kind.__name__: kind for kind in (*_ARGUMENTS, *_RESULTS)}
_CHOICES = {kind.__name__: kind for kind in (Consistency, FieldType, StorageMode)}


class Foreign:
    """Stands for a value of a kind that only the program knows which sent it. Calls refuse it as
    they refuse the value itself: its class has that one's name."""

    def __init__(self, text: str) -> None:
        self._text = text

    def __repr__(self) -> str:
        return self._text


class Spelled(bytes):
    """A value as a message has it. So documents pass from one engine to another without becoming
    Python's objects."""

    __slots__ = ()


def spelled(value: Any) -> bytes:
    """The bytes that a message has for a value."""
    return encoded({"": value})[len(_ONE_FIELD) :]


def unspelled(value: bytes) -> Any:
    """The value again. Raises ValueError when it is malformed."""
    return decoded(_ONE_FIELD + value)[""]


def encoded(
    message: dict[str, Any], default: Default | None = None, most: int = MESSAGE_MAX
) -> bytes:
    """The bytes of a message, `most` at most. default: as in Config."""
    return message_encode(message, _mark_with(default), most)


def call_encoder(fields: dict[str, Any], default: Default | None, most: int) -> EncodeCall:
    """Encodes the calls that have these fields beside their arguments. A call that nobody can read
    raises an error where it is encoded. The arguments come last: what is nested too deep ends a
    message."""
    encode = CallEncoder(fields, _mark_with(default), decoded, most).encode
    return encode if default is None else lambda args, kwargs: encode(*shielded_call(args, kwargs))


def encoded_plain(message: dict[str, Any]) -> bytes:
    """The same with tuples as lists."""
    return message_encode(message, _mark, MESSAGE_MAX, False)


def decoded(payload: bytes) -> dict[str, Any]:
    """The message of these bytes. Raises ValueError for what is none."""
    return message_decode(payload, _unmark)


def decoded_down_to(depth: int, payload: bytes) -> dict[str, Any]:
    """The same, but lists that lie in so many lists and objects of a field stay bytes."""
    return message_decode(payload, _unmark, depth)


def _mark_with(default: Default | None) -> Callable[[Any], Any]:
    return _mark if default is None else partial(_mark, default=default)


def _mark(value: Any, default: Default | None = None) -> list[Any] | bytes:
    kind = type(value)
    if kind is Spelled:
        return value  # type: ignore[no-any-return]
    known = _MARKS.get(kind)
    if known is not None:
        return known(value)
    if isinstance(value, Enum) and kind.__name__ in _CHOICES:
        return ["choice", kind.__name__, value.value]
    if is_dataclass(value) and _RECORDS.get(kind.__name__) is kind:
        named = {field.name: getattr(value, field.name) for field in fields(value)}
        if default is not None:
            _, named = shielded_call((), named)
        return ["record", kind.__name__, named]
    ours = plain(value, default)
    if ours is not value:
        return ["value", ours]
    if kind.__name__ in _NOTHING:  # not what it is derived from: the core has advice for it
        return ["foreign", kind.__name__, str(value), None]
    if isinstance(value, Mapping):
        return ["object", [[name, item] for name, item in value.items()]]
    if isinstance(value, timedelta):
        return _mark_duration(value)
    if isinstance(value, Iterator):
        return ["value", list(value)]
    if isinstance(value, datetime):
        return _mark_time(value)
    for base in (str, bytes, int, float):
        if isinstance(value, base):
            return ["value", base(value)]  # type: ignore[arg-type]
    items = list(value) if isinstance(value, Iterable) else None
    return ["foreign", kind.__name__, repr(value)[:200], items]


def _mark_document(value: Document) -> list[Any]:
    packed = pack_documents([value])
    return ["document", *value.__reduce__()[1]] if packed is None else ["read", *packed]


def _mark_result(value: QueryResult) -> list[Any]:
    """Its documents as one piece, or as a list."""
    total = None if value.has_more else value.total
    packed = pack_documents(value.documents)
    return ["result", value.has_more, total, *([value.documents] if packed is None else packed)]


def _mark_duration(value: timedelta) -> list[Any]:
    return ["duration", value.days, value.seconds, value.microseconds]


def _mark_time(value: datetime) -> list[Any]:
    return ["time", value.isoformat()]  # without a zone


def _mark_text(value: str) -> list[Any]:
    """With lone surrogates, or larger than a document."""
    return ["text", _pieces(value.encode("utf-8", "surrogatepass"))]


def _pieces(value: bytes) -> list[bytes]:
    return [value[at : at + PIECE] for at in range(0, len(value), PIECE)]


_MARKS: dict[type, Callable[[Any], list[Any]]] = {
    tuple: lambda value: ["tuple", list(value)],
    set: lambda value: ["set", list(value)],
    Verbatim: lambda value: _mark_duration(value.duration),
    Document: _mark_document,
    QueryResult: _mark_result,
    Stale: lambda value: ["stale", *value],
    CASResult: lambda value: ["swap", value.success, value.version, value.current_value],
    Schema: lambda value: ["schema", value.to_dict()],
    re.Pattern: lambda value: ["pattern", value.pattern, value.flags],
    dict: lambda value: ["object", [[name, item] for name, item in value.items()]],
    int: lambda value: ["int", hex(value)],
    str: _mark_text,
    bytes: lambda value: ["bytes", _pieces(value)],
    datetime: _mark_time,
}


def _unmark(what: Any) -> Any:
    if what is None:  # it was nested too deep to be sent, and is refused for that here
        endless: dict[str, Any] = {}
        endless["deep"] = endless
        return endless
    if type(what) is dict:  # that was too deep, not the value itself
        return what
    try:
        kind, *rest = what
        return _MADE[kind](*rest)
    except (KeyError, TypeError, re.error, OverflowError) as error:
        raise ValueError(f"malformed message: {error}") from None


def _make_document(id: str, own: Any, version: int, times: list[int], read: Any) -> Document:
    """As one that was read here: changing its `fields` does not change what it was."""
    if not isinstance(own, dict) or not isinstance(read, (dict, type(None))):
        raise ValueError("malformed message: a document without fields")
    return _copied(id, own, version, times, copied(own) if read is None else read)


def _make_record(name: str, named: dict[str, Any]) -> Any:
    kind = _RECORDS[name]
    return kind(**(named if kind in _ARGUMENTS else known_fields(kind, named)))


def _make_result(has_more: bool, total: int | None, *documents: Any) -> QueryResult:
    found = documents[0] if len(documents) == 1 else unpack_documents(*documents)
    return QueryResult(found, has_more, total)


def _make_object(items: list[Any]) -> dict[Any, Any]:
    """Two keys may be one text, if they are of a class derived from str."""
    made = dict(items)
    if len(made) < len(items):
        raise SchemaError("an object has a field twice")
    return made


def _make_foreign(name: str, text: str, items: list[Any] | None) -> Any:
    if items is None:
        return type(str(name), (Foreign,), {})(str(text))
    return type(str(name), (Foreign,), {"__iter__": lambda self: iter(items)})(str(text))


_MADE: dict[str, Callable[..., Any]] = {
    "tuple": tuple,
    "set": set,
    "document": _make_document,
    "read": lambda names, records: unpack_documents(names, records)[0],
    "result": _make_result,
    "stale": stale,
    "swap": cas_result_of,
    "schema": Schema.from_dict,
    "pattern": re.compile,
    "duration": timedelta,
    "object": _make_object,
    "int": lambda text: int(text, 16),
    "text": lambda pieces: b"".join(pieces).decode("utf-8", "surrogatepass"),
    "bytes": b"".join,
    "time": datetime.fromisoformat,
    "value": lambda value: value,
    "choice": lambda name, value: _CHOICES[name](value),
    "record": _make_record,
    "foreign": _make_foreign,
}
