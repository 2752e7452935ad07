"""Recognizes a row of totals at the end of a table."""

import math
import re
from collections.abc import Sequence
from typing import Any

from velocity.py.tools.formats.notes import quoted
from velocity.py.tools.formats.spelling import option
from velocity.py.tools.formats.tabular.amounts import split_currency
from velocity.py.tools.formats.tabular.cells import VALUE_MAX, to_float
from velocity.py.tools.formats.tabular.header import keep_advice

_LABEL = re.compile(
    r"\W*(?:(?:grand|sub|sum|overall)[ -]?)?(?:totals?|totale|totaal|sum|summe|gesamt|gesamtsumme|"
    r"insgesamt|somme|suma|average|mean|итого|всего|合計|合计|总计|總計)\b.*",
    re.IGNORECASE | re.DOTALL,
)


class Sum:
    """The sum of the numbers in a column."""

    def __init__(self) -> None:
        self._total = 0.0
        self._numbers = self._terms = 0  # the terms are those other than zero
        self._is_whole = True

    def add(self, value: Any) -> None:
        if type(value) in (int, float) and abs(value) < 1e300:
            self._total += value
            self._numbers += 1
            self._terms += value != 0
            self._is_whole = self._is_whole and value % 1 == 0

    def equals(self, value: Any) -> bool:
        return type(value) in (int, float) and math.isclose(value, self._total)

    def is_distinctive(self) -> bool:
        """Return whether a data row is unlikely to have this value, unlike 0 or the next rank."""
        is_rank = self._is_whole and 0 <= self._total <= self._numbers + 1
        return self._terms > 1 and not is_rank


def term(cell: str, mark: str, is_amount: bool) -> float | None:
    """Return the number in a cell, if any. Only an amount may have a currency."""
    text = cell.strip()
    try:
        return to_float(
            split_currency(text)[0] if is_amount and len(text) <= VALUE_MAX else text, mark
        )
    except ValueError:
        return None


def totals_columns(cells: Sequence[str], rows: int, counts: Sequence[int]) -> list[int] | None:
    """Return the columns with the sums, if the last row resembles a row of totals, else None.

    Such a row has a label such as "Total", and is empty in a column that all others fill. `counts`
    has the number of values of each column in the `rows` other rows.
    """
    has_gap = any(count == rows and not cell.strip() for count, cell in zip(counts, cells))
    used = [at for at, cell in enumerate(cells) if cell.strip()]
    if rows < 2 or not has_gap or not used or not _LABEL.fullmatch(cells[used[0]].strip()[:200]):
        return None
    return used[1:]


def are_totals(
    cells: Sequence[str], pairs: Sequence[tuple[Any, Sum]], place: str, notes: list[str]
) -> bool:
    """Return whether each value is the sum that it is paired with, and report the decision."""
    if not pairs or not all(total.equals(value) for value, total in pairs):
        reason = "its values are not the sums of their columns"
    elif not any(total.is_distinctive() for _, total in pairs):
        reason = "its values may equal the sums by chance"
    else:
        notes.append(f"{place}: skipped a row of totals ({quoted(cells)}). {keep_advice()}")
        return True
    notes.append(
        f"{place} resembles a row of totals ({quoted(cells)}), but is imported because {reason}. "
        f"To omit it, use {option('skip_footer')}"
    )
    return False
