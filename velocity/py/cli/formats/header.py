"""Where the rows of a table begin and end.

People put titles, notes and empty rows above the names of the columns, units below them, and totals
at the end.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from typing import Any

from velocity.py.cli.common.errors import InputError

SAMPLE_ROWS = 100  # in which the names of the columns are looked for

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
    """The index of the row with the names, among the first rows of a file, and that of the last row
    before the data. The names stand in the first one that is more than half as full as the fullest.
    notes: gets what is left out."""
    widest = max(map(filled, rows), default=0)
    at = next((n for n, cells in enumerate(rows) if filled(cells) * 2 > widest), 0)
    if above := sum(filled(cells) > 0 for cells in rows[:at]):
        notes.append(f"rows left out above the names of the columns: {above}")
    if not _has_units(rows[at + 1 :]):
        return at, at
    units = " ".join(str(cell).strip() for cell in rows[at + 1] if filled([cell]))
    notes.append(f"a row of units left out below the names of the columns: {units}")
    return at, at + 1


def _has_units(rows: Sequence[Sequence[object]]) -> bool:
    """Whether the first of the rows says what the others are measured in: it has a word where they
    have numbers, and nothing in a column that all of them fill."""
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
    """Tells whether the last row of a table sums up the others: it is named so, and leaves a column
    empty that all of them fill."""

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
        return f"a row of totals left out at the end ({unit} {line})"


class Names(list[str]):
    """The names of columns. unnamed: those of columns that have none, by their number."""

    def __init__(self, names: Sequence[str], unnamed: Sequence[str] = ()) -> None:
        super().__init__(names)
        self._unnamed = unnamed

    def document(self, values: Iterable[Any]) -> dict[str, Any]:
        """A row. A column without a name counts where it has a value."""
        fields = dict(zip(self, values))
        for name in self._unnamed:
            if fields.get(name) is None:
                fields.pop(name, None)
        return fields


def column_names(cells: Sequence[object], line: int) -> Names:
    """The names of the columns, as many as there are. Raises InputError."""
    names = ["" if cell is None else " ".join(str(cell).split()) for cell in cells]
    while names and not names[-1]:
        names.pop()
    for number, name in enumerate(names, 1):
        if "\0" in name:
            raise InputError(f"line {line}: the file is not text: a column's name has a zero byte")
        if _NUMBER.fullmatch(name) and not _YEAR.fullmatch(name):
            raise InputError(
                f"line {line}: {name!r} stands where a column's name is wanted; if the file has no "
                "names, give them with --header, as in --header id,name,age"
            )
        if name and name in names[: number - 1]:
            raise InputError(f"line {line}: two columns are named {name!r}: rename one")
    numbered = {n: f"column {n}" for n, name in enumerate(names, 1) if not name}
    return Names([name or numbered[n] for n, name in enumerate(names, 1)], list(numbered.values()))
