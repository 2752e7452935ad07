"""Converts Arrow arrays to field values, and reports the columns whose values change."""

import struct
from collections.abc import Callable, Iterable, Iterator
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from itertools import islice
from typing import Any

from velocity.py.tools.formats.column_names import numbering_notes, unique_names
from velocity.py.tools.formats.conversion import object_of, to_field_value
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.limits import DOCUMENT_MAX, YEARS, too_large
from velocity.py.tools.formats.notes import Notes, quoted
from velocity.py.tools.formats.options import ReadOptions
from velocity.py.values.decimals import CONTEXT, DIGITS_MAX

Convert = Callable[[Any], list[Any]]  # from an array

_EXTENSION = b"ARROW:extension:name"  # names a type that pyarrow does not know
_NATIVE_EXTENSIONS = ("arrow.uuid", "arrow.json", "arrow.bool8")
_DAY = 86_400  # seconds
_PER_SECOND = {"s": 1, "ms": 10**3, "us": 10**6}


def nanoseconds_note(path: str) -> str:
    return f"column {path!r} has nanoseconds, which are truncated to microseconds"


class Converters:
    """Builds the converters of a table's columns."""

    def __init__(self, options: ReadOptions, notes: Notes) -> None:
        import pyarrow

        self.notes = notes
        self._pyarrow, self._types = pyarrow, pyarrow.types
        self._type_of = options._replace(guess=True).type_of  # only what --types specifies
        self._intervals: Iterator[bool] = iter(())

    def of_schema(self, schema: Any, intervals: Iterable[bool] = ()) -> dict[str, Convert]:
        """`intervals` has for each leaf column whether its type is Parquet's INTERVAL."""
        names = unique_names(schema.names)
        for note in numbering_notes(schema.names, names):
            self.notes.add(note)
        self._intervals = iter(intervals)
        return {name: self._of_field(field, name) for name, field in zip(names, schema)}

    def _of_field(self, field: Any, path: str) -> Convert:
        """Return a converter, which raises InputError if any value of the array is invalid."""
        kind = field.type
        name = getattr(kind, "extension_name", None) or (field.metadata or {}).get(_EXTENSION)
        if not name or name in _NATIVE_EXTENSIONS:
            return self._of_type(kind, path)
        storage = getattr(kind, "storage_type", kind)
        problem = f"column {path!r} has an extension type"
        if not self._types.is_integer(storage):
            self.notes.add(f"{problem}, and is imported as its underlying values")
        elif self._type_of(path) != "int":
            raise InputError(
                f"{problem}, such as a pandas period, whose integers would lose their meaning. "
                "Convert it to strings or timestamps first"
            )
        convert = self._of_type(storage, path)
        return lambda array: convert(getattr(array, "storage", array))

    def _of_type(self, kind: Any, path: str) -> Convert:
        types = self._types
        if types.is_dictionary(kind):
            return self._dictionary(self._of_type(kind.value_type, path))
        if types.is_run_end_encoded(kind):
            return _runs(self._of_type(kind.value_type, path))
        if types.is_union(kind):
            return self._union(kind, path)
        if types.is_struct(kind):
            return self._struct(kind, path)
        if types.is_map(kind):
            return self._map(kind, path)
        if hasattr(kind, "value_field"):
            return self._list(self._of_field(kind.value_field, path))
        if next(self._intervals, False):
            return self._each(path, lambda data: self._interval(path, *_parquet_interval(data)))
        if kind == self._pyarrow.month_day_nano_interval():
            return self._each(path, lambda parts: self._interval(path, *parts))
        if types.is_decimal(kind) and self._type_of(path) == "string":
            return self._each(path, "{:f}".format)
        if types.is_decimal(kind) and kind.precision > DIGITS_MAX:
            return self._each(path, _without_padding)
        plain = types.is_integer, types.is_floating, types.is_boolean, types.is_string
        convert = self._each(path, None if any(each(kind) for each in plain) else to_field_value)
        if types.is_time(kind):
            convert = self._times(convert)
        if types.is_timestamp(kind) and kind.tz:
            convert = self._zoned(kind.tz, path)
        if getattr(kind, "unit", None) == "ns":
            return lambda array: convert(self._microseconds(array, path))
        return convert

    def _times(self, convert: Convert) -> Convert:
        """Keep the end of the day, which pyarrow converts to its beginning."""

        def converted(array: Any) -> list[Any]:
            end = _DAY * _PER_SECOND[array.type.unit]
            ticks = array.view(f"int{array.type.bit_width}").to_pylist()
            return ["24:00:00" if t == end else text for t, text in zip(ticks, convert(array))]

        return converted

    def _zoned(self, name: str, path: str) -> Convert:
        """Convert timestamps to their zone, or to UTC if it is unknown or they do not fit it."""
        pyarrow = self._pyarrow
        try:
            zone = pyarrow.scalar(0, pyarrow.timestamp("s", name)).as_py().tzinfo
        except pyarrow.ArrowException, ImportError, LookupError, OSError, ValueError:
            zone = UTC
            self.notes.add(f"column {path!r} has the unknown time zone {name!r:.80}. UTC is used")
        epoch, local = datetime(1970, 1, 1, tzinfo=zone), zone.fromutc

        def local_or_utc(value: datetime) -> datetime:
            try:
                return value.astimezone(zone)
            except OverflowError:  # such as the last second of 9999, which stands for "never"
                return value

        careful = self._each(path, local_or_utc)

        def converted(array: Any) -> list[Any]:
            """This is several times as fast as `to_pylist`."""
            tick = timedelta(seconds=1) / _PER_SECOND[array.type.unit]
            ticks = array.view("int64").to_pylist()
            try:
                return [each if each is None else local(epoch + tick * each) for each in ticks]
            except OverflowError:
                return careful(array.view(pyarrow.timestamp(array.type.unit, "UTC")))

        return converted

    def _each(self, path: str, convert: Callable[[Any], Any] | None) -> Convert:
        def converted(array: Any) -> list[Any]:
            try:
                values: list[Any] = array.to_pylist()
                return [v if v is None else convert(v) for v in values] if convert else values
            except (InputError, ArithmeticError, LookupError, ValueError) as error:
                is_date = self._types.is_timestamp(array.type) or self._types.is_date(array.type)
                is_far = is_date and isinstance(error, OverflowError)
                reason = f"a date must be {YEARS}" if is_far else str(error)
                if not isinstance(error, InputError):
                    reason = f"cannot read a value: {reason}"
                raise InputError(f"{reason} (column {path!r})") from None

        return converted

    def _dictionary(self, convert: Convert) -> Convert:
        """Convert each value once, and only if it is used."""

        def converted(array: Any) -> list[Any]:
            used, dictionary = array.indices.unique().drop_null(), array.dictionary
            if self._types.is_string_view(dictionary.type):  # as from polars. Views have no take()
                dictionary = dictionary.cast("large_string")
            elif self._types.is_binary_view(dictionary.type):
                dictionary = dictionary.cast("large_binary")
            values = dict(zip(used.to_pylist(), convert(dictionary.take(used))))
            return list(map(values.get, array.indices.to_pylist()))

        return converted

    def _union(self, kind: Any, path: str) -> Convert:
        converts = [self._of_field(field, path) for field in kind]

        def numbers(array: Any, width: str, buffer: int) -> list[int]:
            """pyarrow's own properties ignore the offset of a slice."""
            buffers = [None, array.buffers()[buffer]]
            type = self._pyarrow.type_for_alias(width)
            found = self._pyarrow.Array.from_buffers(type, len(array), buffers, offset=array.offset)
            return list(found.to_pylist())

        def converted(array: Any) -> list[Any]:
            members = map(kind.type_codes.index, numbers(array, "int8", 1))
            rows = numbers(array, "int32", 2) if kind.mode == "dense" else range(len(array))
            return [converts[n](array.field(n).slice(row, 1))[0] for n, row in zip(members, rows)]

        return converted

    def _struct(self, kind: Any, path: str) -> Convert:
        given = [field.name for field in kind]
        names = unique_names(given)
        if numbered := [new for old, new in zip(given, names) if new != old]:
            self.notes.add(
                f"column {path!r}: fields that repeat a name are imported as {quoted(numbered)}"
            )
        if set(names) - {"typed_value"} == {"metadata", "value"} and all(
            self._types.is_binary(getattr(each, "value_type", each))
            for each in (kind.field("metadata").type, kind.field("value").type)
        ):
            self.notes.add(
                f"column {path!r} is a variant, and is imported in its binary encoding. To get its "
                "values, cast it to JSON when you write the file"
            )
        converts = [self._of_field(field, f"{path}.{name}") for name, field in zip(names, kind)]

        def converted(array: Any) -> list[Any]:
            columns = [convert(child) for convert, child in zip(converts, array.flatten())]
            rows = zip(array.is_valid().to_pylist(), *columns)
            return [dict(zip(names, row)) if is_valid else None for is_valid, *row in rows]

        return converted

    def _map(self, kind: Any, path: str) -> Convert:
        keys, items = self._of_field(kind.key_field, path), self._of_field(kind.item_field, path)
        entries = self._pyarrow.list_(self._pyarrow.struct([kind.key_field, kind.item_field]))
        lists = self._list(lambda pairs: list(zip(keys(pairs.field(0)), items(pairs.field(1)))))

        def converted(array: Any) -> list[Any]:
            return [p if p is None else object_of(p) for p in lists(array.cast(entries))]

        return converted

    def _list(self, convert: Convert) -> Convert:
        def converted(array: Any) -> list[Any]:
            from pyarrow.compute import list_value_length

            lengths = list_value_length(array).to_pylist()
            if sum(filter(None, lengths)) > DOCUMENT_MAX:
                raise too_large()
            items = iter(convert(array.flatten()))
            return [None if length is None else list(islice(items, length)) for length in lengths]

        return converted

    def _microseconds(self, array: Any, path: str) -> Any:
        """Cast an array of nanoseconds, and drop the last three digits that a value shows."""
        kind, pyarrow = array.type, self._pyarrow
        if self._types.is_timestamp(kind):
            coarser = pyarrow.timestamp("us", kind.tz)
        else:
            coarser = (pyarrow.time64 if self._types.is_time(kind) else pyarrow.duration)("us")
        truncated = array.cast(coarser, safe=False)
        if truncated.cast(kind).equals(array):
            return truncated
        self.notes.add(nanoseconds_note(path))
        if not self._types.is_timestamp(kind):
            return truncated
        # The cast rounds towards 1970, which would make an earlier time later.
        ticks = array.view("int64").to_pylist()
        return pyarrow.array([each if each is None else each // 1000 for each in ticks], coarser)

    def _interval(self, path: str, months: int, days: int, nanoseconds: int) -> float | str:
        if not months:
            return (days * _DAY * 10**9 + nanoseconds) / 10**9
        text = f"P{months}M{days}DT{Decimal(nanoseconds) / 10**9:f}S"
        self.notes.add(
            f"column {path!r}: intervals with months have no fixed length, and are imported as "
            f"strings such as {text}",
            ("months", path),
        )
        return text


def _runs(convert: Convert) -> Convert:
    """Return the converter of a run-end encoded array whose values `convert` converts."""

    def converted(array: Any) -> list[Any]:
        runs = array.find_physical_offset(), array.find_physical_length()
        ends = array.run_ends.slice(*runs).to_pylist()
        values: list[Any] = []
        for value, end in zip(convert(array.values.slice(*runs)), ends):
            values += [value] * (min(end - array.offset, len(array)) - len(values))
        return values

    return converted


def _without_padding(value: Decimal) -> Decimal:
    """Drop the trailing zeros that a document cannot hold."""
    rounded = CONTEXT.create_decimal(value)
    return rounded if rounded == value else value


def _parquet_interval(data: bytes) -> tuple[int, int, int]:
    months, days, milliseconds = struct.unpack("<III", data)
    return months, days, milliseconds * 10**6
