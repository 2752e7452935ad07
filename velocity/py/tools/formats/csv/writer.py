"""Writes CSV and TSV files, and warns of values that import would read differently."""

import io
import re
from collections.abc import Iterator
from datetime import date, datetime
from decimal import Decimal
from typing import IO, Any

from velocity.py.api.dataframes.shapes import NaiveDatetime
from velocity.py.tools.formats.csv.blocks import block_of
from velocity.py.tools.formats.csv.dialect import enclosed, header_line
from velocity.py.tools.formats.csv.inference import Column, decide_all
from velocity.py.tools.formats.csv.tokenizer import COLUMNS_MAX, PIECE, QUOTED_EMPTY, ROW_MAX
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.options import ReadOptions, types_option
from velocity.py.tools.formats.selection import Selection, Table
from velocity.py.tools.formats.tabular.cells import guarded, text_of

_NEEDS_QUOTES = {separator: re.compile(f'[{separator}"\r\n]') for separator in ",\t"}
_TYPES = {
    str: "string",
    int: "int",
    float: "float",
    bool: "bool",
    datetime: "datetime",
    Decimal: "decimal",
    date: "date",
    NaiveDatetime: "naive_time",
}


def write(file: IO[bytes], selection: Selection, separator: str) -> None:
    """Write UTF-8 with a byte-order mark. Without it Excel assumes a code page."""
    text = io.TextIOWrapper(file, "utf-8-sig", newline="")
    with selection.table() as table:
        text.write(header_line(list(table.columns), separator) + "\r\n")
        options = ReadOptions(id_field=selection.id_field)
        columns = [Column(name, options) for name in table.columns]
        for rows in _chunks(table, selection):
            text.writelines(_line(cells, separator) for cells in rows)
            block = block_of(range(len(rows)), rows, 0)
            for column, values in zip(columns, block.columns):
                column.add_all(block.lines, values)
        _check_names(table, selection)
        for column in columns:
            _check_type(column, table.columns[column.name].kinds, options, selection)
    text.detach()


def _line(cells: list[str], separator: str) -> str:
    """Return a row. With quotes, a single column does not depend on the delimiter."""
    needs_quotes = _NEEDS_QUOTES[separator].search
    written = [
        enclosed(cell) if cell is QUOTED_EMPTY or needs_quotes(cell) or len(cells) == 1 else cell
        for cell in cells
    ]
    return separator.join(written) + "\r\n"


def _chunks(table: Table, selection: Selection) -> Iterator[list[list[str]]]:
    """Yield the cells of the rows, in lists of limited size."""
    rows, total = [], 0
    for _, document in table.rows():
        cells = [_cell(document.get(name)) for name in table.columns]
        size = sum(map(len, cells)) + 3 * len(cells)
        if 2 * size > ROW_MAX and size + sum(cell.count('"') for cell in cells) >= ROW_MAX:
            selection.add_warning(f"import rejects rows of more than {ROW_MAX:,} characters")
        rows.append(cells)
        total += size
        if total > PIECE:
            yield rows
            rows, total = [], 0
    yield rows


def _cell(value: Any) -> str:
    return (guarded(value) or QUOTED_EMPTY) if isinstance(value, str) else text_of(value)


def _check_names(table: Table, selection: Selection) -> None:
    if "" in table.columns:
        selection.warn("", None, "a field without a name is imported under a generated name")
    if len(table.columns) > COLUMNS_MAX:
        selection.add_warning(f"import rejects files with more than {COLUMNS_MAX:,} columns")


def _check_type(
    column: Column, kinds: set[type], options: ReadOptions, selection: Selection
) -> None:
    """Warn if import would infer another type for a column than its values have."""
    types = {_TYPES.get(kind, "json") for kind in kinds - {type(None)}}
    try:
        (decision,) = decide_all([column], options, ",", True)
        read = decision.type
    except InputError:  # ambiguous dates
        read = "date"
    if not types or types == {read} or (column.name == selection.id_field and types == {"string"}):
        return
    if len(types) > 1:
        effect = f"values of different types are all imported as the type {read}"
    elif types == {"json"}:
        remedy = types_option("NAME", "json")
        effect = f"lists, objects and bytes are exported as JSON. Import them with {remedy}"
    else:
        remedy = types_option("NAME", min(types))
        effect = f"import would infer the type {read}. To keep the type, import with {remedy}"
    selection.warn(column.name, None, effect)
