"""Measure a backup under write load, its effect on the writer, and a restore.

    python -m bench.workloads.storage.backups [--count N] [--rounds N] [--dir DIRECTORY]

The writer is a thread that overwrites documents at full speed. Its throughput is measured
alternately during a backup and without one.
"""

import itertools
import shutil
import statistics
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import velocity
from bench.harness.command import add_rounds, parser_for, progress, temporary_directory
from bench.harness.data import document, pairs
from bench.harness.tables import table


@contextmanager
def writer(users: velocity.Collection, count: int) -> Iterator[itertools.count]:
    """Overwrite documents in a thread. Yield a counter that each write increments."""
    ended, written = threading.Event(), itertools.count()

    def write() -> None:
        put = users.put
        while not ended.is_set():
            number = next(written)
            put(f"user{number * 7919 % count}", document(number))

    thread = threading.Thread(target=write)
    thread.start()
    try:
        yield written
    finally:
        ended.set()
        thread.join()


def measure_backups(count: int, rounds: int, parent: Path | None) -> dict[str, Any]:
    """Return the seconds of backup and restore, and the writer's relative throughput."""
    seconds: dict[str, list[float]] = {"backup": [], "restore": []}
    rates = []
    with temporary_directory(parent) as folder, velocity.open(str(folder / "data")) as database:
        users = database.create_collection("users")
        users.put_many(pairs(range(count)))
        with writer(users, count) as written:
            for _ in range(rounds):
                begun, before = time.perf_counter(), next(written)
                database.backup(folder / "backup")
                took, middle = time.perf_counter() - begun, next(written)
                time.sleep(took)
                alone = next(written) - middle
                seconds["backup"].append(took)
                rates.append((middle - before) / alone)
        for _ in range(rounds):
            begun = time.perf_counter()
            velocity.restore(folder / "backup", folder / "new")
            seconds["restore"].append(time.perf_counter() - begun)
            shutil.rmtree(folder / "new")
        size = (folder / "backup").stat().st_size
    medians = {name: statistics.median(each) for name, each in seconds.items()}
    return medians | {"rate": statistics.median(rates), "size": size}


def backups_table(results: dict[str, Any], count: int) -> str:
    rows = [
        ["Backup under write load", f"{results['backup']:.2f}"],
        ["Restore, including verification", f"{results['restore']:.2f}"],
    ]
    return (
        f"**Backups** ({count:,} documents, {results['size'] / 2**20:.0f} MB)\n\n"
        f"{table(['Operation', 'Seconds'], rows)}\n\n"
        f"During a backup, the writer keeps {results['rate']:.0%} of its throughput."
    )


def main(arguments: list[str] | None = None) -> None:
    parser = parser_for(__spec__, __doc__)
    add_rounds(parser, 5)
    options = parser.parse_args(arguments)
    progress(f"backups: {options.count} documents")
    print(backups_table(measure_backups(options.count, options.rounds, options.dir), options.count))


if __name__ == "__main__":
    sys.exit(main())
