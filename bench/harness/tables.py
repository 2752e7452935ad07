"""Formatting of figures and Markdown tables."""

from statistics import median

from bench.harness.timing import ratio

VELOCITY = "VelocityDB"


def table(head: list[str], rows: list[list[str]], labels: int = 1) -> str:
    """Return a Markdown table. The first *labels* columns are left-aligned, the rest right."""
    rule = ["---" if number < labels else "---:" for number in range(len(head))]
    return "\n".join("| " + " | ".join(cells) + " |" for cells in [head, rule, *rows])


def counted(count: int, noun: str) -> str:
    """Return "1 round" or "2 rounds"."""
    return f"{count:,} {noun}{'' if count == 1 else 's'}"


def format_ratio(value: float) -> str:
    return f"{value:,.{2 if value < 1 else 1 if value < 10 else 0}f}×"


def format_number(value: float) -> str:
    return f"{value:,.{2 if value < 10 else 1 if value < 100 else 0}f}"


def microseconds(nanoseconds: float) -> str:
    return format_number(nanoseconds / 1e3)


def latency_cell(
    rounds: list[float], velocity: list[float] | None = None, unit: float = 1e3
) -> str:
    """Format the median of per-round nanoseconds, in µs unless *unit* specifies another divisor.

    For a peer, pass VelocityDB's rounds as *velocity* to append its speedup in parentheses.
    """
    cell = format_number(median(rounds) / unit)
    return f"{cell} ({format_ratio(ratio(rounds, velocity))})" if velocity else cell


def throughput_cell(rounds: list[float], velocity: list[float] | None = None) -> str:
    """Format the median of per-round rates. *velocity* is as for `latency_cell`."""
    cell = f"{median(rounds):,.0f}"
    return f"{cell} ({format_ratio(ratio(velocity, rounds))})" if velocity else cell
