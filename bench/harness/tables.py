"""Markdown tables, and the table of ratios to the baselines."""

from dataclasses import dataclass

from bench.harness.timing import Samples, ratio

BASELINES = (
    "F1 is a dict of dicts, F2 `msgpack.unpackb(d[id])`, F3 `d[id] = msgpack.packb(fields)`, "
    "F4 unpack, change, pack again, F5 `del d[id]`. None of them locks, versions, checks types or keeps a log."
)


@dataclass
class Ratio:
    """One measured row: samples by case name, ours under "velocity"."""

    title: str
    mode: str
    samples: dict[str, Samples]


def table(head: list[str], rows: list[list[str]]) -> str:
    """Markdown, the first two columns to the left, numbers to the right."""
    rule = ["---" if number < 2 else "---:" for number in range(len(head))]
    return "\n".join("| " + " | ".join(cells) + " |" for cells in [head, rule, *rows])


def times(value: float) -> str:
    return f"{value:.1f}×" if value < 10 else f"{value:.0f}×"


def microseconds(nanoseconds: float) -> str:
    value = nanoseconds / 1e3
    return f"{value:.2f}" if value < 10 else f"{value:.1f}" if value < 100 else f"{value:.0f}"


def heading(described: list[str], count: int, rounds: int, block_ms: float) -> str:
    lines = [
        *described,
        f"{count:,} documents of five fields (73 bytes as msgpack); blocks of {block_ms:g} ms CPU "
        f"time, interleaved, {rounds} rounds, medians of the ratios within a round; "
        "fresh id strings; the garbage collector off while timing",
    ]
    return "\n".join(f"- {line}." for line in lines)


def ratio_table(ratios: list[Ratio]) -> str:
    rows = []
    for row in ratios:
        ours = row.samples["velocity"]
        plain = row.samples.get("F1")
        packed = {n: s for n, s in row.samples.items() if n not in ("velocity", "F1")}
        rows.append(
            [
                row.title,
                row.mode,
                microseconds(ours.cpu_median()),
                times(ratio(plain.cpu, ours.cpu)) if plain else "",
                ", ".join(f"{times(ratio(s.cpu, ours.cpu))} {n}" for n, s in packed.items()),
                ", ".join(times(ratio(s.wall, ours.wall)) for s in packed.values()),
            ]
        )
    head = [
        "operation",
        "mode",
        "µs/document",
        "× F1",
        "× packed baseline",
        "the same by wall time",
    ]
    return (
        "**Beside a dict** (CPU time of the calling thread; above 1× VelocityDB is faster)\n\n"
        f"{table(head, rows)}\n\n{BASELINES}"
    )
