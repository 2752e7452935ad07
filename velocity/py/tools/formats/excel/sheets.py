"""Converts the rows of a spreadsheet, whose cells have types, to documents."""

from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, islice
from typing import Any

from velocity.py.language.id_field import ID
from velocity.py.tools.formats.conversion import to_field_value
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.notes import Remedy
from velocity.py.tools.formats.options import (
    CellRange,
    ReadOptions,
    either_order,
    null_advice,
    types_option,
)
from velocity.py.tools.formats.spelling import option
from velocity.py.tools.formats.tabular.cells import amount_shape, shape_of
from velocity.py.tools.formats.tabular.converters import NATIVE_KINDS, NUMBER_TYPES
from velocity.py.tools.formats.tabular.header import (
    SAMPLE_ROWS,
    Header,
    Occurrences,
    Row,
    empty_rows,
    filled,
    find_header,
    footer_note,
    repeated_headers,
    too_many_cells,
)
from velocity.py.tools.formats.tabular.serials import is_date_name, is_serial, serial_note
from velocity.py.tools.formats.tabular.totals import Sum, are_totals, term, totals_columns

_TYPES = {"integer": "int", "long": "int", "boolean": "bool", "time": "datetime"} | {
    **dict.fromkeys(("point", "point3", "comma", "comma3", "power", "special"), "float"),
    **dict.fromkeys(("day2", "dotted", "slashed", "month"), "date"),
}
_BEYOND = (
    "cells to the right of the header are imported as 'column N'. To omit remarks, use {} or {}"
)

_Row = tuple[int, Sequence[Any]]


def documents(
    rows: Iterable[tuple[int, Sequence[Any]]], options: ReadOptions, notes: list[str]
) -> Iterator[tuple[int, dict[str, Any] | InputError]]:
    """Yield the documents of a sheet with their row numbers. `rows` has the values of the cells."""
    used = _within_range(rows, options)
    if options.skip_footer:
        used = _without_footer(used, options.skip_footer, notes)
    first = list(islice(used, SAMPLE_ROWS))
    if first and first[0][1][0] == ID:  # an export
        options = options._replace(guess=False)
    sample = [Row(at, _texts(cells)) for at, cells in first]
    sample = [row for row in sample if (filled if options.guess else any)(row.cells)]
    header = find_header(sample, options, "row", notes)
    columns = [_Column(name, options) for name in header.names]
    count, held = 0, None  # the last row is held back, since it may be a row of totals
    for number, cells in _body(chain(first, used), header, options, notes):
        if held:
            count += 1
            yield held[0], _document(header, columns, *held)
        held = number, cells
    if held and not (options.guess and _is_totals(columns, count, *held, notes)):
        yield held[0], _document(header, columns, *held)
    notes += filter(None, (column.note() for column in columns))


def _within_range(rows: Iterable[_Row], options: ReadOptions) -> Iterator[_Row]:
    top, (_, bottom, columns) = options.first_row(), options.range or CellRange()
    for number, cells in rows:
        if bottom and number > bottom:
            return
        if number >= top and (not options.range or filled(cells := cells[columns])):
            yield number, cells


def _without_footer(rows: Iterator[_Row], count: int, notes: list[str]) -> Iterator[_Row]:
    footer = deque(islice(rows, count))
    for row in rows:
        footer.append(row)
        yield footer.popleft()
    if footer:
        notes.append(footer_note("row", footer[0][0], [" ".join(_texts(row[1])) for row in footer]))


def _texts(cells: Sequence[Any]) -> list[str]:
    return ["" if isinstance(cell, InputError | None) else str(cell) for cell in cells]


def _body(
    rows: Iterable[tuple[int, Sequence[Any]]],
    header: Header,
    options: ReadOptions,
    notes: list[str],
) -> Iterator[tuple[int, list[Any] | InputError]]:
    """Yield the rows below the header, each with at least one cell per column."""
    width, names = len(header.names), set(header.names)
    is_checked = options.guess and header.may_be_repeated()
    repeated, empty = repeated_headers("row"), empty_rows("row")
    beyond = Occurrences("row", _BEYOND.format(option("range"), option("skip_footer")))
    for number, cells in rows:
        if number <= header.last_line:
            continue
        try:
            if InputError in map(type, cells):
                raise next(cell for cell in cells if type(cell) is InputError)
            if filled(cells[width:]):
                if options.header or not names.isdisjoint(_beyond(width, cells)):
                    raise too_many_cells(len(cells), width)
                beyond.add(number)
            may_repeat = is_checked and not names.isdisjoint(cells[:2])
            if may_repeat and header.is_repeated_by(_texts(cells)):
                repeated.add(number)
            elif options.guess and not filled(cells) and any(cells):  # only spaces
                empty.add(number)
            else:
                yield number, [*cells, *[None] * (width - len(cells))]
        except InputError as error:
            yield number, error
    notes += repeated.notes() + empty.notes() + beyond.notes()


