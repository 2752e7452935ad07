"""Converts the columns that the core declines in `put_arrow`, by the rules of an import."""

from collections.abc import Callable, Iterator, Sequence
from datetime import tzinfo
from functools import partial
from typing import Any, NamedTuple

import pyarrow

from velocity._core.engine import CollectionBase, encode_field
from velocity._core.errors import SchemaError
from velocity.py.tools.formats.arrow.reader import documents, slices
from velocity.py.tools.formats.arrow.values import Convert, Converters
from velocity.py.tools.formats.conversion import in_zone
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.notes import Notes
from velocity.py.tools.formats.options import ReadOptions
from velocity.py.tools.formats.spelling import keyword_spelling

Put = Callable[[object, Sequence[int]], int]  # from a stream capsule and its encoded columns


class ConvertedStream:
    """An Arrow stream whose declined columns hold encoded values, which the core only copies.

    The other columns pass through. `zone` is that of naive datetimes, or None to keep them.
    """

    def __init__(
        self, target: CollectionBase, capsule: object, declined: Sequence[int], zone: tzinfo | None
    ) -> None:
        self._target = target
        self._zone = zone
        try:
            self._source = pyarrow.RecordBatchReader.from_stream(_Capsule(capsule))
        except pyarrow.ArrowException as error:  # such as for the 128-bit integers of Polars
            raise _unreadable(error) from None
        self._declined = declined
        self._error: BaseException | None = None
        try:
            converts = Converters(ReadOptions(), Notes([])).of_schema(self._source.schema)
        except InputError as error:
            raise SchemaError(f"collection {target.name!r}: {error}") from None
        self._names = list(converts)
        self._converts = {self._names[at]: converts[self._names[at]] for at in declined}

    def store(self, put: Put) -> int:
        """Pass the stream to the core, and return the number of rows. Raises SchemaError."""
        fields = [field.with_name(name) for field, name in zip(self._source.schema, self._names)]
        for at in self._declined:
            fields[at] = pyarrow.field(self._names[at], pyarrow.large_binary())
        schema = pyarrow.schema(fields)
        reader = pyarrow.RecordBatchReader.from_batches(schema, self._batches(schema))
        with keyword_spelling():
            count = put(reader.__arrow_c_stream__(), self._declined)
        if self._error is not None:
            raise self._error
        return count

    def _batches(self, schema: Any) -> Iterator[Any]:
        """End at an error and keep it, because the stream would reduce it to a message."""
        rows = 0
        try:
            for batch in slices(self._source_batches()):
                columns = batch.columns
                for at, values in zip(self._declined, self._encoded_columns(batch, rows)):
                    columns[at] = pyarrow.array(values, pyarrow.large_binary())
                yield pyarrow.RecordBatch.from_arrays(columns, schema=schema)
                rows += batch.num_rows
        except pyarrow.ArrowException as error:
            self._error = error if isinstance(error, MemoryError) else _unreadable(error)
        except (Exception, KeyboardInterrupt, SystemExit) as error:
            self._error = error

    def _source_batches(self) -> Iterator[Any]:
        try:
            yield from self._source
        except OSError as error:
            raise _unreadable(error) from None

    def _encoded_columns(self, batch: Any, before: int) -> list[list[bytes]]:
        """Return the declined columns of a batch that follows `before` rows."""
        declined = batch.select(self._declined)
        try:
            return list(map(self._encoded, self._converts.values(), declined.columns))
        except InputError, SchemaError:
            self._reject_first_invalid(declined, before)
            raise

    def _encoded(self, convert: Convert, array: Any) -> list[bytes]:
        values = convert(array)
        is_final = not self._zone or (pyarrow.types.is_timestamp(array.type) and array.type.tz)
        stored = values if is_final else map(partial(in_zone, zone=self._zone), values)
        return list(map(partial(encode_field, self._target), stored))

    def _reject_first_invalid(self, declined: Any, before: int) -> None:
        for number, row in enumerate(documents(declined, self._converts), before + 1):
            if isinstance(row, InputError):
                raise self._rejection(number, str(row)) from None
            for name, value in row.items():
                try:
                    encode_field(self._target, in_zone(value, self._zone))
                except SchemaError as error:
                    raise self._rejection(number, f"column {name!r}: {error}") from None

    def _rejection(self, row: int, reason: str) -> SchemaError:
        return SchemaError(f"collection {self._target.name!r}: row {row}, {reason}")


class _Capsule(NamedTuple):
    """Offers a stream that its producer has already exported."""

    stream: object

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        return self.stream


def _unreadable(error: Exception) -> SchemaError:
    return SchemaError(f"cannot read the Arrow stream: {error}")
