"""Run YCSB's core workloads A to F on every store.

    python -m bench.workloads.documents.ycsb [--count N] [--rounds N] [--workloads ABCDEF]

Documents have five fields, and requests follow YCSB's distributions (zipf.py). An update changes
one field, so a store of bytes must read, decode, modify, encode and write the document.
"""

import statistics
import sys
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from bench.harness.command import Progress, add_rounds, parser_for, progress
from bench.harness.tables import counted, microseconds, table
from bench.harness.timing import percentile
from bench.peers.compare import Process, each_class
from bench.peers.interface import DURABILITY, Variant
from bench.peers.mix import WORKLOADS
from bench.peers.registry import VARIANTS, add_stores, variants_of

ALL = "".join(WORKLOADS)


@dataclass
class Mixed:
    """The measurements of one store in one workload."""

    rates: list[float] = field(default_factory=list)  # operations per second, one item per round
    latencies: list[int] = field(default_factory=list)  # ns

    def add(self, block: dict[str, Any]) -> None:
        self.rates.append(block["operations"] / block["nanoseconds"] * 1e9)
        self.latencies += block["latencies"]

    def cell(self) -> str:
        rate = statistics.median(self.rates) / 1e3
        median, p99 = (percentile(self.latencies, share) for share in (0.5, 0.99))
        shown = f"{rate:.0f}" if rate >= 10 else f"{rate:.2g}"
        return f"{shown} · {microseconds(median)} · {microseconds(p99)}"


@dataclass
class Outcome:
    mixes: dict[str, Mixed]
    sizes: dict[str, int] = field(default_factory=dict)  # memory and disk bytes at the end


def _supports(process: Process, workload: str) -> bool:
    return "scan" not in WORKLOADS[workload].shares or process.request("ordered")


def measure(
    variants: dict[str, Variant],
    count: int,
    rounds: int,
    block_s: float,
    parent: Path | None,
    progress: Progress,
    workloads: str = ALL,
) -> dict[str, Outcome]:
    """D and E insert documents, so later workloads run on more than *count*."""
    outcomes: dict[str, Outcome] = {}
    for durability, stores in each_class(variants, count, parent, progress):
        outcomes |= {key: Outcome({}) for key in stores}
        for name in workloads:
            able = {
                key: process for key, (process, _) in stores.items() if _supports(process, name)
            }
            progress(f"YCSB {name}, {durability}: {len(able)} stores, {counted(rounds, 'round')}")
            for key in able:
                outcomes[key].mixes[name] = Mixed()
            for number in range(rounds + 1):
                for key, process in able.items():
                    block = process.request("mix", workload=name, seconds=block_s)
                    if number:  # the first round is a warm-up
                        outcomes[key].mixes[name].add(block)
        for key, (process, _) in stores.items():
            outcomes[key].sizes = process.request("sizes")
    return outcomes


def tables(outcomes: dict[str, Outcome]) -> str:
    names = list(dict.fromkeys(name for outcome in outcomes.values() for name in outcome.mixes))
    mixes = "; ".join(f"{name}: {WORKLOADS[name].title}" for name in names)
    parts = [
        f"**YCSB** (percentages: {mixes}). Each cell shows thousands of ops/s · p50 in µs · p99 in "
        "µs. A cell is empty if the store has no ordered scan."
    ]
    head = ["Store", *names, "Memory, MB", "Disk, MB"]
    for durability, meaning in DURABILITY.items():
        rows: list[list[str]] = []
        for key, outcome in outcomes.items():
            variant = VARIANTS[key]
            if variant.durability == durability:
                mixed = outcome.mixes
                cells = [mixed[name].cell() if name in mixed else "" for name in names]
                sizes = outcome.sizes
                disk = f"{sizes['disk'] / 1e6:.0f}" if sizes["disk"] else ""
                memory = f"{sizes['private'] / 1e6:.0f}"
                rows.append([variant.label, *cells, memory, disk])
        if rows:
            parts.append(f"Durability: {meaning.lower()}.\n\n{table(head, rows)}")
    return "\n\n".join(parts)


def main(arguments: list[str] | None = None) -> None:
    parser = parser_for(__spec__, __doc__)
    add_rounds(parser, 5)
    add = parser.add_argument
    add("--block-ms", type=float, default=200, help="duration of one block (default: %(default)s)")
    add("--workloads", default=ALL, help="letters of the workloads to run (default: %(default)s)")
    add_stores(parser)
    options = parser.parse_args(arguments)
    if not options.workloads or set(options.workloads) - set(ALL):
        parser.error(f"--workloads must consist of the letters {ALL}, got {options.workloads!r}")
    outcomes = measure(
        variants_of(options.stores),
        options.count,
        options.rounds,
        options.block_ms / 1e3,
        options.dir,
        progress,
        options.workloads,
    )
    print(tables(outcomes))


if __name__ == "__main__":
    sys.exit(main())
