"""Formats tables for terminals. Output to a pipe or file uses plain lines instead."""

from __future__ import annotations

import shutil
import sys
import unicodedata
from collections.abc import Sequence

CELL_MAX = 60  # in terminal columns
CELL_MIN = 6  # narrower cells are unreadable
GAP = "  "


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
    return sum(
        0 if unicodedata.combining(c) else 2 if unicodedata.east_asian_width(c) in "WF" else 1
        for c in text
    )


def _fitted(text: str, width: int) -> str:
    """Truncate or pad a string to the width."""
    if width_of(text) > width:
        while width_of(text) > width - 1:
            text = text[:-1]
        text += "…"
    return text + " " * (width - width_of(text))


def _widths(names: Sequence[str], rows: Sequence[Sequence[str]], capacity: int) -> list[int]:
    """Return the widths of the columns that fit. The widest columns shrink first."""
    widths = [
        min(CELL_MAX, max(width_of(row[at]) for row in (names, *rows))) for at in range(len(names))
    ]
    while len(widths) > 1 and sum(min(w, CELL_MIN) + len(GAP) for w in widths) > capacity + len(
        GAP
    ):
        widths.pop()
    while sum(widths) + len(GAP) * (len(widths) - 1) > capacity and max(widths) > CELL_MIN:
        widths[widths.index(max(widths))] -= 1
    return widths


def print_table(names: Sequence[str], rows: Sequence[Sequence[str]]) -> None:
    """Print a header and the rows within the terminal's width, then list the omitted columns."""
    names = [one_line(name) for name in names]
    rows = [[one_line(cell) for cell in row] for row in rows]
    widths = _widths(names, rows, shutil.get_terminal_size().columns)
    for row in (names, ["─" * width for width in widths], *rows):
        print(GAP.join(map(_fitted, row, widths)).rstrip())
    if hidden := names[len(widths) :]:
        print(f"columns not shown: {', '.join(hidden)}. Widen the terminal or use --json")
