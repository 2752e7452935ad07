"""Reads a sheet of an Excel workbook."""

from __future__ import annotations

import math
import re
import shlex
from collections.abc import Iterator
from functools import cache
from typing import IO, Any

from velocity.py.formats.errors import InputError
from velocity.py.formats.excel import sheets
from velocity.py.formats.excel.workbooks import Cell, Range, Workbook, reporting_corruption
from velocity.py.formats.notes import Notes
from velocity.py.formats.number_formats import NumberFormat
from velocity.py.formats.options import ReadOptions
from velocity.py.formats.streams import missing_library
from velocity.py.formats.tables import not_found

_INTEGER = re.compile(r"-?[0-9]{1,18}")


def rows(file: IO[bytes], options: ReadOptions, notes: list[str]) -> Iterator[tuple[int, Any]]:
    """Yield the rows of a sheet as documents, with their row numbers. Raises CorruptInputError."""
    try:
        import openpyxl  # noqa: F401
    except ImportError:
        raise missing_library("reading an Excel file", "openpyxl") from None
    with reporting_corruption():
        book = Workbook(file)
        sheet = _sheet(book, options.table)
    if book.is_export:
        options = options._replace(guess=False)
    yield from sheets.documents(_cells(book, sheet, Notes(notes)), options, notes)


def _sheet(book: Workbook, table: str | None) -> str:
    names = list(book.sheets)
    if table is not None:
        if table not in names:
            raise not_found("sheet", table, names)
        return table
    if not names:
        raise InputError("the workbook has no sheet with cells")
    used = [name for name in names if next(book.rows(name), None)]
    if len(used) > 1:
        titles = ", ".join(map(repr, used))
        raise InputError(f"more than one sheet has data ({titles}). Select one with --table")
    return (used or names)[0]


def _cells(book: Workbook, sheet: str, notes: Notes) -> Iterator[tuple[int, list[Any]]]:
    """Yield the number and the values of each row that is not empty."""
    with reporting_corruption():
        if link := book.first_link(sheet):
            notes.add(f"hyperlinks, as in {link}, are imported as their text, without the address")
        if book.has_comments(sheet):
            notes.add("the comments of cells are not imported")
        merged = _Merged(book.merged_ranges(sheet), notes)
        reader = _Values(book, notes)
        for number, cells in book.rows(sheet):
            merged.fill(number, cells)
            values: list[Any] = [None] * max(cells)
            for column, cell in cells.items():
                values[column - 1] = reader.value(cell, number, column)
            yield number, values


class _Merged:
    """Repeats the value of a merged range in each of its rows."""

    def __init__(self, ranges: list[Range], notes: Notes) -> None:
        self._waiting = ranges[::-1]
        self._open: dict[int, tuple[Range, Cell]] = {}  # by column
        self._notes = notes

    def fill(self, number: int, cells: dict[int, Cell]) -> None:
        while self._waiting and self._waiting[-1].top <= number:
            area = self._waiting.pop()
            if area.top == number and area.left in cells:
                self._open[area.left] = area, cells[area.left]
                self._notes.add(
                    f"the value of merged cells, such as {area.name}, is imported in each of their "
                    "rows, in the first of their columns",
                    "merged",
                )
        self._open = {left: each for left, each in self._open.items() if each[0].bottom >= number}
        for left, (_, cell) in self._open.items():
            cells.setdefault(left, cell)


class _Values:
    """Converts stored cells to values."""

    def __init__(self, book: Workbook, notes: Notes) -> None:
        self._notes = notes
        formats = dict(enumerate(book.formats))
        self._format = cache(lambda style: NumberFormat(formats.get(style, 0), book.starts_in_1904))

    def value(self, cell: Cell, row: int, column: int) -> Any:
        kind, text, style = cell
        if text is None:
            self._notes.add(
                f"formulas without a calculated value, as in {_name(row, column)}, are imported as "
                "null. To calculate them, open the file in a spreadsheet program and save it",
                "formulas",
            )
        elif kind == "n":
            return self._number(text, self._format(style), row, column)
        elif kind == "b":
            return text.strip().lower() in ("1", "true")
        elif kind == "d":
            from openpyxl.utils.datetime import from_ISO8601

            return self._format(style).shown(from_ISO8601(text))
        elif kind == "e":
            self._notes.add(
                f"the error value {text!r:.20}, as in {_name(row, column)}, is a string unless "
                f"you pass --null {shlex.quote(text[:20])}",
                text,
            )
        return text

    def _number(self, text: str, format: NumberFormat, row: int, column: int) -> Any:
        number = int(text) if _INTEGER.fullmatch(text) else float(text)
        if not math.isfinite(number):
            return text
        if format.is_date:
            if (value := format.date(number)) is not None:
                return value
            effect = f"{number} is not a valid date, and is imported as a number"
        elif not format.pads:
            return number
        elif (value := format.padded(number)) is not None:
            effect = f"numbers with the format {format.code!r} become strings, such as {value!r}"
        else:
            effect = f"{number} is imported as a number, without its format {format.code!r}"
        self._notes.add(f"cell {_name(row, column)}: {effect}", (column, format, value is None))
        return number if value is None else value


def _name(row: int, column: int) -> str:
    from openpyxl.utils import get_column_letter

    return f"{get_column_letter(column)}{row}"
