"""Formats figures and Markdown tables, and reads the tables back."""

import re
from collections.abc import Iterator
from math import floor, log10
from statistics import median
from typing import NamedTuple

VELOCITY = "VelocityDB"


def table(head: list[str], rows: list[list[str]], labels: int = 1) -> str:
    """Return a Markdown table. The first *labels* columns are left-aligned, the rest right."""
    rule = ["---" if number < labels else "---:" for number in range(len(head))]
    return "\n".join("| " + " | ".join(cells) + " |" for cells in [head, rule, *rows])


class Table(NamedTuple):
    heading: str  # of its part of the page
    caption: str
    head: list[str]
    rows: list[list[str]]
    labels: int


def tables_in(text: str) -> Iterator[Table]:
    heading, pattern = "", r"^#+ (.*)|(?:^(\*\*.*)\n\n)?((?:^\| .*\n?)+)"
    for title, caption, lines in re.findall(pattern, text, re.MULTILINE):
        heading = title or heading
        if lines:
            head, rule, *rows = (line[2:-2].split(" | ") for line in lines.splitlines())
            yield Table(heading, caption, head, rows, rule.count("---"))


def counted(count: int, noun: str) -> str:
    """Return "1 round" or "2 rounds"."""
    return f"{count:,} {noun}{'' if count == 1 else 's'}"


def _rounded(value: float, decimals: int) -> str:
    """Format with *decimals*, or with as many as two significant digits require."""
    required = 1 - floor(log10(abs(value))) if value else 0
    return f"{value:,.{max(decimals, required)}f}"


def format_number(value: float) -> str:
    return _rounded(value, 2 if value < 10 else 1 if value < 100 else 0)


def quotient(numerator: str, denominator: str) -> str:
    """Format the ratio of two figures as they are printed, so that a reader can recompute it."""
    value = float(numerator.replace(",", "")) / float(denominator.replace(",", ""))
    # Rounding up to 1 would hide that a peer wins.
    decimals = -floor(log10(1 - value)) if 0.995 <= value < 1 else 0
    return f"{_rounded(value, decimals)}×"


def microseconds(nanoseconds: float) -> str:
    return format_number(nanoseconds / 1e3)


def latency_cell(
    rounds: list[float], velocity: list[float] | None = None, unit: float = 1e3
) -> str:
    """Format the median of per-round nanoseconds, in µs unless *unit* specifies another divisor.

    For a peer, pass VelocityDB's rounds as *velocity* to append its speedup in parentheses.
    """
    cell = format_number(median(rounds) / unit)
    if not velocity or not median(velocity):
        return cell
    return f"{cell} ({quotient(cell, latency_cell(velocity, unit=unit))})"


def throughput_cell(rounds: list[float], velocity: list[float] | None = None) -> str:
    """Format the median of per-round rates. *velocity* is as for `latency_cell`."""
    cell = _rounded(median(rounds), 0)
    return f"{cell} ({quotient(throughput_cell(velocity), cell)})" if velocity else cell
