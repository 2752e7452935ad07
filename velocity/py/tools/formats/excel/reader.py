"""Reads a sheet of an Excel workbook, whose number formats mark dates, durations and codes."""

import math
import re
from collections.abc import Iterator
from datetime import datetime, time
from decimal import Decimal
from functools import cache
from typing import IO, Any

from velocity.py.tools.formats.conversion import Literal
from velocity.py.tools.formats.errors import InputError, library, not_found
from velocity.py.tools.formats.excel import sheets
from velocity.py.tools.formats.excel.binary_workbooks import BinaryWorkbook, is_xls
from velocity.py.tools.formats.excel.workbooks import (
    Cell,
    Range,
    Workbook,
    cell_name,
    reporting_corruption,
)
from velocity.py.tools.formats.notes import Notes
from velocity.py.tools.formats.options import ReadOptions
from velocity.py.tools.formats.spelling import option

_INTEGER = re.compile(r"-?[0-9]{1,19}")

# Built-in formats that depend on an East Asian or Thai locale, and that openpyxl does not list.
_LOCAL_FORMATS = {
    **dict.fromkeys((*range(27, 32), 36, *range(50, 59), *range(71, 75), 81), "yyyy-mm-dd"),
    **dict.fromkeys((*range(32, 36), 75, 76, 78, 80), "h:mm:ss"),
    77: "yyyy-mm-dd h:mm",
    79: "[h]:mm:ss",
}
_TOKEN = re.compile(r'"[^"]*"|\[[^\]]*\]|[\\_*].|.', re.DOTALL)
_LEAP_DAY = 60  # 1900-02-29, which exists only in Excel


def rows(file: IO[bytes], options: ReadOptions, notes: list[str]) -> Iterator[tuple[int, Any]]:
    """Yield the rows of a sheet as documents, with their row numbers. Raises CorruptInputError."""
    library("openpyxl", "reading an Excel file")
    start = file.read(4)
    file.seek(0)
    with reporting_corruption():
        book = BinaryWorkbook(file) if is_xls(start, "xls") else Workbook(file)
        sheet = _sheet(book, options.table)
    layout = options._replace(guess=options.guess and not book.is_export)
    for number, value in sheets.documents(_cells(book, sheet, Notes(notes)), layout, notes):
        if book.is_export and isinstance(value, dict):
            value = _with_literals(value, options)
        yield number, value


def _with_literals(document: dict[str, Any], options: ReadOptions) -> dict[str, Any]:
    """Mark the decimals that an export holds as text, since their decimal mark is a point."""
    return {
        name: Literal(value) if value and type(value) is str and options.needs_text(name) else value
        for name, value in document.items()
    }


def _sheet(book: Workbook | BinaryWorkbook, table: str | None) -> str:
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
        raise InputError(
            f"more than one sheet has data ({titles}). Select one with {option('table')}"
        )
    return (used or names)[0]


