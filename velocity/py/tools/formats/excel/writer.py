"""Writes Excel workbooks, through openpyxl."""

import math
import re
import shutil
import tempfile
from collections.abc import Sequence
from datetime import date, datetime
from decimal import Decimal
from typing import IO, Any
from zipfile import ZipFile, ZipInfo

from velocity.py.api.dataframes.shapes import EXACT_MAX, NaiveDatetime
from velocity.py.platform.temporary import temporary_directory
from velocity.py.tools.formats.errors import InputError, library
from velocity.py.tools.formats.excel.workbooks import (
    AUTHOR,
    CELL_MAX,
    COLUMNS_MAX,
    ROWS_MAX,
    expands_too_much,
)
from velocity.py.tools.formats.selection import Selection, Table
from velocity.py.tools.formats.spelling import option
from velocity.py.tools.formats.tabular.cells import text_of
from velocity.py.values.native import as_datetime, is_naive

TITLE_MAX = 31  # characters of a sheet's name
DIGITS_MAX = 15  # of a number that Excel keeps
FIRST_DAY = datetime(1900, 3, 1)  # spreadsheet programs disagree about earlier dates

_NOT_XML = r"\x00-\x08\x0b-\x1f\ufffe\uffff"  # also \r, which an XML parser would turn into \n
_ESCAPED = re.compile(f"[{_NOT_XML}]|_(?=x[0-9A-Fa-f]{{4}}[_{_NOT_XML}])")
_NOT_IN_TITLE = re.compile(rf"[\\/*?:\[\]\t\n{_NOT_XML}]|^'|'$")


def write(file: IO[bytes], selections: Sequence[Selection]) -> None:
    """Write a sheet for each selection."""
    openpyxl = library("openpyxl", option("format", "xlsx"))
    book = openpyxl.Workbook(write_only=True)
    book.properties.lastModifiedBy = AUTHOR
    try:
        for selection, title in zip(selections, titles(selections)):
            with selection.table() as table:
                sheet = book.create_sheet(title)
                if sheet.title != selection.collection.name:
                    selection.add_warning(
                        f"the sheet is named {sheet.title!r}, because Excel limits the length and "
                        "the characters of names, and ignores their case"
                    )
                _fill(sheet, selection, table)
    except InputError:
        for sheet in book.worksheets:
            sheet.close()
        raise
    with tempfile.TemporaryFile(dir=temporary_directory()) as saved:
        book.save(saved)
        _copy(saved, file)


def _copy(saved: IO[bytes], file: IO[bytes]) -> None:
    """Copy a workbook. Decompress it if it is so repetitive that import would reject it."""
    with ZipFile(saved) as source:
        if not any(map(expands_too_much, source.infolist())):
            saved.seek(0)
            shutil.copyfileobj(saved, file)
            return
        with ZipFile(file, "w") as target:
            for part in source.infolist():
                stored = ZipInfo(part.filename, part.date_time)
                stored.file_size = part.file_size
                with source.open(part) as old, target.open(stored, "w") as new:
                    shutil.copyfileobj(old, new)


def titles(selections: Sequence[Selection]) -> list[str]:
    """Return the name of each selection's sheet."""
    taken: list[str] = []
    for selection in selections:
        taken.append(_title(selection.collection.name, taken))
    return taken


def _title(name: str, taken: list[str]) -> str:
    """Return a valid name for a sheet. Names must differ in more than case."""
    title = base = _NOT_IN_TITLE.sub(" ", name[:TITLE_MAX])
    number = 1
    while title.lower() in map(str.lower, taken):
        number += 1
        title = f"{base[: TITLE_MAX - len(str(number)) - 1]} {number}"
    return title


def _fill(sheet: Any, selection: Selection, table: Table) -> None:
    from openpyxl.utils import get_column_letter

    for what, count, limit in (
        ("documents", len(table), ROWS_MAX - 1),
        ("fields", len(table.columns), COLUMNS_MAX),
    ):
        if count > limit:
            raise InputError(
                f"collection {selection.collection.name!r} has more {what} than the {limit:,} "
                "that fit in an Excel sheet"
            )
    for number, shape in enumerate(table.columns.values(), 1):
        if shape.kinds & {Decimal, date, NaiveDatetime}:  # a narrow column would show ####
            sheet.column_dimensions[get_column_letter(number)].width = 20
    sheet.append([_text_cell(sheet, selection, None, name, name) for name in table.columns])
    for id, fields in table.rows():
        sheet.append([_cell(sheet, selection, id, n, fields.get(n)) for n in table.columns])


def _cell(sheet: Any, selection: Selection, id: str, name: str, value: Any) -> Any:
    if value is None or isinstance(value, bool):
        return value
    if isinstance(value, (int, float)):
        if math.isfinite(value) if isinstance(value, float) else abs(value) <= EXACT_MAX:
            return _typed_cell(sheet, "n", repr(value))  # openpyxl would round to 16 digits
        selection.warn(name, id, "NaN, infinities and integers beyond 2**53 become strings")
        value = str(value)
    elif isinstance(value, Decimal):
        _, digits, exponent = value.as_tuple()
        if len(digits) <= DIGITS_MAX and 0 <= (scale := -int(exponent)) <= DIGITS_MAX:
            return _number_cell(sheet, f"{value:f}", f"{0:.{scale}f}")
        effect = f"decimals with more than {DIGITS_MAX} digits or with an exponent become strings"
        selection.warn(name, id, effect)
    elif is_naive(value):
        if as_datetime(value) >= FIRST_DAY and not as_datetime(value).microsecond % 1000:
            return _date_cell(sheet, value)
        effect = "dates before March 1900 and datetimes with microseconds become strings"
        selection.warn(name, id, effect)
    elif not isinstance(value, str):
        selection.warn(name, id, "lists, objects, bytes and datetimes become strings")
    return _text_cell(sheet, selection, id, name, text_of(value))


def _date_cell(sheet: Any, value: date) -> Any:
    from openpyxl.utils.datetime import to_excel

    format = "yyyy-mm-dd hh:mm:ss" if isinstance(value, datetime) else "yyyy-mm-dd"
    return _number_cell(sheet, repr(to_excel(value)), format)


def _number_cell(sheet: Any, text: str, format: str) -> Any:
    cell = _typed_cell(sheet, "n", text)
    cell.number_format = format
    return cell


def _text_cell(sheet: Any, selection: Selection, id: str | None, name: str, text: str) -> Any:
    if len(text) > CELL_MAX:
        where = "the header" if id is None else f"document {id!r}"
        raise InputError(
            f"{where}: an Excel cell can hold at most {CELL_MAX} characters, got {len(text)} in "
            f"field {name!r:.80}"
        )
    if not text and id is None:
        selection.add_warning(
            f"a field's name is empty, so import requires {option('header')} to name it"
        )
    escaped = _ESCAPED.sub(lambda found: f"_x{ord(found[0]):04X}_", text)
    if escaped != text:
        effect = (
            "control characters and text such as _x000D_ are escaped. Excel and import decode "
            "them, but openpyxl and pandas do not"
        )
        selection.warn(name, id, effect)
    return _typed_cell(sheet, "s", escaped)


def _typed_cell(sheet: Any, kind: str, text: str) -> Any:
    """Return a cell with exactly this content. The setter would truncate it, or infer a formula."""
    from openpyxl.cell import WriteOnlyCell

    cell = WriteOnlyCell(sheet)
    cell.data_type, cell._value = kind, text
    return cell
