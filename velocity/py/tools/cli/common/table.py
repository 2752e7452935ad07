"""Formats tables for terminals. Output to a pipe or file uses plain lines instead."""

from __future__ import annotations

import os
import shutil
import sys
import unicodedata
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from rich.console import Console

CELL_MAX = 60  # in terminal columns
CELL_MIN = 6  # narrower cells are unreadable
GAP = "  "
NUMBER = "cyan"  # a column of cells in this style is aligned to the right

if TYPE_CHECKING:
    from rich.console import Console


class Cell(NamedTuple):
    """A cell's text, and the style in which rich shows it."""

    text: str
    style: str = ""


def on_terminal() -> bool:
    return sys.stdout.isatty()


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
    if (console := rich_console()) is None:
        widths = _widths(columns, width_of)
        _print_plain(columns, widths)
    else:
        from rich.cells import cell_len

        widths = _widths(columns, cell_len)
        _print_rich(console, columns, widths)
    if hidden := [column[0].text for column in columns[len(widths) :]]:
        print(f"columns not shown: {', '.join(hidden)}. Widen the terminal or use --json")


def _printable(cell: str | Cell) -> Cell:
    text, style = Cell(cell) if isinstance(cell, str) else cell
    return Cell(one_line(text[: 4 * CELL_MAX]), style)  # measuring a long text would be slow


def _widths(columns: Sequence[Sequence[Cell]], measure: Callable[[str], int]) -> list[int]:
    """Return the widths of the columns that fit. The widest columns shrink first."""
    capacity = shutil.get_terminal_size().columns + len(GAP)
    widths = [min(CELL_MAX, max(1, *(measure(cell.text) for cell in each))) for each in columns]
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


def _print_rich(console: Console, columns: Sequence[Sequence[Cell]], widths: list[int]) -> None:
    from rich.table import Table
    from rich.text import Text  # unlike a string, it is never read as markup

    grid = Table.grid(padding=(0, len(GAP), 0, 0))
    for column in columns[: len(widths)]:
        grid.add_column(justify="right" if _has_numbers(column) else "left", no_wrap=True)
    for row in zip(*map(_with_rule, columns, widths)):
        texts = [Text(cell.text, cell.style) for cell in row]
        for text, width in zip(texts, widths):
            if text.cell_len > width:
                text.truncate(width - 1)
                text.append(_or_ascii("…", "~"))
        grid.add_row(*texts)
    for line in console.render_lines(grid, pad=False):
        text = Text.assemble(*((part.text, part.style or "") for part in line))
        text.rstrip()  # trailing spaces would wrap when the window becomes narrower
        console.print(text, soft_wrap=True)


def _print_plain(columns: Sequence[Sequence[Cell]], widths: list[int]) -> None:
    fitted = []
    for column, width in zip(columns, widths):
        right = _has_numbers(column)
        fitted.append([_fitted(cell.text, width, right) for cell in _with_rule(column, width)])
    for row in zip(*fitted):
        print(GAP.join(row).rstrip())


def _fitted(text: str, width: int, right: bool) -> str:
    """Truncate or pad a string to the width."""
    if width_of(text) > width:
        while width_of(text) > width - 1:
            text = text[:-1]
        text += _or_ascii("…", "~")
    padding = " " * (width - width_of(text))
    return padding + text if right else text + padding


def rich_console() -> Console | None:
    """Return a console for standard output, or None if rich is not installed."""
    try:
        from rich.console import Console  # slow to import
    except ImportError:
        return None
    size = shutil.get_terminal_size()
    return Console(
        color_system=None if os.environ.get("NO_COLOR") else "auto",
        width=size.columns,
        height=size.lines,
        force_jupyter=False,
    )
