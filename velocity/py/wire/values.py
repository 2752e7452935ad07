"""Encoding of arguments and results that documents cannot hold, such as a Document or a CASResult.

The core encodes document values. For any other value, `_mark` returns a substitute, a list that
begins with its kind, and `_unmark` rebuilds the value on the other side. Only the kinds listed here
are ever constructed, whatever the input.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import fields
from datetime import datetime, timedelta
from enum import Enum
from functools import partial
from typing import Any

from velocity._core.codec import CallEncoder, encode_scalar, message_decode, message_encode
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
from velocity.py.schema.definition import Schema
from velocity.py.schema.field_type import FieldType
from velocity.py.values.equality import copied
from velocity.py.values.native import is_decimal, is_naive
from velocity.py.wire.arguments import Verbatim, shielded_call
from velocity.py.wire.frames import MESSAGE_MAX

# The types of other libraries' missing values.
_MISSING_TYPES = {"NaTType", "NAType", "datetime64", "MaskedConstant"}
_ONE_FIELD = b"\1\0\0"  # the start of a message with one unnamed field
CHUNK_SIZE = 8 << 20  # bytes; values longer than a document are split into chunks

EncodeCall = Callable[[tuple[Any, ...], dict[str, Any]], bytes]

# An unknown field is an error in an argument, whose meaning it could change, but not in a result.
_ARGUMENTS = BatchOperation, CASRequest, Compare, Query
_RESULTS = ChangeEvent, Health, IndexInfo, SearchHit, Stats, TransactResult
_RECORDS: dict[str, Any] = {kind.__name__: kind for kind in (*_ARGUMENTS, *_RESULTS)}
_FIELDS = {kind: [each.name for each in fields(kind)] for kind in _RECORDS.values()}
_CHOICES = {kind.__name__: kind for kind in (Consistency, FieldType, StorageMode)}


class Foreign:
    """A placeholder for a value whose type exists only in the sending program. Its class has that
    type's name, so calls reject it as they would the value itself.
    """

    def __init__(self, text: str) -> None:
        self._text = text

    def __repr__(self) -> str:
        return self._text


class EncodedValue(bytes):
    """An already encoded value. Lets documents pass between engines without being decoded into
    Python objects.
    """

    __slots__ = ()


def encode_value(value: Any) -> bytes:
    """Return the encoding of a value within a message."""
    return encoded({"": value})[len(_ONE_FIELD) :]


def decode_value(value: bytes) -> Any:
    """Invert `encode_value`. Raises ValueError if the input is malformed."""
    return decoded(_ONE_FIELD + value)[""]


def encoded_result(result: Any) -> bytes:
    """Encode the reply to a CALL.

    The wire form of a CASResult has no commit timestamp, so that is a field of the reply.
    """
    if type(result) is CASResult:
        return encoded({"value": result, "stamp": result._stamp})
    return encoded({"value": result})


def decoded_result(payload: bytes) -> Any:
    """Invert `encoded_result`. Raises ValueError if the input is malformed."""
    reply = decoded(payload)
    result = reply["value"]
    if type(result) is not CASResult:
        return result
    return cas_result_of(result.success, result.version, result.current_value, reply["stamp"])


def encoded(
    message: dict[str, Any], default: Default | None = None, size_max: int = MESSAGE_MAX
) -> bytes:
    """Encode a message of at most `size_max` bytes. `default` is as in Config."""
    return message_encode(message, _mark_with(default), size_max)


def call_encoder(fields: dict[str, Any], default: Default | None, size_max: int) -> EncodeCall:
    """Return an encoder for calls that have these fields besides their arguments.

    A call that could not be decoded raises when it is encoded. The arguments come last, because
    excessive nesting truncates the rest of a message.
    """
    encode = CallEncoder(fields, _mark_with(default), decoded, size_max).encode
    return encode if default is None else lambda args, kwargs: encode(*shielded_call(args, kwargs))


def encoded_plain(message: dict[str, Any]) -> bytes:
    """Like `encoded`, but tuples become lists."""
    return message_encode(message, _mark, MESSAGE_MAX, False)


def decoded(payload: bytes) -> dict[str, Any]:
    """Decode a message. Raises ValueError if it is malformed."""
    return message_decode(payload, _unmark)


def decoded_down_to(depth: int, payload: bytes) -> dict[str, Any]:
    """Like `decoded`, but lists nested `depth` containers deep in a field stay encoded."""
    return message_decode(payload, _unmark, depth)


def _mark_with(default: Default | None) -> Callable[[Any], Any]:
    return _mark if default is None else partial(_mark, default=default)


def _mark(value: Any, default: Default | None = None) -> list[Any] | bytes:
    kind = type(value)
    if kind is EncodedValue:
        return value  # type: ignore[no-any-return]
    known = _MARKS.get(kind)
    if known is not None:
        return known(value)
    if isinstance(value, Enum) and kind.__name__ in _CHOICES:
        return ["choice", kind.__name__, value.value]
    if kind in _FIELDS:
        named = {name: getattr(value, name) for name in _FIELDS[kind]}
        if named.get("expected_revision", ...) is None:  # it is sent only if it is used
            del named["expected_revision"]
        if default is not None:
            _, named = shielded_call((), named)
        return ["record", kind.__name__, named]
    if is_decimal(value) or is_naive(value):
        with suppress(SchemaError):
            return encode_scalar(value)
        if is_decimal(value):  # out of range
            return ["decimal", str(value)]
    converted = plain(value, default)
    if converted is not value:
        return ["value", converted]
    return _mark_unconverted(value)


def _mark_unconverted(value: Any) -> list[Any]:
    """Encode a value that has no conversion as its base type, or else as a placeholder."""
    kind = type(value)
    # Not sent as its base type, because the core has a specific error for it.
    if kind.__name__ in _MISSING_TYPES:
        return ["foreign", kind.__name__, str(value), None]
    if isinstance(value, Mapping):
        return ["object", [[name, item] for name, item in value.items()]]
    if isinstance(value, timedelta):
        return _mark_duration(value)
    if isinstance(value, Iterator):
        return ["value", list(value)]
    if isinstance(value, datetime):
        return _mark_time(value)
    for base in (str, bytes, int, float, list, tuple):
        if isinstance(value, base):
            return ["value", base(value)]  # type: ignore[arg-type]
    items = list(value) if isinstance(value, Iterable) else None
    return ["foreign", kind.__name__, repr(value)[:200], items]


def _mark_document(value: Document) -> list[Any]:
    packed = pack_documents([value])
    return ["document", *value.__reduce__()[1][:5]] if packed is None else ["read", *packed]


def _mark_result(value: QueryResult) -> list[Any]:
    """Encode the documents packed, or else as a list."""
    total = None if value.has_more else value.total
    packed = pack_documents(value.documents)
    return ["result", value.has_more, total, *([value.documents] if packed is None else packed)]


def _mark_duration(value: timedelta) -> list[Any]:
    return ["duration", value.days, value.seconds, value.microseconds]


def _mark_time(value: datetime) -> list[Any]:
    return ["time", value.isoformat()]  # a naive datetime


def _mark_text(value: str) -> list[Any]:
    """Encode a string that has lone surrogates or is larger than a document."""
    return ["text", _chunks(value.encode("utf-8", "surrogatepass"))]


def _chunks(value: bytes) -> list[bytes]:
    return [value[at : at + CHUNK_SIZE] for at in range(0, len(value), CHUNK_SIZE)]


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
    bytes: lambda value: ["bytes", _chunks(value)],
}


def _unmark(what: Any) -> Any:
    if what is None:  # nested too deeply to be sent; a cycle causes the same error here
        cyclic: dict[str, Any] = {}
        cyclic["deep"] = cyclic
        return cyclic
    if type(what) is dict:  # the marker's content was too deep, not the value itself
        return what
    try:
        kind, *rest = what
        return _DECODERS[kind](*rest)
    except (KeyError, TypeError, re.error, ArithmeticError) as error:
        raise ValueError(f"malformed message: {error}") from None


def _make_document(id: str, own: Any, version: int, times: list[int], read: Any) -> Document:
    """Rebuild a document like one read locally: modifying `fields` does not affect its mapping."""
    if not isinstance(own, dict) or not isinstance(read, (dict, type(None))):
        raise ValueError("malformed message: a document's fields must be a dict")
    return _copied(id, own, version, times, copied(own) if read is None else read)


def _make_record(name: str, named: dict[str, Any]) -> Any:
    kind = _RECORDS[name]
    return kind(**(named if kind in _ARGUMENTS else known_fields(kind, named)))


def _make_result(has_more: bool, total: int | None, *documents: Any) -> QueryResult:
    found = documents[0] if len(documents) == 1 else unpack_documents(*documents)
    return QueryResult(found, has_more, total)


def _make_object(items: list[Any]) -> dict[Any, Any]:
    """Build a dict. Distinct keys of a str subclass may have become equal strings."""
    made = dict(items)
    if len(made) < len(items):
        raise SchemaError("a dict has a duplicate field name")
    return made


def _make_decimal(text: str) -> Any:
    from decimal import Decimal  # slow to import

    return Decimal(text)


def _make_foreign(name: str, text: str, items: list[Any] | None) -> Any:
    if items is None:
        return type(str(name), (Foreign,), {})(str(text))
    return type(str(name), (Foreign,), {"__iter__": lambda self: iter(items)})(str(text))


_DECODERS: dict[str, Callable[..., Any]] = {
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
    "text": lambda chunks: b"".join(chunks).decode("utf-8", "surrogatepass"),
    "bytes": b"".join,
    "time": datetime.fromisoformat,
    "decimal": _make_decimal,
    "value": lambda value: value,
    "choice": lambda name, value: _CHOICES[name](value),
    "record": _make_record,
    "foreign": _make_foreign,
}