def _cells(
    book: Workbook | BinaryWorkbook, sheet: str, notes: Notes
) -> Iterator[tuple[int, list[Any]]]:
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

    def __init__(self, book: Workbook | BinaryWorkbook, notes: Notes) -> None:
        self._notes, self._is_export = notes, book.is_export
        formats = dict(enumerate(book.formats))
        self._format = cache(lambda style: NumberFormat(formats.get(style, 0), book.starts_in_1904))

    def value(self, cell: Cell, row: int, column: int) -> Any:
        """Return the value of a cell, or the InputError that makes its row invalid."""
        kind, text, style = cell
        if text is None:
            return InputError(
                f"the formula in {cell_name(row, column)} has no calculated value. Open the file "
                f"in a spreadsheet program and save it, or omit the cell with {option('range')}"
            )
        if kind == "n":
            return self._number(text, self._format(style), row, column)
        if kind == "b":
            return text.strip().lower() in ("1", "true")
        if kind == "d":
            from openpyxl.utils.datetime import from_ISO8601

            return self._format(style).shown(from_ISO8601(text))
        if kind == "e":
            self._notes.add(
                f"the error value {text!r:.20}, as in {cell_name(row, column)}, is a string "
                f"unless you pass {option('null', [text[:20]])}",
                text,
            )
        return text

    def _number(self, text: str, format: NumberFormat, row: int, column: int) -> Any:
        is_integer = _INTEGER.fullmatch(text) and -(1 << 63) <= int(text) < 1 << 63
        number = int(text) if is_integer else float(text)
        if not math.isfinite(number):
            return text
        if format.is_date:
            if (value := format.date(number)) is not None:
                return value
            effect = f"{number} is not a valid date, and is imported as a number"
        elif self._is_export and format.code.rstrip("0") in ("", "0."):  # it marks decimals so
            return Decimal(text)
        elif not format.pads:
            return number
        elif (value := format.padded(number)) is not None:
            effect = f"numbers with the format {format.code!r} become strings, such as {value!r}"
        else:
            effect = f"{number} is imported as a number, without its format {format.code!r}"
        self._notes.add(f"cell {cell_name(row, column)}: {effect}", (column, format, value is None))
        return number if value is None else value


class NumberFormat:
    """A format code such as 00000 or yyyy-mm-dd."""

    def __init__(self, format: str | int, starts_in_1904: bool) -> None:
        from openpyxl.styles import numbers
        from openpyxl.utils.datetime import MAC_EPOCH, WINDOWS_EPOCH, from_excel

        if isinstance(format, int):
            format = numbers.BUILTIN_FORMATS.get(format) or _LOCAL_FORMATS.get(format, "General")
        self.code = format[:255]  # Excel's limit
        tokens = _TOKEN.findall(self.code)
        self._tokens = tokens[: tokens.index(";")] if ";" in tokens else tokens  # for positives
        symbols = "".join(token for token in self._tokens if len(token) == 1).lower()
        self._is_duration = numbers.is_timedelta_format(self.code)
        self.is_date = self._is_duration or re.search("[dmhys]", symbols) is not None
        self._has_time = re.search("[hs]", symbols) is not None
        whole, _, fraction = symbols.partition(".")
        self._digits, self._decimals = whole.count("0"), fraction.count("0")
        self.pads = not self.is_date and self._digits > 1 and not re.search("[,%e/]", symbols)
        self._epoch = MAC_EPOCH if starts_in_1904 else WINDOWS_EPOCH
        self._from_excel = from_excel

    def date(self, serial: float) -> Any:
        """Return a date, time, datetime or timedelta, or None if the number is out of range."""
        if not self._is_duration and self._epoch.year < 1904 and 0 <= serial - _LEAP_DAY < 1:
            return None
        try:
            return self.shown(self._from_excel(serial, self._epoch, self._is_duration))
        except OverflowError, ValueError:
            return None

    def shown(self, value: Any) -> Any:
        """Convert a datetime at midnight to a date, if the format shows no time of day."""
        is_day = isinstance(value, datetime) and value.time() == time() and not self._has_time
        return value.date() if is_day else value

    def padded(self, number: float) -> str | None:
        """Return a number as a format with leading zeros shows it, or None if that is not exact."""
        text = f"{number:.{self._decimals}f}"
        if number < 0 or float(text) != number or re.search(r"\[[<>=]", self.code):  # a condition
            return None
        whole, _, fraction = text.partition(".")
        digits = list(whole.zfill(self._digits) + fraction)
        shown: list[str] = []
        places = sum(token in "0#?" for token in self._tokens)
        is_fraction = "." in self._tokens
        for token in reversed(self._tokens):
            if token in "0#?":
                places -= 1
                if digits and (token == "0" or not is_fraction):
                    shown.append(digits.pop() if places else "".join(digits))
            elif token[0] not in "[_*":  # a color, or spacing
                is_fraction &= token != "."
                shown.append(token.strip('"') if token[0] == '"' else token[-1])
        return "".join(reversed(shown))
