"""What mongodump writes: BSON, through the package of MongoDB's driver."""

from __future__ import annotations

import datetime as dt
from collections.abc import Iterator, Mapping
from typing import IO, Any

from velocity.py.cli.common.errors import DamageError, InputError
from velocity.py.cli.formats.conversion import stored
from velocity.py.cli.formats.streams import needs


def documents(file: IO[bytes]) -> Iterator[tuple[int, Any]]:
    try:
        import bson
    except ImportError:
        raise needs("--format bson", "pymongo") from None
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
                yield number, stored(_plain(document))
            except InputError as error:
                yield number, error
            except RecursionError:
                yield number, InputError("nested too deeply")
    except bson.errors.InvalidBSON as error:
        yield number + 1, DamageError(f"not BSON: {error}")


def _plain(value: Any) -> Any:
    """The driver's own types as Python's."""
    import bson

    if isinstance(value, bson.ObjectId):
        return str(value)
    if isinstance(value, bson.Decimal128):
        return value.to_decimal()
    if isinstance(value, bson.Timestamp):
        return value.as_datetime()
    if isinstance(value, bson.DBRef):
        return _plain(value.as_doc())
    if isinstance(value, Mapping):
        return {name: _plain(item) for name, item in value.items()}
    if isinstance(value, list):
        return [_plain(item) for item in value]
    return value
