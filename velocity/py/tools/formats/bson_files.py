"""BSON as mongodump writes it, through the bson package of pymongo."""

from collections.abc import Callable, Iterator
from decimal import Decimal
from functools import partial
from typing import IO, Any

from velocity._core.plurals import counted
from velocity.py.tools.formats.conversion import datetimes_in, object_of
from velocity.py.tools.formats.errors import CorruptInputError, InputError, library
from velocity.py.tools.formats.extended_json import binary, date, timestamp
from velocity.py.tools.formats.limits import DOCUMENT_MAX, ENCODED_MAX, too_deep
from velocity.py.tools.formats.notes import Notes
from velocity.py.tools.formats.selection import Selection
from velocity.py.tools.formats.spelling import option
from velocity.py.values.native import is_naive

_EMPTY = 5  # bytes of an empty document
_PLAIN = (type(None), bool, int, float, str, bytes)


class _Fields(dict[str, Any]):
    """Collects the fields of an object without storing them. The decoder would otherwise drop a
    duplicate name, and rewrite an object that resembles a DBRef."""

    def __init__(self) -> None:
        self.pairs: list[tuple[str, Any]] = []

    def __setitem__(self, name: str, value: Any) -> None:
        self.pairs.append((name, value))


def _bson() -> Any:
    return library("bson", option("format", "bson"), "pymongo")


def documents(file: IO[bytes], notes: Notes) -> Iterator[tuple[int, Any]]:
    """Yield each document with its number. Raises CorruptInputError."""
    bson = _bson()
    options = bson.CodecOptions(_Fields, datetime_conversion=bson.DatetimeConversion.DATETIME_MS)
    for position, data in enumerate(_encoded_documents(file), 1):
        try:
            yield position, _converted(bson, bson.decode(data, options), notes)
        except InputError as error:
            yield position, error
        except RecursionError:
            yield position, too_deep()
        except (bson.errors.BSONError, ArithmeticError) as error:  # also an invalid decimal
            is_deep = "recursion" in str(error)
            yield position, too_deep() if is_deep else InputError(f"invalid BSON: {error}")


def _encoded_documents(file: IO[bytes]) -> Iterator[bytes]:
    """Split the file, so that a document that cannot be decoded does not hide the next."""
    while start := file.read(4):
        size = int.from_bytes(start, "little")
        if not _EMPTY <= size <= ENCODED_MAX:
            raise CorruptInputError(
                f"invalid BSON: a document must have between {_EMPTY} bytes and "
                f"{ENCODED_MAX >> 20} MiB, got {counted(size, 'bytes')}"
            )
        data = start + file.read(size - 4)
        if len(data) < size:
            raise CorruptInputError("invalid BSON: the file ends inside a document")
        if data[-1]:
            raise CorruptInputError("invalid BSON: a document does not end where it should")
        yield data


def _converted(bson: Any, value: Any, notes: Notes) -> Any:
    """Convert the driver's types, many of which are subclasses of Python's, to field values."""
    kind = type(value)
    if kind in _PLAIN:
        return value
    if isinstance(value, dict):
        pairs = value.pairs if isinstance(value, _Fields) else value.items()
        return object_of([(name, _converted(bson, item, notes)) for name, item in pairs])
    if kind is list:
        return [_converted(bson, item, notes) for item in value]
    if kind is bson.Int64:
        return int(value)
    if kind is bson.ObjectId:
        return str(value)
    if kind is bson.DatetimeMS:
        return date(int(value))
    if kind is bson.Decimal128:
        return value.to_decimal()
    if kind is bson.Binary:
        return binary(bytes(value), value.subtype, notes)
    if kind is bson.Timestamp:
        return timestamp(value.time, value.inc, notes)
    if kind is bson.DBRef:  # the obsolete type DBPointer
        return _converted(bson, value.as_doc(), notes)
    if kind is bson.Code and value.scope is None:
        notes.add("JavaScript code is imported as strings")
        return str(value)
    raise InputError(f"unsupported type {kind.__name__}: {value!r:.80}")


def write(file: IO[bytes], selection: Selection) -> None:
    bson = _bson()
    for id, fields in selection.rows():
        for name, value in fields.items():
            value = fields[name] = _exported(bson, value, partial(selection.warn, name, id))
            for instant in datetimes_in(value):
                if instant.microsecond % 1000:
                    effect = "datetimes are truncated to milliseconds, the precision of BSON"
                    selection.warn(name, id, effect)
                if instant.utcoffset():
                    selection.warn(name, id, "datetimes are converted to UTC")
        try:
            data = bson.encode(fields)
        except (bson.errors.BSONError, OverflowError) as error:
            raise InputError(f"document {id!r} cannot be stored as BSON: {error!s:.200}") from None
        if len(data) > DOCUMENT_MAX:
            effect = f"MongoDB rejects documents of more than {DOCUMENT_MAX >> 20} MiB"
            selection.warn(selection.id_field, id, effect)
        file.write(data)


def _exported(bson: Any, value: Any, warn: Callable[[str], None]) -> Any:
    """Convert native types. The driver would take a naive datetime for UTC."""
    if isinstance(value, dict):
        return {name: _exported(bson, item, warn) for name, item in value.items()}
    if isinstance(value, list):
        return [_exported(bson, item, warn) for item in value]
    if is_naive(value):
        warn("dates and naive datetimes become strings")
        return value.isoformat()
    return bson.Decimal128(value) if isinstance(value, Decimal) else value