def _beyond(width: int, cells: Sequence[Any]) -> dict[str, Any]:
    """Return the values to the right of the header, with generated names."""
    numbered = enumerate(cells[width:], width + 1)
    return {f"column {at}": to_field_value(cell) for at, cell in numbered if filled([cell])}


def _is_totals(
    columns: list[_Column], rows: int, number: int, cells: list[Any] | InputError, notes: list[str]
) -> bool:
    if isinstance(cells, InputError) or filled(cells[len(columns) :]):
        return False
    summed = totals_columns(_texts(cells), rows, [column.filled for column in columns])
    if summed is None:
        return False
    pairs = [(columns[at].term(cells[at]), columns[at].total) for at in summed]
    return are_totals(_texts(cells), pairs, f"row {number}", notes)


def _document(
    header: Header, columns: list[_Column], number: int, cells: list[Any] | InputError
) -> dict[str, Any] | InputError:
    if isinstance(cells, InputError):
        return cells
    for column, cell in zip(columns, cells):
        if cell is not None:
            column.add(number, cell)
    try:
        named = header.drop_unnamed(dict(zip(header.names, map(to_field_value, cells))))
        return named | _beyond(len(columns), cells)
    except InputError as error:
        return error


class _Column:
    """Sums a column, and notices text or numbers where another type was probably intended."""

    def __init__(self, name: str, options: ReadOptions) -> None:
        self.filled, self.total = 0, Sum()
        self._name, self._nulls = name, options.nulls
        self._is_checked = options.type_of(name) == "auto" and not (
            options.date_formats or options.stored_type(name) in NATIVE_KINDS
        )
        self._is_numeric = (
            options.type_of(name) in NUMBER_TYPES or options.stored_type(name) == "decimal"
        )
        self._mark = options.decimal
        self._notation = ""  # the option that the conversion of the texts also requires
        self._texts = 0
        self._first = 0, ""  # the first text, with its row
        self._types: set[str] = set()  # that the texts could be converted to
        self._is_named_as_date = is_date_name(name)
        self._serial_note = ""

    def term(self, cell: Any) -> Any:
        """Return what a cell adds to the sum."""
        if not (self._is_numeric and isinstance(cell, str)):
            return cell
        self._mark = self._mark or {"point": ".", "comma": ","}.get(amount_shape(cell.strip()).kind)
        return term(cell, self._mark or ".", True)

    def add(self, number: int, cell: Any) -> None:
        self.total.add(self.term(cell))
        if not isinstance(cell, str):
            self.filled += 1
            if self._is_named_as_date and not self._serial_note and is_serial(str(cell)):
                self._serial_note = serial_note(self._name, str(cell), f"row {number}")
        elif (text := cell.strip()) and text not in self._nulls:
            self.filled += 1
            self._texts += 1
            self._first = self._first if self._first[0] else (number, text[:80])
            if "string" not in self._types:
                shape = shape_of(text)
                self._types.add(_TYPES.get(shape.kind, "string"))
                if shape.kind == "comma":
                    self._notation = f" and {option('decimal', ',')}"
                elif shape.order or (shape.kind in ("day2", "dotted") and not self._notation):
                    order = option("dates", shape.order) if shape.order else either_order()
                    self._notation = f" and {order}"

    def note(self) -> str:
        number, text = self._first
        types = self._types - {"int"} if "float" in self._types else self._types
        if not self._is_checked:
            return ""
        if not self._texts:
            return self._serial_note
        if len(types) == 1 and "string" not in types:
            return Remedy(
                self._name,
                f"the sheet stores values such as {text!r} (row {number}) as text. To convert "
                f"them, use {types_option(self._name, min(types))}{self._notation}",
            )
        if 2 * self._texts > self.filled:
            return ""
        return (
            f"column {self._name!r} has text among values of another type, such as {text!r} in "
            f"row {number}{null_advice(text)}"
        )
