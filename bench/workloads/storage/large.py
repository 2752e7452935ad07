"""Upkeep of a large persistent database with three indexes and a small cache, by the clock.

    python -m bench.workloads.storage.large [--count N] [--dir DIRECTORY]

Each fifth document is written again, so that compaction packs all segments. Then an index is built
beside a writer. Last come 10,000 new collections.
"""

import time
from pathlib import Path

from bench.harness.command import data_folder, parser_for, say
from bench.harness.tables import table
from bench.workloads.storage.backups import writer
from bench.workloads.storage.restart import BATCH, Velocity, fill

COLLECTIONS = 10_000


def bytes_of(folder: Path, kind: str) -> int:
    return sum(file.stat().st_size for file in folder.glob(f"*.{kind}"))


def measure(folder: Path, count: int) -> list[list[str]]:
    fill(Velocity(folder, "persistent"), count)
    store = Velocity(folder, "persistent")
    for first in range(0, count, BATCH):
        store.put_all(range(first, min(first + BATCH, count), 5))
    store.database.compact()
    store.close()
    sizes = f"{bytes_of(folder, 'seg') / count:.0f}; {bytes_of(folder, 'run') / count:.0f}"
    store = Velocity(folder, "persistent")
    with writer(store.users, count) as written:
        begun = time.perf_counter()
        store.users.create_index("name")
        indexing, writes = time.perf_counter() - begun, next(written)
    begun = time.perf_counter()
    for number in range(COLLECTIONS):
        store.database.create_collection(f"c{number}")
    creating = time.perf_counter() - begun
    store.close()
    return [
        ["bytes of a compacted document: segments; runs", sizes],
        [
            "`create_index`; writes a second beside it",
            f"{indexing:.1f} s; {writes / indexing:,.0f}",
        ],
        [f"{COLLECTIONS:,} new collections", f"{creating:.1f} s"],
    ]


def main() -> None:
    options = parser_for(__spec__, __doc__).parse_args()
    say(f"large: {options.count:,} documents")
    with data_folder(options.dir) as folder:
        print(table([f"{options.count:,} documents", ""], measure(folder, options.count)))


if __name__ == "__main__":
    main()
