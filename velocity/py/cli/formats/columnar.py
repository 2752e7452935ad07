"""Parquet and Arrow (also Feather) files, through pyarrow."""

from __future__ import annotations

import os
from collections.abc import Iterator
from typing import IO, Any

from velocity.py.cli.common.errors import CorruptInputError, InputError
from velocity.py.cli.formats.conversion import to_field_value
from velocity.py.cli.formats.streams import missing_library

BATCH = 10_000  # rows in memory at a time

_EXTENSION = b"ARROW:extension:name"  # names a type that pyarrow does not know
_END_OF_STREAM = (b"\xff\xff\xff\xff\0\0\0\0", b"\0\0\0\0")  # the second: before Arrow 0.15


def rows(file: IO[bytes], format: str, notes: list[str]) -> Iterator[tuple[int, Any]]:
    try:
        import pyarrow
    except ImportError:
        raise missing_library(f"--format {format}", "pyarrow") from None
    number = 0
    try:
        for batch in _batches(file, format):
            columns = [_readable(*each, notes) for each in zip(batch.schema, batch.columns)]
            for document in _documents(pyarrow.record_batch(columns, batch.schema.names)):
                number += 1
                yield number, document
    except (pyarrow.ArrowInvalid, OSError, EOFError) as error:
        yield number + 1, CorruptInputError(f"the {format} file is truncated or corrupt: {error}")


def _readable(field: Any, column: Any, notes: list[str]) -> Any:
    """Cast nanosecond times to microseconds. Adds a note if a column loses precision or meaning."""
    import pyarrow

    kind, note = field.type, None
    extension = getattr(kind, "extension_name", None) or (field.metadata or {}).get(_EXTENSION)
    if extension and pyarrow.types.is_integer(getattr(kind, "storage_type", kind)):
        column = getattr(column, "storage", column)
        note = (
            f"column {field.name!r} has an extension type, such as a pandas period, and is "
            "imported as its underlying integers"
        )
    elif getattr(kind, "unit", None) == "ns":
        if pyarrow.types.is_timestamp(kind):
            coarser = pyarrow.timestamp("us", kind.tz)
        else:
            coarser = (pyarrow.time64 if pyarrow.types.is_time(kind) else pyarrow.duration)("us")
        original, column = column, column.cast(coarser, safe=False)
        if not column.cast(kind).equals(original):
            note = f"column {field.name!r} has nanoseconds, which are truncated to microseconds"
    if note and note not in notes:
        notes.append(note)
    return column


def _documents(batch: Any) -> list[Any]:
    """Convert each row to a document, or to an InputError if that fails."""
    try:
        return [to_field_value(row) for row in batch.to_pylist(maps_as_pydicts="strict")]
    except (InputError, ArithmeticError, LookupError, ValueError) as error:
        if batch.num_rows > 1:
            half = batch.num_rows // 2
            return _documents(batch.slice(0, half)) + _documents(batch.slice(half))
        known = isinstance(error, InputError)
        return [error if known else InputError(f"cannot read a value: {error}")]


def _batches(file: IO[bytes], format: str) -> Iterator[Any]:
    import pyarrow

    if format == "parquet":
        import pyarrow.parquet

        table = pyarrow.parquet.ParquetFile(file, page_checksum_verification=True)
        yield from table.iter_batches(BATCH)
        return
    start = file.read(6)
    file.seek(0)
    if start == b"ARROW1":
        reader = pyarrow.ipc.open_file(file)
        for number in range(reader.num_record_batches):
            yield from _parts(reader.get_batch(number))
    else:
        yield from _streams(file)


def _streams(file: IO[bytes]) -> Iterator[Any]:
    """The batches of concatenated Arrow streams. Raises EOFError if one has no end marker: pyarrow
    accepts a stream that is truncated between two batches."""
    import pyarrow

    size = file.seek(0, os.SEEK_END)
    file.seek(0)
    while True:
        reader = pyarrow.ipc.open_stream(file)
        end = file.tell()
        for batch in reader:
            end = file.tell()
            yield from _parts(batch)
        marker_size = file.tell() - end
        file.seek(end)
        if file.read(marker_size) not in _END_OF_STREAM:
            raise EOFError("it ends before the end-of-stream marker")
        if file.tell() == size:
            return


def _parts(batch: Any) -> Iterator[Any]:
    for start in range(0, batch.num_rows, BATCH):
        yield batch.slice(start, BATCH)
