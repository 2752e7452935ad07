"""Compare the compacted size with RocksDB's, and a single synced `update` with SQLite's.

python -m bench.workloads.everyday.disk [--count N] [--rounds N] [--dir DIRECTORY]
"""

import time
from contextlib import closing
from functools import partial
from itertools import count as counter
from pathlib import Path
from typing import Any

import velocity
from bench.harness.command import add_rounds, parser_for, progress, temporary_directory
from bench.harness.data import document_id, pairs
from bench.harness.interpreters import call_with, version_of
from bench.harness.rounds import Rounds, for_each, interleaved, verify
from bench.harness.sizes import disk_bytes
from bench.harness.tables import VELOCITY, latency_cell, table
from bench.peers.rocksdb import compacted_size
from bench.peers.sqlite import connect

BATCH = 1_000
UPDATED, UPDATES = 1_000, 100  # documents, and calls in a round


def velocity_size(folder: Path, count: int) -> int:
    with velocity.open(folder, storage_mode="persistent") as db:
        users = db.create_collection("users")
        for at in range(0, count, BATCH):
            users.put_many(pairs(range(at, min(at + BATCH, count))))
        db.compact()
        verify("documents", len(users), count)
    return disk_bytes(folder)


def synced_updates(folder: Path, rounds: int) -> Rounds:
    ids = [document_id(number * 7 % UPDATED) for number in range(UPDATES)]
    ours, theirs = counter(1), counter(1)
    statement = "UPDATE users SET priority = ? WHERE id = ?"
    with (
        velocity.open(folder / "data", storage_mode="persistent", sync_writes=True) as db,
        closing(connect(folder / "users.sqlite", "FULL")) as lite,
    ):
        users = db.create_collection("users")
        users.put_many(pairs(range(UPDATED)))
        lite.execute("CREATE TABLE users (id TEXT PRIMARY KEY, name, age, email, state, priority)")
        rows = ((id, *fields.values()) for id, fields in pairs(range(UPDATED)))
        # A commit per row fills the WAL once, so that SQLite then overwrites it, as it does in
        # the long run.
        lite.executemany("INSERT INTO users VALUES (?, ?, ?, ?, ?, ?)", rows)
        runs = {
            VELOCITY: for_each(lambda id: users.update(id, {"priority": next(ours)}), ids),
            "SQLite": for_each(lambda id: lite.execute(statement, (next(theirs), id)), ids),
        }
        times = interleaved(runs, rounds, UPDATES, time.perf_counter_ns)
        [stored] = lite.execute("SELECT priority FROM users WHERE id = ?", ids[-1:]).fetchone()
        verify("update", users[ids[-1]]["priority"], stored)
    return times


def measure(count: int, rounds: int, parent: Path | None) -> dict[str, Any]:
    stores = {VELOCITY: velocity_size}
    if version_of("rocksdict"):
        stores["RocksDB"] = partial(call_with, "rocksdict", compacted_size)
    sizes: Rounds = {name: [] for name in stores}
    for name, size_of in rounds * list(stores.items()):
        with temporary_directory(parent) as folder:
            sizes[name].append(size_of(folder, count) / count)
    with temporary_directory(parent) as folder:
        return {"count": count, "sizes": sizes, "updates": synced_updates(folder, rounds)}


def disk_table(results: dict[str, Any]) -> str:
    sizes, updates = results["sizes"], results["updates"]
    ours, theirs = sizes[VELOCITY], sizes.get("RocksDB")
    rows = [
        [
            "Bytes per document after loading and `compact()`",
            latency_cell(ours, unit=1),
            latency_cell(theirs, ours, unit=1) if theirs else "",
            "",
        ],
        [
            "One `update` with `sync_writes`, in µs",
            latency_cell(updates[VELOCITY]),
            "",
            latency_cell(updates["SQLite"], updates[VELOCITY]),
        ],
    ]
    head = ["Measure", VELOCITY, "RocksDB, LZ4", "SQLite `synchronous=FULL`"]
    return (
        f"**Without indexes** (`persistent`, {len(ours)} rounds; sizes with {results['count']:,} "
        f"documents)\n\n{table(head, rows)}"
    )


def main(arguments: list[str] | None = None) -> None:
    parser = parser_for(__spec__, __doc__)
    add_rounds(parser, 5)
    options = parser.parse_args(arguments)
    progress("disk")
    print(disk_table(measure(options.count, options.rounds, options.dir)))


if __name__ == "__main__":
    main()
