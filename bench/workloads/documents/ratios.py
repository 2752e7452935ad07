"""Compares each read and write operation with a dict of dicts and a dict of msgpack bytes."""

from contextlib import ExitStack, closing
from dataclasses import dataclass
from itertools import chain
from pathlib import Path

from bench.harness import timing
from bench.harness.baselines import PACKED, PLAIN, packed_documents, plain_documents
from bench.harness.command import progress, temporary_directory
from bench.harness.rows import Stores
from bench.harness.tables import latency_cell, table
from bench.peers.loading import load
from bench.peers.velocitydb import Velocity
from bench.workloads.documents.reads import read_rows
from bench.workloads.documents.writes import write_rows

MODES = ("memory-first", "persistent")
HEAD = ["Operation", *(f"`{mode}`" for mode in MODES), PLAIN, PACKED]


@dataclass
class Result:
    title: str
    detail: bool
    samples: dict[str, timing.Samples]  # by storage mode or baseline

    def cells(self, clock: str) -> list[str]:
        """Return a table row for the clock "cpu" or "wall"."""
        rounds = {name: getattr(samples, clock) for name, samples in self.samples.items()}
        baselines = (
            latency_cell(rounds[name], rounds[MODES[0]]) if name in rounds else ""
            for name in (PLAIN, PACKED)
        )
        return [self.title, *(latency_cell(rounds[mode]) for mode in MODES), *baselines]


def measure(count: int, rounds: int, block_s: float, parent: Path | None) -> list[Result]:
    results = []
    with temporary_directory(parent) as folder, ExitStack() as stack:
        progress(f"ratios: loading {count} documents into four stores")
        collections = {}
        for mode in MODES:
            store = stack.enter_context(closing(Velocity(folder / mode, mode)))
            load(store, count)
            collections[mode] = store.users
        stores = Stores(count, plain_documents(count), packed_documents(count), collections)
        for row in chain(read_rows(stores), write_rows(stores)):
            progress(f"ratios: {row.title}")
            samples = timing.measure(row.cases, rounds, block_s)
            results.append(Result(row.title, row.detail, samples))
    return results


def ratios_table(results: list[Result], count: int, rounds: int) -> str:
    rows = [result.cells("cpu") for result in results if not result.detail]
    return (
        f"**CPU time in µs per document** ({count:,} documents, {rounds} rounds; speedups are "
        f"those of `{MODES[0]}`)\n\n{table(HEAD, rows)}"
    )


def details_table(results: list[Result]) -> str:
    cpu = [result.cells("cpu") for result in results if result.detail]
    wall = [result.cells("wall") for result in results]
    return (
        f"**Further operations, CPU time in µs per document**\n\n{table(HEAD, cpu)}\n\n"
        f"**All operations, wall time in µs per document**\n\n{table(HEAD, wall)}"
    )
