"""Measure maintenance operations on a large database with three indexes and a small cache.

    python -m bench.workloads.storage.large [--count N] [--dir DIRECTORY]

Every fifth document is rewritten, so that compaction compresses all segments. Then an index is
built while another thread writes, and finally 10,000 collections are created. Times are wall time.
"""

import time
from pathlib import Path

from bench.harness.command import parser_for, progress, temporary_directory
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
    segments, runs = (bytes_of(folder, kind) / count for kind in ("seg", "run"))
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
        ["Compacted segments, per document", f"{segments:.0f} bytes"],
        ["Runs, per document", f"{runs:.0f} bytes"],
        ["`create_index`", f"{indexing:.1f} s"],
        ["Writes during `create_index`", f"{writes / indexing:,.0f} ops/s"],
        [f"Creating {COLLECTIONS:,} collections", f"{creating:.1f} s"],
    ]


def main() -> None:
    options = parser_for(__spec__, __doc__).parse_args()
    progress(f"large: {options.count:,} documents")
    with temporary_directory(options.dir) as folder:
        print(table([f"{options.count:,} documents", "Result"], measure(folder, options.count)))


if __name__ == "__main__":
    main()
