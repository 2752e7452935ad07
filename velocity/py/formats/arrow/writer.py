"""Writes Parquet and Arrow files, through pyarrow."""

from __future__ import annotations

from datetime import date, datetime
from decimal import Decimal
from itertools import islice
from typing import IO, Any

from velocity.py.api.arrow_types import NaiveDatetime, fitted
from velocity.py.formats.errors import InputError, library
from velocity.py.formats.selection import EXACT_MAX, Selection, Shape, Table
from velocity.py.formats.tabular.cells import text_of

BATCH = 100_000  # rows per row group or record batch
BATCH_BYTES = 16 << 20  # limits a batch of large rows


class _NoCommonType(Exception):
    """The values of a column do not fit one Arrow type."""


def write(file: IO[bytes], selection: Selection, format: str) -> None:
    pyarrow = library("pyarrow", f"--format {format}")
    parquet = library("pyarrow.parquet", f"--format {format}", "pyarrow")
    with selection.table() as table:
        types = {name: _column_type(selection, table, name, format) for name in table.columns}
        text = pyarrow.large_string()
        schema = pyarrow.schema([(name, text if t is None else t) for name, t in types.items()])
        if format == "parquet":
            writer = parquet.ParquetWriter(file, schema, write_page_checksum=True)
        else:
            options = pyarrow.ipc.IpcWriteOptions(compression="lz4")
            writer = pyarrow.ipc.new_file(file, schema, options=options)
        rows = table.rows()
        count = max(1, min(BATCH, BATCH_BYTES * len(table) // max(table.size, 1)))
        with writer:
            while batch := [fields for _, fields in islice(rows, count)]:
                arrays = [
                    _array([row.get(name) for row in batch], t, selection.native_types)
                    for name, t in types.items()
                ]
                writer.write_table(pyarrow.table(arrays, schema=schema))


def _column_type(selection: Selection, table: Table, name: str, format: str) -> Any:
    """Return a column's Arrow type, or None if its values must be converted to strings."""
    effects: list[tuple[str, str]] = []
    try:
        kind = _type(table.columns[name], name, format, effects)
    except _NoCommonType:
        selection.add_warning(
            f"column {name!r} is exported as strings because {format} has no type that fits all of "
            "its values"
        )
        return None
    for path, effect in effects:
        selection.warn(path, None, effect)
    return kind if table.columns[name].count else None  # the ids of an empty table


def _type(shape: Shape, path: str, format: str, effects: list[tuple[str, str]]) -> Any:
    """Return the Arrow type of a shape, and append what it changes to `effects`."""
    import pyarrow

    if shape.kinds == {int, float} and shape.largest_integer <= EXACT_MAX:
        effects.append((path, "integers among floats are exported as floats"))
        return pyarrow.float64()
    if shape.kinds - {int} == {Decimal}:
        return _decimal_type(shape, path, format, effects)
    if shape.kinds == {date, NaiveDatetime}:
        effects.append((path, "dates among naive datetimes are exported as their midnight"))
        return pyarrow.timestamp("us")
    if len(shape.kinds) > 1 or shape.is_irregular():
        raise _NoCommonType
    if shape.items:
        return pyarrow.list_(_type(shape.items, path, format, effects))
    if shape.kinds == {dict}:
        if format == "parquet" and not shape.fields:  # it has no empty structs
            raise _NoCommonType
        for name in shape.optional_fields():
            effects.append((f"{path}.{name}", "missing fields are exported as null"))
        fields = shape.fields.items()
        return pyarrow.struct([(n, _type(s, f"{path}.{n}", format, effects)) for n, s in fields])
    if shape.has_offset:
        effects.append((path, "datetimes are converted to UTC"))
    scalars = {
        bool: pyarrow.bool_(),
        int: pyarrow.int64(),
        float: pyarrow.float64(),
        str: pyarrow.large_string(),
        bytes: pyarrow.large_binary(),
        datetime: pyarrow.timestamp("us", "UTC"),
        NaiveDatetime: pyarrow.timestamp("us"),
        date: pyarrow.date32(),
    }
    return scalars[next(iter(shape.kinds))] if shape.kinds else pyarrow.null()


def _decimal_type(shape: Shape, path: str, format: str, effects: list[tuple[str, str]]) -> Any:
    import pyarrow

    if shape.width.scales != {shape.width.scale}:
        effects.append((path, "decimals are padded with zeros to the largest scale"))
    if int in shape.kinds:
        effects.append((path, "integers among decimals are exported as decimals"))
        shape.width.add(shape.largest_integer)
    try:
        return shape.width.arrow_type(pyarrow)
    except ValueError as error:
        raise InputError(
            f"{format} cannot hold field {path!r:.80}: {error}. Export JSON instead"
        ) from None


def _array(values: list[Any], kind: Any, native_types: bool) -> Any:
    import pyarrow

    if kind is not None:
        return pyarrow.array([fitted(v, kind) for v in values] if native_types else values, kind)
    return pyarrow.array([v if v is None else text_of(v) for v in values], pyarrow.large_string())
