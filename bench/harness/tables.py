"""Formatting of figures and Markdown tables."""

from math import floor, log10
from statistics import median

VELOCITY = "VelocityDB"


def table(head: list[str], rows: list[list[str]], labels: int = 1) -> str:
    """Return a Markdown table. The first *labels* columns are left-aligned, the rest right."""
    rule = ["---" if number < labels else "---:" for number in range(len(head))]
    return "\n".join("| " + " | ".join(cells) + " |" for cells in [head, rule, *rows])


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
    return f"{_rounded(value, 0)}×"


def microseconds(nanoseconds: float) -> str:
    return format_number(nanoseconds / 1e3)


def latency_cell(
    rounds: list[float], velocity: list[float] | None = None, unit: float = 1e3
) -> str:
    """Format the median of per-round nanoseconds, in µs unless *unit* specifies another divisor.

    For a peer, pass VelocityDB's rounds as *velocity* to append its speedup in parentheses.
    """
    cell = format_number(median(rounds) / unit)
    return f"{cell} ({quotient(cell, latency_cell(velocity, unit=unit))})" if velocity else cell


def throughput_cell(rounds: list[float], velocity: list[float] | None = None) -> str:
    """Format the median of per-round rates. *velocity* is as for `latency_cell`."""
    cell = _rounded(median(rounds), 0)
    return f"{cell} ({quotient(throughput_cell(velocity), cell)})" if velocity else cell
