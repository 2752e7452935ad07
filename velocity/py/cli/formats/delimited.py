"""Reads CSV and TSV files, including the variants that spreadsheets write.

The file is read twice: first to infer the column types, then to yield the rows.
"""

from __future__ import annotations

import csv
import io
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import suppress
from itertools import islice
from typing import Any

from velocity.py.cli.common.errors import CorruptInputError, InputError
from velocity.py.cli.formats.cells import Choices, Column, Convert, decimal_mark, unguarded
from velocity.py.cli.formats.csv_rows import reader
from velocity.py.cli.formats.header import (
    SAMPLE_ROWS,
    Names,
    Totals,
    column_names,
    filled,
    header_row,
    too_many_cells,
)
from velocity.py.cli.formats.streams import Text

CELL_MAX = 1 << 24  # characters

_SAMPLE = 1 << 16  # characters from which the delimiter is detected
_SEPARATORS = {",": "a comma", ";": "a semicolon", "\t": "a tab", "|": "a vertical bar"}

Row = tuple[int, list[str]]  # the row's first line, and its cells
Read = tuple[int, list[str] | InputError]  # a Row, or the error for an invalid one


class Delimited:
    """The rows of a file as documents."""

    def __init__(
        self,
        text: Callable[[], Text],
        separator: str | None,
        header: list[str] | None,
        choices: Choices,
    ) -> None:
        """`text` returns the file from its beginning on each call."""
        csv.field_size_limit(CELL_MAX)
        self._text = text
        self._nulls = choices.nulls
        sample = _sample(text())
        self._first_line = 1 + sample.lower().startswith("sep=")  # Excel's delimiter hint
        self._separator = separator or _separator(sample)
        self._spaced = _is_spaced(sample, self._separator)
        self.notes: list[str] = []
        self._header_line, self._names = (0, Names(header)) if header else self._find_names()
        self._totals_line = 0
        self._converts = self._kinds(choices)

    def values(self) -> Iterator[tuple[int, dict[str, object] | InputError]]:
        try:
            for line, cells in self._body():
                if isinstance(cells, InputError):
                    yield line, cells
                    continue
                values = [
                    convert(cell) if (cell if convert is unguarded else cell.strip()) else None
                    for convert, cell in zip(self._converts, cells)
                ]
                yield line, self._names.document(values)
        except _Unreadable as error:
            yield error.line, CorruptInputError(str(error))

    def _find_names(self) -> tuple[int, Names]:
        """Return the last line before the data, and the column names."""
        first: list[Row] = []
        with suppress(_Unreadable):  # reported later, after the preceding rows are stored
            for line, cells in islice(self._rows(), SAMPLE_ROWS):
                if isinstance(cells, InputError):
                    break
                first.append((line, cells))
        if not first:
            return 0, Names([])
        at, last = header_row([cells for _, cells in first], self.notes)
        line, names = first[at]
        return first[last][0], column_names(list(map(unguarded, names)), line)

    def _kinds(self, choices: Choices) -> list[Convert]:
        columns = [Column(name) for name in self._names]
        totals = Totals(len(columns))
        held: Row | None = None  # held back, since it may be a totals row
        with suppress(_Unreadable):
            for line, cells in self._body():
                if isinstance(cells, InputError):
                    continue
                if held:
                    _accumulate(columns, totals, held)
                held = line, cells
        if held and totals.is_last(held[1]):
            self._totals_line = held[0]
            self.notes.append(totals.note("line", held[0]))
        elif held:
            _accumulate(columns, totals, held)
        mark = decimal_mark(columns, choices, self._separator)
        converts = [column.convert(mark, choices.dates) for column in columns]
        notes = [column.note(each is not None) for column, each in zip(columns, converts)]
        self.notes += filter(None, notes)
        self.notes += [
            f"column {column.name!r}: cells with only spaces, as in line {column.blank}, are "
            "imported as null"
            for column, each in zip(columns, converts)
            if column.blank and each
        ]
        return [each or unguarded for each in converts]

    def _body(self) -> Iterator[Read]:
        """Yield the non-empty rows below the header, each with one cell per column."""
        width = len(self._names)
        for line, cells in self._rows():
            if line <= self._header_line or line == self._totals_line:
                continue
            if isinstance(cells, InputError):
                yield line, cells
            elif len(cells) > width and any(map(str.strip, cells[width:])):
                yield line, too_many_cells(len(cells), width)
            elif any(map(str.strip, cells)):
                if self._nulls:
                    cells = ["" if cell.strip() in self._nulls else cell for cell in cells]
                yield line, cells[:width] + [""] * (width - len(cells))

    def _rows(self) -> Iterator[Read]:
        text = self._text()
        lines = _lines(text)
        if self._first_line == 2:
            next(lines)
        rows = reader(lines, delimiter=self._separator, skipinitialspace=self._spaced, strict=True)
        while True:
            line = rows.line_num + self._first_line
            try:
                yield line, next(rows)
            except StopIteration:
                break
            except csv.Error as error:  # the next row begins on the next line
                yield line, InputError(f"invalid CSV: {error}{self._rest(rows, line)}")
        if text.broken:
            raise _Unreadable(line, text.broken)

    def _rest(self, rows: Any, line: int) -> str:
        """Describe the extent of a row that spans several lines, as after a stray quote."""
        last = rows.line_num + self._first_line - 1
        return f" (the row continues to line {last})" if last > line else ""


