"""Reads and writes of small documents in memory and with fsync, in every installed store."""

from bench.harness.costs import Comparison, Costs
from bench.harness.rows import BATCH
from bench.harness.tables import VELOCITY, latency_cell, table
from bench.peers.compare import Schedule, compare
from bench.peers.datasets import Dataset
from bench.peers.interface import DURABILITY, Variant
from bench.peers.mix import Workload

GET, PUT, PUT_MANY = TITLES = "`get`", "`put`", "`put_many(100)`"
READS = Workload(GET, {"read": 100}, passes=0.5)
WORKLOADS = {
    "none": [
        READS,
        Workload(PUT, {"put": 100}, passes=0.5),
        Workload(PUT_MANY, {"put_many": 100}, passes=2, batch=BATCH),
    ],
    "fsync": [
        READS,
        Workload(PUT, {"put": 100}, passes=0.01),
        Workload(PUT_MANY, {"put_many": 100}, passes=0.25, batch=BATCH),
    ],
}


def measure(variants: dict[str, Variant], count: int, schedule: Schedule) -> dict[str, Comparison]:
    """Return the comparison of each durability class."""
    classes = {}
    for durability, workloads in WORKLOADS.items():
        keys = {each.label: key for key, each in variants.items() if each.durability == durability}
        classes[durability] = compare(keys, Dataset(count), workloads, schedule)
    return classes


def _cell(stores: dict[str, Costs], store: str, waits_for_disk: bool) -> str:
    times = {
        name: costs.wall_ns / costs.operations if waits_for_disk else costs.cpu_per_operation
        for name, costs in stores.items()
    }
    ours = [time for name, time in times.items() if name.startswith(VELOCITY)]
    return latency_cell([times[store]], None if store.startswith(VELOCITY) else ours[:1])


def durability_table(classes: dict[str, Comparison], count: int, rounds: int) -> str:
    rows = []
    for durability, comparison in classes.items():
        for position, store in enumerate(comparison[GET]):
            cells = [
                _cell(stores, store, waits_for_disk=durability == "fsync" and title != GET)
                for title, stores in comparison.items()
            ]
            rows.append(["" if position else DURABILITY[durability], store, *cells])
    return (
        f"**CPU time in µs per document; wall time for writes with fsync** ({count:,} documents, "
        f"{rounds} rounds; speedups are those of the first row of each class)\n\n"
        f"{table(['Durability', 'Store', *TITLES], rows, labels=2)}"
    )
