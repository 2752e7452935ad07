"""Recomputes the ratios in Markdown tables from the figures next to them, as a reader would."""

import re
from collections.abc import Iterator
from typing import NamedTuple

NUMBER = r"-?\d[\d,]*(?:\.\d+)?"
COMPARED = re.compile(rf"({NUMBER}) \(([^()]*×)\)")
RATE = re.compile(r"/s\b|per second")

Cells = list[str]


class Ratio(NamedTuple):
    row: Cells
    column: int
    printed: str
    recomputed: float

    def is_right(self) -> bool:
        decimals = len(self.printed.removesuffix("×").partition(".")[2])
        return self.printed == f"{self.recomputed:,.{decimals}f}×"


def number(text: str) -> float:
    return float(text.replace(",", ""))


def references(caption: str, head: Cells, above: list[Cells], left: Cells) -> Cells:
    """Return VelocityDB's figures for the peer's cell that follows *left*. The last is nearest."""
    ours = [row for row in above if row[0] and "VelocityDB" in " ".join(row)]
    if ours:  # each store has a row
        return [ours[-1][len(left)]]
    named = caption.lower().partition("speedups are those of")[2]
    figures = [(title, cell) for title, cell in zip(head, left) if re.fullmatch(NUMBER, cell)]
    chosen = [cell for title, cell in figures if title.lower() in named]
    return chosen or [cell for _, cell in figures] or [above[-1][len(left)]]


def ratios_of_row(caption: str, head: Cells, above: list[Cells], row: Cells) -> Iterator[Ratio]:
    for at, cell in enumerate(row):
        if head[at] == "Ratio":
            yield Ratio(row, at, cell, number(row[at - 2]) / number(row[at - 1]))
        elif head[at] == "Relative time":
            yield Ratio(row, at, cell, number(row[at - 1]) / number([*above, row][0][at - 1]))
        for figure, listed in COMPARED.findall(cell):
            speedups = listed.split(", ")
            bases = references(caption, head, above, row[:at])[-len(speedups) :]
            is_rate = RATE.search(f"{caption} {head[at]} {row[0]}")
            for speedup, base in zip(speedups, bases, strict=True):
                ours, theirs = number(base), number(figure)
                yield Ratio(row, at, speedup, ours / theirs if is_rate else theirs / ours)


def ratios(text: str) -> Iterator[Ratio]:
    for caption, table in re.findall(r"(?:^(\*\*.*)\n\n)?((?:^\| .*\n?)+)", text, re.MULTILINE):
        if "×" in table or "| Ratio |" in table:
            head, _, *rows = (line[2:-2].split(" | ") for line in table.splitlines())
            for at, row in enumerate(rows):
                yield from ratios_of_row(caption, head, rows[:at], row)


def wrong_ratios(text: str) -> list[Ratio]:
    return [each for each in ratios(text) if not each.is_right()]
