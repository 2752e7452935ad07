"""BSON as mongodump writes it, through the bson package of pymongo."""

from __future__ import annotations

import datetime as dt
from collections.abc import Iterator, Mapping
from typing import IO, Any

from velocity.py.cli.common.errors import CorruptInputError, InputError
from velocity.py.cli.formats.conversion import to_field_value
from velocity.py.cli.formats.streams import missing_library


def documents(file: IO[bytes]) -> Iterator[tuple[int, Any]]:
    try:
        import bson
    except ImportError:
        raise missing_library("--format bson", "pymongo") from None
    options: bson.CodecOptions[dict[str, Any]] = bson.CodecOptions(
        tz_aware=True,
        tzinfo=dt.timezone.utc,
        uuid_representation=bson.binary.UuidRepresentation.STANDARD,
    )
    number = 0
    try:
        for document in bson.decode_file_iter(file, options):
            number += 1
            try:
                yield number, to_field_value(_to_builtin(document))
            except InputError as error:
                yield number, error
            except RecursionError:
                yield number, InputError("the document is nested too deeply")
    except bson.errors.InvalidBSON as error:
        yield number + 1, CorruptInputError(f"invalid BSON: {error}")


def _to_builtin(value: Any) -> Any:
    """Convert the driver's types to standard Python types."""
    import bson

    if isinstance(value, bson.ObjectId):
        return str(value)
    if isinstance(value, bson.Decimal128):
        return value.to_decimal()
    if isinstance(value, bson.Timestamp):
        return value.as_datetime()
    if isinstance(value, bson.DBRef):
        return _to_builtin(value.as_doc())
    if isinstance(value, Mapping):
        return {name: _to_builtin(item) for name, item in value.items()}
    if isinstance(value, list):
        return [_to_builtin(item) for item in value]
    return value
