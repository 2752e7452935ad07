"""Reads Excel workbooks, through openpyxl."""

from __future__ import annotations

import zlib
from collections.abc import Iterator
from datetime import datetime, time
from itertools import islice
from typing import IO, Any
from zipfile import BadZipFile

from velocity.py.cli.common.errors import CorruptInputError, InputError
from velocity.py.cli.formats.cells import Column
from velocity.py.cli.formats.conversion import to_field_value
from velocity.py.cli.formats.header import (
    SAMPLE_ROWS,
    Names,
    Totals,
    column_names,
    filled,
    header_row,
    too_many_cells,
)
from velocity.py.cli.formats.streams import missing_library
from velocity.py.cli.formats.tables import not_found


def rows(
    file: IO[bytes], table: str | None, header: list[str] | None, notes: list[str]
) -> Iterator[tuple[int, Any]]:
    """Yield the rows of a sheet as documents, with their row numbers. Raises CorruptInputError."""
    try:
        yield from _rows(file, table, header, notes)
    except (BadZipFile, EOFError, zlib.error, SyntaxError) as error:  # XML parsers: SyntaxError
        raise CorruptInputError(f"the xlsx file is truncated or corrupt: {error}") from None


def _rows(
    file: IO[bytes], table: str | None, header: list[str] | None, notes: list[str]
) -> Iterator[tuple[int, Any]]:
    try:
        import openpyxl
    except ImportError:
        raise missing_library("reading an Excel file", "openpyxl") from None
    try:
        book = openpyxl.load_workbook(file, read_only=True, data_only=True)
    except Exception as error:  # zipfile and XML errors, or KeyError
        raise InputError(f"not a valid Excel workbook: {error}") from None
    sheet = _sheet(book, table)
    sheet.reset_dimensions()  # some programs write wrong dimensions
    first = list(islice(sheet.iter_rows(values_only=True), SAMPLE_ROWS))
    last = -1  # the last row before the data
    names = Names(header or [])
    if header is None:
        at, last = header_row(first, notes)
        names = column_names(first[at] if first else (), at + 1)
    totals = Totals(len(names))
    texts = [Column(name) for name in names]
    previous: tuple[int, list[Any]] | None = None  # held back, since it may be a totals row
    blank = False  # whether a stored cell has no value, like an uncalculated formula
    for number, row in enumerate(sheet.iter_rows(min_row=last + 2), last + 2):
        blank = blank or any(map(_is_blank, row))
        cells = [_value(cell) for cell in row]
        if not filled(cells):
            continue
        if previous:
            totals.add(previous[1])
            yield previous[0], _document(names, previous[1])
        previous = number, cells
        for column, cell in zip(texts, cells):
            if isinstance(cell, str):
                column.add(number, cell)
    if previous and totals.is_last(previous[1]):
        notes.append(totals.note("row", previous[0]))
    elif previous:
        yield previous[0], _document(names, previous[1])
    notes += filter(None, (column.text_cells_note("row") for column in texts))
    if blank and (coordinate := _uncalculated(sheet, openpyxl.load_workbook(file, read_only=True))):
        notes.append(
            f"formulas without a calculated value, as in {coordinate}, are imported as null. To "
            "calculate them, open the file in a spreadsheet program and save it"
        )


def _is_blank(cell: Any) -> bool:
    """Return whether a cell is stored without a value. Absent cells have no coordinate."""
    return cell.value is None and cell.data_type == "n" and hasattr(cell, "coordinate")


def _uncalculated(sheet: Any, formulas: Any) -> str | None:
    """Return the coordinate of the first formula without a value, or None.

    `formulas` is the same workbook, loaded with formulas instead of values.
    """
    formula_sheet = formulas[sheet.title]
    formula_sheet.reset_dimensions()
    for row, formula_row in zip(sheet.iter_rows(), formula_sheet.iter_rows()):
        for cell, source in zip(row, formula_row):
            if source.data_type == "f" and _is_blank(cell):
                return str(cell.coordinate)
    return None


def _value(cell: Any) -> Any:
    """Return a cell's value. A datetime that is formatted without a time becomes a date."""
    value = cell.value
    if isinstance(value, datetime) and value.time() == time() and "h" not in cell.number_format:
        return value.date()
    return value


def _document(names: Names, cells: list[Any]) -> dict[str, Any] | InputError:
    try:
        if filled(cells[len(names) :]):
            raise too_many_cells(len(cells), len(names))
        cells += [None] * (len(names) - len(cells))
        return names.document(map(to_field_value, cells))
    except InputError as error:
        return error


def _sheet(book: Any, table: str | None) -> Any:
    names = book.sheetnames
    if table is not None:
        if table not in names:
            raise not_found("sheet", table, names)
        return book[table]
    used = [sheet for sheet in book.worksheets if _has_rows(sheet)]
    if len(used) > 1:
        titles = ", ".join(repr(sheet.title) for sheet in used)
        raise InputError(f"more than one sheet has data ({titles}). Select one with --table")
    return used[0] if used else book.worksheets[0]


def _has_rows(sheet: Any) -> bool:
    return any(map(filled, sheet.iter_rows(values_only=True)))
