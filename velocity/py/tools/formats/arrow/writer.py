"""Writes Parquet and Arrow files, through pyarrow."""

from collections.abc import Iterator
from datetime import date, timezone
from decimal import Decimal
from itertools import islice
from typing import IO, Any

from velocity.py.api.dataframes.arrow_types import (
    NoCommonType,
    TooManyDigits,
    arrow_type,
    column_offset,
    fitted,
)
from velocity.py.api.dataframes.shapes import NaiveDatetime, Shape
from velocity.py.tools.formats.errors import InputError, library
from velocity.py.tools.formats.selection import Selection, Table
from velocity.py.tools.formats.spelling import option
from velocity.py.tools.formats.tabular.cells import text_of

BATCH = 100_000  # rows per row group or record batch
BATCH_BYTES = 16 << 20  # limits a batch of large rows


def write(file: IO[bytes], selection: Selection, format: str) -> None:
    pyarrow = library("pyarrow", option("format", format))
    parquet = library("pyarrow.parquet", option("format", format), "pyarrow")
    with selection.table() as table:
        types = {name: _column_type(selection, table, name, format) for name in table.columns}
        text = pyarrow.large_string()
        schema = pyarrow.schema([(name, text if t is None else t) for name, t in types.items()])
        if format == "parquet":
            writer = parquet.ParquetWriter(file, schema, write_page_checksum=True)
        else:
            options = pyarrow.ipc.IpcWriteOptions(compression="lz4")
            writer = pyarrow.ipc.new_file(file, schema, options=options)
        unfitted = {name for name, shape in table.columns.items() if _needs_fitting(shape)}
        rows = table.rows()
        count = max(1, min(BATCH, BATCH_BYTES * len(table) // max(table.size, 1)))
        with writer:
            while batch := [fields for _, fields in islice(rows, count)]:
                arrays = [
                    _array([row.get(name) for row in batch], t, name in unfitted)
                    for name, t in types.items()
                ]
                writer.write_table(pyarrow.table(arrays, schema=schema))


def _column_type(selection: Selection, table: Table, name: str, format: str) -> Any:
    """Return a column's Arrow type, or None if its values must be converted to strings."""
    import pyarrow

    column = table.columns[name]
    parts = list(_parts(column, name))
    try:
        kind = arrow_type(pyarrow, column)
        if format == "parquet" and any(shape.objects and not shape.fields for _, shape in parts):
            raise NoCommonType("Parquet has no empty structs")
    except TooManyDigits as error:
        raise InputError(
            f"{format} cannot hold field {name!r:.80}: {error}. Export JSON instead"
        ) from None
    except NoCommonType:
        selection.add_warning(
            f"column {name!r} is exported as strings because {format} has no type that fits all of "
            "its values"
        )
        return None
    for path, shape in parts:
        for field in shape.optional_fields():
            selection.warn(f"{path}.{field}", None, "missing fields are exported as null")
        for effect in _effects(shape, shape is not column):
            selection.warn(path, None, effect)
    return kind if column.count else None  # the ids of an empty table


def _parts(shape: Shape, path: str) -> Iterator[tuple[str, Shape]]:
    """Yield a shape and those nested in it, with their paths."""
    yield path, shape
    if shape.items:
        yield from _parts(shape.items, path)
    for name, field in shape.fields.items():
        yield from _parts(field, f"{path}.{name}")


def _effects(shape: Shape, is_nested: bool) -> Iterator[str]:
    """Describe how its Arrow type changes the values of a shape, apart from nested ones."""
    if shape.kinds == {int, float}:
        yield "integers among floats are exported as floats"
    if shape.kinds == {date, NaiveDatetime}:
        yield "dates among naive datetimes are exported as their midnight"
    if len(shape.scales) > 1 or min(shape.scales, default=0) < 0:
        yield "decimals are padded with zeros to the largest scale"
    if shape.kinds == {int, Decimal}:
        yield "integers among decimals are exported as decimals"
    offset = column_offset(next(iter(shape.offsets), None), is_nested)
    if shape.offsets.keys() - {offset}:
        yield f"datetimes are converted to {timezone(offset)}"


def _needs_fitting(column: Shape) -> bool:
    return any(shape.kinds & {Decimal, date} for _, shape in _parts(column, ""))


def _array(values: list[Any], kind: Any, fits: bool) -> Any:
    import pyarrow

    if kind is not None:
        return pyarrow.array([fitted(v, kind) for v in values] if fits else values, kind)
    return pyarrow.array([v if v is None else text_of(v) for v in values], pyarrow.large_string())
