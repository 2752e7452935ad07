"""Tables on a terminal. Elsewhere commands print lines, for other programs."""

from __future__ import annotations

import shutil
import sys
import unicodedata
from collections.abc import Sequence

CELL_MAX = 60  # columns of the terminal
NARROWEST = 6  # a cell that is cut to less says nothing
GAP = "  "


def on_terminal() -> bool:
    return sys.stdout.isatty()


def one_line(text: str) -> str:
    """The text without characters that would move the cursor, colour what follows or turn the
    direction of writing: they are shown as Python writes them."""
    if text.isprintable():
        return text
    return "".join(c if c.isprintable() else c.encode("unicode_escape").decode() for c in text)


def width_of(text: str) -> int:
    """Columns that a text takes on a terminal."""
    if text.isascii():
        return len(text)
    return sum(
        0 if unicodedata.combining(c) else 2 if unicodedata.east_asian_width(c) in "WF" else 1
        for c in text
    )


def _fitted(text: str, width: int) -> str:
    """Cut or filled up to the width."""
    if width_of(text) > width:
        while width_of(text) > width - 1:
            text = text[:-1]
        text += "…"
    return text + " " * (width - width_of(text))


def _widths(names: Sequence[str], rows: Sequence[Sequence[str]], capacity: int) -> list[int]:
    """A width for each column that fits; the widest give way first."""
    widths = [
        min(CELL_MAX, max(width_of(row[at]) for row in (names, *rows))) for at in range(len(names))
    ]
    while len(widths) > 1 and sum(min(w, NARROWEST) + len(GAP) for w in widths) > capacity + len(
        GAP
    ):
        widths.pop()
    while sum(widths) + len(GAP) * (len(widths) - 1) > capacity and max(widths) > NARROWEST:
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
        print(f"no room for {', '.join(hidden)}: use --fields, or --json")
