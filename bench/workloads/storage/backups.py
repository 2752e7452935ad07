"""Backups beside a writer, and what it costs that one; restoring.

    python -m bench.workloads.storage.backups [--count N] [--rounds N] [--dir DIRECTORY]

The writer is a thread that replaces documents as quickly as it can. Its rate is taken in turns, alone and
while a backup is made.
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
from bench.harness.command import data_folder, parser_for, say
from bench.harness.data import document, pairs
from bench.harness.tables import table


@contextmanager
def writer(users: velocity.Collection, count: int) -> Iterator[itertools.count]:
    """Replace documents until the end; gives a counter that each write moves on."""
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
    """Seconds of each, and the writer's rate beside a backup over its rate alone."""
    seconds: dict[str, list[float]] = {"backup": [], "restore": []}
    rates = []
    with data_folder(parent) as folder, velocity.open(str(folder / "data")) as database:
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
        ["backup beside a writer", f"{results['backup']:.2f}"],
        ["restore, with all checks", f"{results['restore']:.2f}"],
    ]
    return (
        f"**Backups** ({count:,} documents, {results['size'] / 2**20:.0f} MB)\n\n"
        f"{table(['operation', 'seconds'], rows)}\n\n"
        f"The writer makes {results['rate']:.0%} of its writes meanwhile."
    )


def main(arguments: list[str] | None = None) -> None:
    parser = parser_for(__spec__, __doc__)
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args(arguments)
    say(f"backups: {options.count} documents")
    print(backups_table(measure_backups(options.count, options.rounds, options.dir), options.count))


if __name__ == "__main__":
    sys.exit(main())
