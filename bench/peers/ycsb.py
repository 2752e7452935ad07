"""YCSB's core workloads A to F, on records that take twice the cache."""

from bench.harness.charts import THROUGHPUT, Chart
from bench.harness.costs import Comparison, costs_table
from bench.peers.compare import Schedule, compare
from bench.peers.datasets import Dataset
from bench.peers.mix import Workload

# The workloads that insert come last, so that the others run on the loaded records.
WORKLOADS = [
    Workload("A: 50% updates", {"read": 50, "update": 50}, 6, "zipf"),
    Workload("B: 5% updates", {"read": 95, "update": 5}, 3, "zipf"),
    Workload("C: only reads", {"read": 100}, 2, "zipf"),
    Workload("F: 50% read-modify-write", {"read": 50, "modify": 50}, 5, "zipf"),
    Workload("D: latest, 5% inserts", {"read": 95, "insert": 5}, 2, "latest"),
    Workload("E: scans, 5% inserts", {"scan": 95, "insert": 5}, 0.1, "zipf"),
]


def records(count: int) -> Dataset:
    return Dataset(count, cache_mb=max(1, count // 2_000), ycsb=True)


def measure(variants: dict[str, str], dataset: Dataset, schedule: Schedule) -> Comparison:
    return dict(sorted(compare(variants, dataset, WORKLOADS, schedule).items()))


def _sizes(dataset: Dataset) -> str:
    return f"{dataset.count:,} records of 1 kB, {dataset.cache_mb} MB of cache"


def ycsb_table(comparison: Comparison, dataset: Dataset, rounds: int) -> str:
    return (
        f"**Costs per operation, times in µs** (`persistent`, {_sizes(dataset)}, {rounds} rounds)"
        f"\n\n{costs_table(comparison)}"
    )


def chart(comparison: Comparison) -> Chart:
    panels = {
        workload: {store: costs.throughput for store, costs in stores.items()}
        for workload, stores in comparison.items()
    }
    return Chart("YCSB throughput", panels, unit=THROUGHPUT, rows=2)


def summary(dataset: Dataset) -> str:
    """Return the caption of the chart in the README."""
    return f"One Python thread, {_sizes(dataset)}, `persistent` mode, no fsync."