def _accumulate(columns: list[Column], totals: Totals, row: Row) -> None:
    line, cells = row
    totals.add(cells)
    for column, cell in zip(columns, cells):
        column.add(line, cell)


class _Unreadable(Exception):
    def __init__(self, line: int, why: str) -> None:
        super().__init__(why)
        self.line = line


def separates(sample: str) -> bool:
    """Return whether the text looks like a delimited table."""
    return max(_widths(sample, each)[0] for each in _SEPARATORS) > 1


def _sample(text: Text) -> str:
    parts: list[str] = []
    while sum(map(len, parts)) < _SAMPLE and (piece := text.read()) is not None:
        parts.append(piece)
    return "".join(parts)


def _separator(sample: str) -> str:
    """Detect the delimiter: the one that gives the most rows the same number of cells."""
    declared = sample[4:5]
    if sample.lower().startswith("sep=") and declared.strip(" \n"):
        return declared
    fits = {each: _widths(sample, each) for each in _SEPARATORS}
    best = max(share for width, share in fits.values() if width > 1) if separates(sample) else 0
    likely = [each for each, (width, share) in fits.items() if width > 1 and share == best]
    if len(likely) > 1:
        choices = " or ".join(_SEPARATORS[each] for each in likely)
        raise InputError(f"the delimiter may be {choices}. Specify it with --separator")
    if not likely and _is_aligned(sample):
        raise InputError(
            "the columns may be separated by spaces. If so, use --separator ' '. If the file has "
            "one column, use --separator ','"
        )
    return likely[0] if likely else ","


def _is_spaced(sample: str, separator: str) -> bool:
    """Return whether to skip spaces after a delimiter: it is a space, or one always follows it."""
    spaced, quoted = sample.count(separator + " "), sample.count(separator + '"')
    return separator == " " or (spaced > 0 and sample.count(separator) == spaced + quoted)


def _is_aligned(sample: str) -> bool:
    """Return whether all rows have the same number of words. Two words may be a person's name."""
    words = [len(line.split()) for line in sample.split("\n")[:-1] if line.strip()]
    return len(words) > 1 and min(words) == max(words) > 2


def _widths(sample: str, separator: str) -> tuple[int, float]:
    """Return the most common number of cells per row, and the fraction of rows that have it."""
    lines = sample.split("\n")[: -1 if len(sample) >= _SAMPLE else None]
    try:
        rows = reader(io.StringIO("\n".join(lines)), delimiter=separator)
        widths = Counter(len(cells) for cells in rows if filled(cells))
    except csv.Error:
        return 1, 0
    if not widths:
        return 1, 0
    width, count = max(widths.items(), key=lambda each: (each[1], each[0]))
    return width, count / widths.total()


def _lines(text: Text) -> Iterator[str]:
    held = ""
    while (piece := text.read()) is not None:
        lines = (held + piece).split("\n") if "\n" in piece else [held + piece]
        held = lines.pop()
        if len(held) > CELL_MAX:
            raise _Unreadable(0, f"a line has more than {CELL_MAX >> 20} million characters")
        for line in lines:
            yield line + "\n"
    if held and not text.broken:
        yield held
