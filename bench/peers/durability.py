"""The tables and the chart that compare VelocityDB with other key-value stores."""

from statistics import median

from bench.harness.charts import Chart
from bench.harness.tables import VELOCITY, latency_cell, microseconds, table
from bench.peers.compare import Outcome
from bench.peers.interface import DURABILITY
from bench.peers.registry import VARIANTS

TITLES = {"get": "`get`", "put": "`put`", "batch": "`put_many(100)`"}
HEADLINE_STORES = (VELOCITY, "SQLite", "LMDB", "RocksDB", "Redis")
HEADLINE_ROWS = (("get", "os"), ("put", "os"), ("batch", "os"), ("put", "fsync"))


def by_store(outcomes: dict[str, Outcome], durability: str) -> dict[str, Outcome]:
    """Return the first variant of each store in a durability class."""
    found: dict[str, Outcome] = {}
    for key, outcome in outcomes.items():
        if VARIANTS[key].durability == durability:
            found.setdefault(VARIANTS[key].name, outcome)
    return found


def times(outcome: Outcome, operation: str, durability: str) -> list[float]:
    """Return the CPU times, or the wall times of writes that mostly wait for the disk."""
    samples = outcome.samples[operation]
    return samples.wall if durability == "fsync" and operation != "get" else samples.cpu


def cell(
    store: str, outcome: Outcome, velocity: Outcome | None, operation: str, durability: str
) -> str:
    reference = times(velocity, operation, durability) if velocity and store != VELOCITY else None
    return latency_cell(times(outcome, operation, durability), reference)


def latency_table(outcomes: dict[str, Outcome], count: int, rounds: int) -> str:
    rows = []
    for durability, label in DURABILITY.items():
        velocity = by_store(outcomes, durability).get(VELOCITY)
        keys = [key for key in outcomes if VARIANTS[key].durability == durability]
        for key in keys:
            cells = [
                cell(VARIANTS[key].name, outcomes[key], velocity, each, durability)
                for each in TITLES
            ]
            rows.append([label if key == keys[0] else "", VARIANTS[key].label, *cells])
    return (
        f"**CPU time in µs per document; wall time for writes with fsync** ({count:,} documents, "
        f"{rounds} rounds; speedups are those of the first row of each class)\n\n"
        f"{table(['Durability', 'Store', *TITLES.values()], rows, labels=2)}"
    )


def details_table(outcomes: dict[str, Outcome], count: int) -> str:
    rows = [
        [
            VARIANTS[key].label,
            *(microseconds(outcome.p99(operation)) for operation in ("get", "put")),
            *(latency_cell(samples.wall) for samples in outcome.samples.values()),
            *(f"{outcome.loaded[size] / count:.0f}" for size in ("private", "disk")),
        ]
        for key, outcome in outcomes.items()
    ]
    head = ["Store", "`get` p99", "`put` p99", *TITLES.values()]
    head += ["`put`, new ids", "`delete`", "Memory", "Disk"]
    return (
        "**Wall time in µs, and bytes per document** (the memory of Redis includes the "
        f"server's)\n\n{table(head, rows)}"
    )


def headlines(outcomes: dict[str, Outcome], durability: str) -> dict[str, Outcome]:
    stores = by_store(outcomes, durability)
    return {store: stores[store] for store in HEADLINE_STORES if store in stores}


def chart(outcomes: dict[str, Outcome]) -> Chart | None:
    panels = {
        f"{TITLES[operation].strip('`')}\n{DURABILITY[durability].lower()}": {
            store: median(times(outcome, operation, durability))
            for store, outcome in headlines(outcomes, durability).items()
        }
        for operation, durability in HEADLINE_ROWS
    }
    return (
        Chart("CPU time per document; wall time with fsync", panels)
        if all(panels.values())
        else None
    )


def summary(outcomes: dict[str, Outcome], count: int) -> str:
    """Return the headline table of the README."""
    rows = []
    for operation, durability in HEADLINE_ROWS:
        stores = headlines(outcomes, durability)
        cells = [
            cell(name, each, stores.get(VELOCITY), operation, durability)
            for name, each in stores.items()
        ]
        rows.append([TITLES[operation], f"`persistent`, {DURABILITY[durability].lower()}", *cells])
    head = ["Operation", "Storage mode", *headlines(outcomes, "os")]
    return (
        f"{table(head, rows, labels=2)}\n\n"
        f"CPU time of all threads in µs per document, with {count:,} documents. The row with fsync "
        "shows wall time."
    )
