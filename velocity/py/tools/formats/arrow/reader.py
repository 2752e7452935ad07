"""Reads Parquet and Arrow (also Feather) files, through pyarrow."""

import json
import os
from collections.abc import Callable, Container, Iterable, Iterator
from typing import IO, Any

from velocity._core.plurals import counted
from velocity.py.tools.formats.arrow.values import Convert, Converters, nanoseconds_note
from velocity.py.tools.formats.errors import CorruptInputError, InputError, library
from velocity.py.tools.formats.limits import DOCUMENT_MAX, ENCODED_MAX, too_large
from velocity.py.tools.formats.notes import Notes
from velocity.py.tools.formats.options import ReadOptions
from velocity.py.tools.formats.spelling import option

BATCH = 10_000  # rows in memory at a time
BATCH_BYTES = 8 << 20  # limits a batch of large rows

_STREAMING = {"pre_buffer": False, "buffer_size": 1 << 16}  # instead of a row group at a time
_END_OF_STREAM = (b"\xff\xff\xff\xff\0\0\0\0", b"\0\0\0\0")  # the second: before Arrow 0.15


def rows(
    file: IO[bytes], format: str, options: ReadOptions, notes: Notes
) -> Iterator[tuple[int, Any]]:
    """Yield each row as a document, with its number. Raises CorruptInputError."""
    pyarrow = library("pyarrow", option("format", format))
    read = _parquet if format == "parquet" else _arrow
    try:
        yield from enumerate(read(file, Converters(options, notes)), 1)
    except pyarrow.ArrowNotImplementedError as error:
        raise InputError(
            f"the {format} file has a type or feature that pyarrow cannot read: {error}"
        ) from None
    except MemoryError:  # pyarrow's is also an ArrowException
        raise
    except (
        pyarrow.ArrowException,
        OSError,
        EOFError,
        KeyError,
        ValueError,
        OverflowError,
    ) as error:
        raise CorruptInputError(f"the {format} file is truncated or corrupt: {error}") from None


def _parquet(file: IO[bytes], converters: Converters) -> Iterator[Any]:
    from pyarrow.parquet import ParquetFile

    metadata = _checked_metadata(ParquetFile(file, page_checksum_verification=True, **_STREAMING))
    leaves = [metadata.schema.column(number) for number in range(metadata.num_columns)]

    def reader(int96_unit: str) -> Any:
        return ParquetFile(
            file,
            metadata=metadata,
            # As dictionaries, so that a long value that many rows repeat is in memory only once.
            read_dictionary=_dictionary_encoded(metadata),
            coerce_int96_timestamp_unit=int96_unit,
            **_STREAMING,
        )

    source = reader("us")  # as nanoseconds, years outside 1677 to 2262 would wrap around
    intervals = (leaf.converted_type == "INTERVAL" for leaf in leaves)
    schema, batches = source.schema_arrow, _parquet_batches(source)
    yield from _rows(schema, batches, lambda: metadata.num_rows, converters, intervals)
    for leaf in leaves:
        if leaf.physical_type == "INT96" and _has_nanoseconds(source, reader("ns"), leaf.path):
            converters.notes.add(nanoseconds_note(leaf.path))


def _checked_metadata(source: Any) -> Any:
    """Return a file's metadata after a scan of its pages, which takes little time and memory.

    Without the scan, access to the corrupt metadata of a column aborts the process.
    """
    metadata = source.metadata
    for group in map(metadata.row_group, range(metadata.num_row_groups)):
        if group.total_byte_size > ENCODED_MAX * max(group.num_rows, 1):
            raise CorruptInputError(str(too_large()))
    source.scan_contents()
    return metadata


def _dictionary_encoded(metadata: Any) -> list[int]:
    """Return the numbers of the string and binary columns that have a dictionary."""
    groups = [metadata.row_group(number) for number in range(metadata.num_row_groups)]
    return [
        number
        for number in range(metadata.num_columns)
        if (leaf := metadata.schema.column(number)).physical_type == "BYTE_ARRAY"
        and leaf.logical_type.type in ("STRING", "NONE")
        and any(group.column(number).has_dictionary_page for group in groups)
    ]


