"""Finds the header and the end of a table's data.

A table may have titles, notes and empty rows above its header, a row of units below the header, and
a row of totals at the end.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from typing import Any

from velocity.py.cli.common.errors import InputError

SAMPLE_ROWS = 100  # rows that are searched for the header

_NUMBER = re.compile(r"[-+]?\d[\d.,]*|\d+[./-]\d+[./-]\d+", re.ASCII)
_YEAR = re.compile(r"(?:19|20)\d\d", re.ASCII)
_TOTAL = re.compile(
    r"\W*(?:(?:grand|sub|sum|overall)[ -]?)?(?:totals?|totale|totaal|sum|summe|gesamt|gesamtsumme|"
    r"insgesamt|somme|suma|average|mean|итого|всего|合計|合计|总计|總計)\b.*",
    re.IGNORECASE | re.DOTALL,
)


def filled(cells: Sequence[object]) -> int:
    return sum(cell is not None and str(cell).strip() != "" for cell in cells)


def header_row(rows: Sequence[Sequence[object]], notes: list[str]) -> tuple[int, int]:
    """Return the indexes of the header and of the last row before the data.

    The header is the first row with more than half as many values as the fullest row. Skipped rows
    are reported in `notes`.
    """
    widest = max(map(filled, rows), default=0)
    at = next((n for n, cells in enumerate(rows) if filled(cells) * 2 > widest), 0)
    if above := sum(filled(cells) > 0 for cells in rows[:at]):
        notes.append(f"skipped {above} {'row' if above == 1 else 'rows'} above the header")
    if not _has_units(rows[at + 1 :]):
        return at, at
    units = " ".join(str(cell).strip() for cell in rows[at + 1] if filled([cell]))
    notes.append(f"skipped a row of units below the header: {units}")
    return at, at + 1


def _has_units(rows: Sequence[Sequence[object]]) -> bool:
    """Return whether the first row holds the units of the others.

    Such a row has words where the others have numbers, and is empty in a column that they all fill.
    """
    if len(rows) < 2 or not filled(rows[0]):
        return False
    units, *others = rows
    others = [cells for cells in others if filled(cells)]
    gap = False
    for column, unit in enumerate(units):
        below = [str(cells[column]) for cells in others if filled(cells[column : column + 1])]
        if not filled([unit]):
            gap |= len(below) == len(others) > 0
        elif _has_digit(str(unit)) or not below or not all(map(_has_digit, below)):
            return False
    return gap


def _has_digit(text: str) -> bool:
    return any(map(str.isdigit, text))


class Totals:
    """Detects a totals row: it has a label such as "Total", and is empty in a column that all other
    rows fill."""

    def __init__(self, width: int) -> None:
        self._filled = [0] * width
        self._rows = 0

    def add(self, cells: Sequence[object]) -> None:
        self._rows += 1
        for column, cell in enumerate(cells[: len(self._filled)]):
            self._filled[column] += cell is not None and cell != ""

    def is_last(self, cells: Sequence[object]) -> bool:
        name = next((str(cell) for cell in cells if filled([cell])), "")
        return (
            self._rows > 1
            and _TOTAL.fullmatch(name) is not None
            and any(
                count == self._rows and not filled(cells[column : column + 1])
                for column, count in enumerate(self._filled)
            )
        )

    @staticmethod
    def note(unit: str, line: int) -> str:
        return f"skipped a row of totals at the end ({unit} {line})"


class Names(list[str]):
    """The column names. `unnamed` lists the names generated for columns that have none."""

    def __init__(self, names: Sequence[str], unnamed: Sequence[str] = ()) -> None:
        super().__init__(names)
        self._unnamed = unnamed

    def document(self, values: Iterable[Any]) -> dict[str, Any]:
        """Convert a row to a document. An unnamed column is included only if it has a value."""
        fields = dict(zip(self, values))
        for name in self._unnamed:
            if fields.get(name) is None:
                fields.pop(name, None)
        return fields


def too_many_cells(cells: int, columns: int) -> InputError:
    """Return the error for a row that is wider than the header."""
    return InputError(f"the row has {cells} cells, but the header has only {columns}")


def column_names(cells: Sequence[object], line: int) -> Names:
    """Return the column names in a header row. Raises InputError if the row is not a header."""
    names = ["" if cell is None else " ".join(str(cell).split()) for cell in cells]
    while names and not names[-1]:
        names.pop()
    for number, name in enumerate(names, 1):
        if "\0" in name:
            raise InputError(f"line {line}: not a text file: a column name contains a NUL byte")
        if _NUMBER.fullmatch(name) and not _YEAR.fullmatch(name):
            raise InputError(
                f"line {line}: expected a column name, got {name!r}. If the file has no header, "
                "name the columns with --header, such as --header id,name,age"
            )
        if name and name in names[: number - 1]:
            raise InputError(f"line {line}: duplicate column name {name!r}. Rename one column")
    numbered = {n: f"column {n}" for n, name in enumerate(names, 1) if not name}
    return Names([name or numbered[n] for n, name in enumerate(names, 1)], list(numbered.values()))
