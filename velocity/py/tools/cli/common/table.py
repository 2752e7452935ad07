"""Formats tables for terminals. Output to a pipe or file uses plain lines instead."""

import os
import shutil
import sys
import unicodedata
from collections.abc import Sequence
from typing import NamedTuple

CELL_MAX = 60  # in terminal columns
CELL_MIN = 6  # narrower cells are unreadable
GAP = "  "
NUMBER = "cyan"  # a column of cells in this style is aligned to the right

_STYLES = {"bold": 1, "dim": 2, "green": 32, "blue": 34, "magenta": 35, "cyan": 36}  # SGR codes


class Cell(NamedTuple):
    """A cell's text, and the name of its style."""

    text: str
    style: str = ""


def on_terminal() -> bool:
    return sys.stdout.isatty()


def styled(text: str, style: str) -> str:
    """Return the text in a style, if standard output shows colour."""
    is_plain = os.environ.get("NO_COLOR") or os.environ.get("TERM") == "dumb" or not on_terminal()
    return text if is_plain or not (text and style) else f"\x1b[{_STYLES[style]}m{text}\x1b[0m"


def one_line(text: str) -> str:
    """Escape unprintable characters, which could move the cursor or change colour or direction."""
    if text.isprintable():
        return text
    return "".join(c if c.isprintable() else c.encode("unicode_escape").decode() for c in text)


def width_of(text: str) -> int:
    """Return the number of terminal columns that a string occupies."""
    if text.isascii():
        return len(text)
    return sum(map(_character_width, text))


def _character_width(character: str) -> int:
    if unicodedata.category(character) in ("Mn", "Me"):
        return 0
    return 2 if unicodedata.east_asian_width(character) in "WF" else 1


def print_table(names: Sequence[str], rows: Sequence[Sequence[str | Cell]]) -> None:
    """Print a header and the rows within the terminal's width, then list the omitted columns."""
    table = [[Cell(one_line(name), "bold") for name in names]]
    table += [[_printable(cell) for cell in row] for row in rows]
    columns = list(zip(*table))
    widths = _widths(columns)
    fitted = []
    for column, width in zip(columns, widths):
        right = _has_numbers(column)
        fitted.append([_fitted(cell, width, right) for cell in _with_rule(column, width)])
    for line in zip(*fitted):
        print(GAP.join(line).rstrip())
    if hidden := [column[0].text for column in columns[len(widths) :]]:
        print(f"columns not shown: {', '.join(hidden)}. Widen the terminal or use --json")


def _printable(cell: str | Cell) -> Cell:
    text, style = Cell(cell) if isinstance(cell, str) else cell
    return Cell(one_line(text[: 4 * CELL_MAX]), style)  # measuring a long text would be slow


def _widths(columns: Sequence[Sequence[Cell]]) -> list[int]:
    """Return the widths of the columns that fit. The widest columns shrink first."""
    capacity = shutil.get_terminal_size().columns + len(GAP)
    widths = [min(CELL_MAX, max(1, *(width_of(cell.text) for cell in each))) for each in columns]
    while len(widths) > 1 and sum(min(w, CELL_MIN) + len(GAP) for w in widths) > capacity:
        widths.pop()
    while sum(widths) + len(GAP) * len(widths) > capacity and max(widths) > CELL_MIN:
        widths[widths.index(max(widths))] -= 1
    return widths


def _has_numbers(column: Sequence[Cell]) -> bool:
    return {cell.style for cell in column[1:] if cell.text not in ("", "null")} == {NUMBER}


def _or_ascii(character: str, substitute: str) -> str:
    """Return the substitute if the terminal's encoding lacks the character."""
    return character if character.encode(sys.stdout.encoding or "utf-8", "ignore") else substitute


def _with_rule(column: Sequence[Cell], width: int) -> list[Cell]:
    return [column[0], Cell(_or_ascii("─", "-") * width, "dim"), *column[1:]]


def _fitted(cell: Cell, width: int, right: bool) -> str:
    """Truncate or pad a cell to the width."""
    text = cell.text
    if width_of(text) > width:
        while width_of(text) > width - 1:
            text = text[:-1]
        text += _or_ascii("…", "~")
    padding, text = " " * (width - width_of(text)), styled(text, cell.style)
    return padding + text if right else text + padding