def _parquet_batches(source: Any, columns: list[str] | None = None) -> Iterator[Any]:
    """Yield batches whose size in memory is limited, as far as the file's metadata shows it."""
    total = 0
    for number in range(source.num_row_groups):
        group = source.metadata.row_group(number)
        count = max(group.num_rows, 1)
        values = sum(group.column(each).num_values for each in range(group.num_columns)) // count
        size = group.total_byte_size // count
        if values > DOCUMENT_MAX:
            raise CorruptInputError(str(too_large()))
        length = max(1, min(BATCH, BATCH_BYTES // max(size + 8 * values, 1)))
        for batch in source.iter_batches(length, [number], columns, use_threads=False):
            total += batch.num_rows
            yield batch
    if total != source.metadata.num_rows:
        raise EOFError(f"it has {counted(total, 'rows')} instead of {source.metadata.num_rows:,}")


def _has_nanoseconds(coarse: Any, fine: Any, path: str) -> bool:
    """Compare the two readings of an INT96 column. Both sides wrap around in the same way."""
    from pyarrow import compute

    for us, ns in zip(_parquet_batches(coarse, [path]), _parquet_batches(fine, [path])):
        for left, right in zip(
            _timestamps(us.to_struct_array()), _timestamps(ns.to_struct_array())
        ):
            scaled = compute.multiply(left.view("int64"), 1000)
            if not scaled.equals(right.view("int64")):
                return True
    return False


def _timestamps(array: Any) -> Iterator[Any]:
    """Yield the arrays of timestamps that are nested in an array."""
    from pyarrow import types

    if types.is_timestamp(array.type):
        yield array
    elif types.is_struct(array.type):
        for child in array.flatten():
            yield from _timestamps(child)
    elif hasattr(array, "values"):
        yield from _timestamps(array.values)


def _arrow(file: IO[bytes], converters: Converters) -> Iterator[Any]:
    import pyarrow

    is_stream = file.read(6) != b"ARROW1"
    file.seek(0)
    if is_stream:
        yield from _streams(file, converters)
        return
    reader = pyarrow.ipc.open_file(file, options=pyarrow.ipc.IpcReadOptions(use_threads=False))

    def batches() -> Iterator[Any]:
        return map(reader.get_batch, range(reader.num_record_batches))

    def count() -> int:
        return sum(batch.num_rows for batch in batches())

    yield from _rows(reader.schema, slices(batches()), count, converters)


def _streams(file: IO[bytes], converters: Converters) -> Iterator[Any]:
    """Yield the rows of concatenated Arrow streams."""
    import pyarrow

    size = file.seek(0, os.SEEK_END)
    start = 0

    def batches() -> Iterator[Any]:
        """Raises EOFError if the end marker is missing, which pyarrow accepts."""
        file.seek(start)
        reader = pyarrow.ipc.open_stream(
            file, options=pyarrow.ipc.IpcReadOptions(use_threads=False)
        )
        end = file.tell()
        for batch in reader:
            end = file.tell()
            yield batch
        marker_size = file.tell() - end
        file.seek(end)
        if file.read(marker_size) not in _END_OF_STREAM:
            raise EOFError("it ends before the end-of-stream marker")

    def count() -> int:
        return sum(batch.num_rows for batch in batches())

    while True:
        file.seek(start)
        schema = pyarrow.ipc.open_stream(file).schema
        yield from _rows(schema, slices(batches()), count, converters)
        if (start := file.tell()) == size:
            return


def slices(batches: Iterator[Any]) -> Iterator[Any]:
    """Validate batches, and split them into parts whose Python objects fit in memory."""
    for batch in batches:
        batch.validate(full=True)  # pyarrow trusts the offsets in a file
        size = batch.get_total_buffer_size()  # `nbytes` fails for view types in pyarrow 20
        length = max(1, min(BATCH, BATCH_BYTES * batch.num_rows // max(size, 1)))
        for start in range(0, batch.num_rows, length):
            yield batch.slice(start, length)


def _rows(
    schema: Any,
    batches: Iterator[Any],
    count: Callable[[], int],
    converters: Converters,
    intervals: Iterable[bool] = (),
) -> Iterator[Any]:
    """Yield a document or an InputError for each row. `count` returns the number of rows."""
    converts = converters.of_schema(schema, intervals)
    name, index = _range_index(schema, converts.keys(), count, converters.notes)
    converted = (each for batch in batches for each in documents(batch, converts))
    for number, document in enumerate(converted):
        if number < len(index) and isinstance(document, dict):
            document = {name: index[number], **document}
        yield document


def _range_index(
    schema: Any, names: Container[str], count: Callable[[], int], notes: Notes
) -> tuple[str, range]:
    """Return the name and values of a pandas index that is stored only as metadata.

    The range is empty if there is none to import.
    """
    try:
        (described,) = json.loads(schema.metadata[b"pandas"])["index_columns"]
        name = described["name"]
        index = range(described["start"], described["stop"], described["step"])
        length = len(index)
    except TypeError, LookupError, ValueError, OverflowError, RecursionError:
        return "", range(0)  # not written by pandas, or the index is a column
    if name is None:
        if not length or index == range(length):
            return "", range(0)
        reason = "it has no name"
    elif str(name) in names:
        reason = f"a column has the same name, {name!r}"
    elif length != count():
        reason = (
            f"the file does not record which values of {name!r} belong to its rows, as happens in "
            "partitions. To keep them, write the table with to_parquet(index=True)"
        )
    else:
        return str(name), index
    notes.add(f"the pandas index {index} is not imported, because {reason}", ("index", name))
    return "", range(0)


def documents(batch: Any, converts: dict[str, Convert]) -> Iterator[Any]:
    """Convert each row to a document, or to an InputError if that fails."""
    try:
        columns = [convert(array) for convert, array in zip(converts.values(), batch.columns)]
    except InputError as error:
        if batch.num_rows == 1:
            yield error
            return
    else:
        for _, *row in zip(range(batch.num_rows), *columns):
            yield dict(zip(converts, row))
        return
    half = batch.num_rows // 2
    yield from documents(batch.slice(0, half), converts)
    yield from documents(batch.slice(half), converts)
