"""Compare columnar export with numpy, pyarrow and pandas over a list of the same dicts.

    python -m bench.workloads.columns.columns [--count N] [--rounds N]

Every call builds an array or a table of all documents. The dicts are laid out in memory in the
order in which they are read, which is their best case. Their memory use is not measured.
"""

import argparse
import importlib
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

import velocity
from bench.harness.command import add_rounds, progress, require_release_build
from bench.harness.data import Fields, document, pairs
from bench.harness.tables import VELOCITY, latency_cell, table
from bench.harness.timing import Samples, WrongAnswerError, collector_off

COUNT, ROUNDS = 1_000_000, 9
BATCH = 10_000
PEERS = ("numpy", "pyarrow", "pandas")


@dataclass
class Row:
    """One export, from the collection and from the dicts. *total* must be equal for both."""

    title: str
    peer: str
    ours: Callable[[], Any]
    theirs: Callable[[], Any]
    total: Callable[[Any], int]
    samples: dict[str, Samples] = field(
        default_factory=lambda: {"ours": Samples(), "theirs": Samples()}
    )


def missing() -> list[str]:
    def lacks(name: str) -> bool:
        try:
            importlib.import_module(name)
        except ImportError:
            return True
        return False

    return [name for name in PEERS if lacks(name)]


def rows_of(users: velocity.Collection, dicts: list[Fields]) -> list[Row]:
    """Return the rows whose packages are installed."""
    lacking = missing()
    rows = []
    if "numpy" not in lacking:
        import numpy

        count = len(dicts)
        rows += [
            Row(
                '`column("age")`',
                "`np.fromiter`",
                lambda: users.column("age"),
                lambda: numpy.fromiter((d["age"] for d in dicts), numpy.int64, count),
                lambda array: int(array.sum()),
            ),
            Row(
                '`column("age", filter)`, 50% match',
                "`np.fromiter` with `if`",
                lambda: users.column("age", {"age": {"$lt": 48}}),
                lambda: numpy.fromiter((d["age"] for d in dicts if d["age"] < 48), numpy.int64),
                lambda array: int(array.sum()),
            ),
            Row(
                '`column("email")`',
                "`np.array` of a list",
                lambda: users.column("email"),
                lambda: numpy.array([d["email"] for d in dicts]),
                len,
            ),
        ]
    if "pyarrow" not in lacking and rows:
        import pyarrow

        rows.append(
            Row(
                "`to_arrow()`, ids and five fields",
                "`Table.from_pylist`",
                users.to_arrow,
                lambda: pyarrow.Table.from_pylist(dicts),
                lambda made: sum(made["age"].to_numpy()),
            )
        )
    if not lacking:
        import pandas

        rows.append(
            Row(
                "`to_pandas()`, ids and five fields",
                "`DataFrame`",
                users.to_pandas,
                lambda: pandas.DataFrame(dicts),
                lambda made: int(made["age"].sum()),
            )
        )
    return rows


def measure(count: int, rounds: int) -> list[Row]:
    dicts = [document(number) for number in range(count)]
    with velocity.open() as database:
        users = database.create_collection("users")
        for at in range(0, count, BATCH):
            users.put_many(pairs(range(at, min(at + BATCH, count))))
        found = rows_of(users, dicts)
        with collector_off():
            for row in found:
                progress(f"columns: {row.title}")
                measure_row(row, rounds, count)
    return found


def measure_row(row: Row, rounds: int, count: int) -> None:
    if row.total(row.ours()) != row.total(row.theirs()):
        raise WrongAnswerError(f"{row.title}: the result differs from that of the dicts")
    for _ in range(rounds):
        for name, make in (("ours", row.ours), ("theirs", row.theirs)):
            wall, cpu = time.perf_counter_ns(), time.thread_time_ns()
            made = make()
            row.samples[name].cpu.append((time.thread_time_ns() - cpu) / count)
            row.samples[name].wall.append((time.perf_counter_ns() - wall) / count)
            del made


def columns_table(rows: list[Row], count: int) -> str:
    cells = []
    for row in rows:
        ours, theirs = row.samples["ours"], row.samples["theirs"]
        cells.append(
            [
                row.title,
                row.peer,
                latency_cell(ours.cpu, unit=1),
                latency_cell(theirs.cpu, ours.cpu, unit=1),
                latency_cell(ours.wall, unit=1),
                latency_cell(theirs.wall, ours.wall, unit=1),
            ]
        )
    head = ["Export", "Peer, from a list of dicts", VELOCITY, "Peer"]
    head += [f"{VELOCITY}, wall time", "Peer, wall time"]
    return (
        f"**Columnar export, CPU time in ns per document** (`memory-only`, {count:,} documents)\n\n"
        f"{table(head, cells, labels=2)}"
    )


def main(arguments: list[str] | None = None) -> None:
    require_release_build()
    parser = argparse.ArgumentParser(
        prog="python -m bench.workloads.columns.columns", description=__doc__.split("\n")[0]
    )
    parser.add_argument(
        "--count", type=int, default=COUNT, help="number of documents (default: %(default)s)"
    )
    add_rounds(parser, ROUNDS)
    options = parser.parse_args(arguments)
    print(columns_table(measure(options.count, options.rounds), options.count))


if __name__ == "__main__":
    sys.exit(main())
