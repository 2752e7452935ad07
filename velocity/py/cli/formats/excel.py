"""Excel's workbooks, through openpyxl."""

from __future__ import annotations

import zlib
from collections.abc import Iterator
from datetime import datetime, time
from itertools import islice
from typing import IO, Any
from zipfile import BadZipFile

from velocity.py.cli.common.errors import DamageError, InputError
from velocity.py.cli.formats.cells import Column
from velocity.py.cli.formats.conversion import stored
from velocity.py.cli.formats.header import (
    SAMPLE_ROWS,
    Names,
    Totals,
    column_names,
    filled,
    header_row,
)
from velocity.py.cli.formats.streams import needs


def rows(
    file: IO[bytes], table: str | None, header: list[str] | None, notes: list[str]
) -> Iterator[tuple[int, Any]]:
    """The rows of a sheet as documents, each with its number in the sheet. Raises DamageError."""
    try:
        yield from _rows(file, table, header, notes)
    except (BadZipFile, EOFError, zlib.error, SyntaxError) as error:  # SyntaxError: of XML parsers
        raise DamageError(f"the xlsx file is damaged: {error}") from None


def _rows(
    file: IO[bytes], table: str | None, header: list[str] | None, notes: list[str]
) -> Iterator[tuple[int, Any]]:
    try:
        import openpyxl
    except ImportError:
        raise needs("an Excel file", "openpyxl") from None
    try:
        book = openpyxl.load_workbook(file, read_only=True, data_only=True)
    except Exception as error:  # of zipfile, of the XML parser, KeyError
        raise InputError(f"no Excel workbook: {error}") from None
    sheet = _sheet(book, table)
    sheet.reset_dimensions()  # programs write wrong ones
    first = list(islice(sheet.iter_rows(values_only=True), SAMPLE_ROWS))
    last = -1  # row before the data
    names = Names(header or [])
    if header is None:
        at, last = header_row(first, notes)
        names = column_names(first[at] if first else (), at + 1)
    totals = Totals(len(names))
    texts = [Column(name) for name in names]
    held: tuple[int, list[Any]] | None = None  # the last row may sum up the others
    blank = False  # a cell is in the file without a value, as a formula may be
    for number, row in enumerate(sheet.iter_rows(min_row=last + 2), last + 2):
        blank = blank or any(map(_is_blank, row))
        cells = [_value(cell) for cell in row]
        if not filled(cells):
            continue
        if held:
            totals.add(held[1])
            yield held[0], _document(names, held[1])
        held = number, cells
        for column, cell in zip(texts, cells):
            if isinstance(cell, str):
                column.add(number, cell)
    if held and totals.is_last(held[1]):
        notes.append(totals.note("row", held[0]))
    elif held:
        yield held[0], _document(names, held[1])
    notes += filter(None, (column.looks("row") for column in texts))
    if blank and (place := _uncalculated(sheet, openpyxl.load_workbook(file, read_only=True))):
        notes.append(
            f"formulas that were never calculated are null, as the one in {place}: open the file "
            "in a spreadsheet and save it"
        )


def _is_blank(cell: Any) -> bool:
    """Cells that the file does not have know no place."""
    return cell.value is None and cell.data_type == "n" and hasattr(cell, "coordinate")


def _uncalculated(sheet: Any, formulas: Any) -> str | None:
    """The first cell with a formula and no value. formulas: the workbook, read for these."""
    same = formulas[sheet.title]
    same.reset_dimensions()
    for row, written in zip(sheet.iter_rows(), same.iter_rows()):
        for cell, source in zip(row, written):
            if source.data_type == "f" and _is_blank(cell):
                return str(cell.coordinate)
    return None


def _value(cell: Any) -> Any:
    """A date is one that is shown without a time of day."""
    value = cell.value
    if isinstance(value, datetime) and value.time() == time() and "h" not in cell.number_format:
        return value.date()
    return value


def _document(names: Names, cells: list[Any]) -> dict[str, Any] | InputError:
    try:
        if filled(cells[len(names) :]):
            raise InputError(f"{len(cells)} cells, but {len(names)} columns have names")
        cells += [None] * (len(names) - len(cells))
        return names.document(map(stored, cells))
    except InputError as error:
        return error


def _sheet(book: Any, table: str | None) -> Any:
    names = book.sheetnames
    if table is not None:
        if table not in names:
            raise InputError(f"there is no sheet {table!r}, but {', '.join(map(repr, names))}")
        return book[table]
    used = [sheet for sheet in book.worksheets if _has_rows(sheet)]
    if len(used) > 1:
        there = ", ".join(repr(sheet.title) for sheet in used)
        raise InputError(f"several sheets have rows ({there}): say which with --table")
    return used[0] if used else book.worksheets[0]


def _has_rows(sheet: Any) -> bool:
    return any(map(filled, sheet.iter_rows(values_only=True)))
