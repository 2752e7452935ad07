"""Recomputes the ratios in Markdown tables from the figures next to them, as a reader would."""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from bench import page
from bench.harness.tables import tables_in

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
    for _, caption, head, rows, _ in tables_in(text):
        for at, row in enumerate(rows):
            yield from ratios_of_row(caption, head, rows[:at], row)


def wrong_ratios(text: str) -> list[Ratio]:
    return [each for each in ratios(text) if not each.is_right()]


def speedups_below_one(text: str) -> list[str]:
    return sorted(re.findall(r"(?<![\d,])0\.\d+×(?=[,)])", text))


def wins_in_tables(path: Path) -> list[str]:
    lines = path.read_text(encoding="utf-8").splitlines()
    return speedups_below_one("\n".join(line for line in lines if line.startswith("|")))


def listed_wins(path: Path) -> list[str]:
    return speedups_below_one(page.read_block(path, page.WINS))
