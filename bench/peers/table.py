"""The tables that compare VelocityDB with other stores."""

from statistics import median
from typing import Any

from bench.harness.tables import microseconds, table, times
from bench.peers.compare import OPERATIONS, Outcome
from bench.peers.interface import CACHE_MB, DURABILITY
from bench.peers.registry import VARIANTS

# The stores of the summary, as a reader knows them.
HEADLINES = {
    "velocity": "VelocityDB",
    "sqlite3": "SQLite",
    "LMDB": "LMDB",
    "RocksDB": "RocksDB",
    "Redis": "Redis",
}
PEERS_NOTE = (
    f"RocksDB and LevelDB: Bloom filters of 10 bits, {CACHE_MB} MB block cache, 64 MB write buffer, "
    "no compression; LevelDB cannot run without its log. Redis: a server of its own, asked over a "
    "unix socket; with `appendfsync everysec` a killed server may lose up to 2 s while an fsync "
    "runs. Redis's memory includes the server's."
)


def peer_tables(outcomes: dict[str, Outcome], count: int) -> str:
    parts = [
        "**Beside other stores** (wall time in µs per document, each in its own process; the "
        "others hold msgpack bytes; the p99 are of single calls)"
    ]
    head = ["store", "settings", "get + field", "get p99", "put", "put p99", "put new", "put 100", "delete", "memory B/doc", "disk B/doc"]  # fmt: skip # noqa: E501
    for durability, meaning in DURABILITY.items():
        rows = []
        for key, outcome in outcomes.items():
            variant = VARIANTS[key]
            if variant.durability != durability:
                continue
            medians = [microseconds(outcome.median(o)) for o in OPERATIONS]
            medians.insert(1, microseconds(outcome.p99("get")))
            medians.insert(3, microseconds(outcome.p99("put")))
            memory = f"{outcome.loaded['private'] / count:.0f}"
            disk = f"{outcome.loaded['disk'] / count:.0f}" if outcome.loaded["disk"] else ""
            rows.append([variant.name, variant.settings, *medians, memory, disk])
        batched = "; put 100 shares one fsync" if durability == "fsync" else ""
        parts.append(f"Durability *{durability}*: {meaning}{batched}.\n\n{table(head, rows)}")
    return "\n\n".join([*parts, PEERS_NOTE])


def peer_summary(peers: dict[str, dict[str, Any]]) -> str:
    """Three rows to be seen at a glance: stores that lose nothing when their process is killed.

    *peers* as in the JSON.
    """
    shown = {"get": "`get`, one field", "put": "`put`", "batch": "`put_many` of 100"}
    medians: dict[str, dict[str, float]] = {}  # by store: of its first variant in the class
    for key, outcome in peers.items():
        variant = VARIANTS[key]
        if variant.durability == "os" and variant.name in HEADLINES:
            blocks = {operation: median(outcome["blocks"][operation]) for operation in shown}
            medians.setdefault(variant.name, blocks)
    ours = medians["velocity"]
    rows = [
        [
            name,
            *(
                microseconds(each[operation])
                + (f" ({times(each[operation] / ours[operation])})" if each is not ours else "")
                for each in medians.values()
            ),
        ]
        for operation, name in shown.items()
    ]
    return table(["µs a document", *(HEADLINES[name] for name in medians)], rows)
