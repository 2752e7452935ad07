"""Sustained writes without fsync: each store is overwritten several times, so it must compact."""

from typing import NamedTuple

from bench.harness.costs import Comparison, costs_table, cpu_cell
from bench.harness.rows import BATCH
from bench.harness.tables import table
from bench.peers.compare import Schedule, compare
from bench.peers.datasets import Dataset
from bench.peers.interface import CACHE_MB
from bench.peers.mix import LOAD, Workload

SMALL_PUT = Workload("`put`", {"put": 100}, passes=4)
SMALL_BATCH = Workload("`put_many(100)`", {"put_many": 100}, passes=4, batch=BATCH)
LARGE_PUT = Workload("`put`", {"put": 100}, passes=6)


class Case(NamedTuple):
    title: str
    dataset: Dataset
    workloads: list[Workload]


def cases(scale: int) -> list[Case]:
    """Return the cases for the report's number of documents."""
    medium = scale // 10
    small_cache_mb = max(1, medium // 5_000)
    return [
        Case("small", Dataset(scale * 3 // 5, CACHE_MB), [SMALL_PUT, SMALL_BATCH]),
        Case("1 kB", Dataset(medium, CACHE_MB, text_size=1_000), [LARGE_PUT]),
        Case("1 kB, beyond the cache", Dataset(medium, small_cache_mb, 1_000), [LARGE_PUT]),
        Case("10 kB", Dataset(scale * 3 // 250, CACHE_MB, text_size=10_000), [LARGE_PUT]),
        Case("10 kB, beyond the cache", Dataset(medium, CACHE_MB, text_size=10_000), [LOAD]),
    ]


def measure(variants: dict[str, str], scale: int, schedule: Schedule) -> Comparison:
    return {
        f"{workload}, {case.title}": stores
        for case in cases(scale)
        for workload, stores in compare(variants, case.dataset, case.workloads, schedule).items()
    }


def writes_table(comparison: Comparison, scale: int, rounds: int) -> str:
    sizes = "; ".join(
        f"{case.dataset.count:,} and {case.dataset.cache_mb} MB ({case.title})"
        for case in cases(scale)
    )
    return (
        f"**Costs per document, times in µs; p99.9 is per call** (`persistent`, {rounds} rounds)"
        f"\n\n{costs_table(comparison)}\n\nDocuments and cache: {sizes}."
    )


def summary(comparison: Comparison) -> str:
    """Return the table of the README."""
    names = list(next(iter(comparison.values())))
    rows = [
        [workload, *(cpu_cell(stores, name) for name in names)]
        for workload, stores in comparison.items()
    ]
    return (
        f"{table(['Sustained writes', *names], rows)}\n\n"
        "CPU time of all threads in µs per document, including compaction."
    )
