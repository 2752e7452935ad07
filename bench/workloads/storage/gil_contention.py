"""Throughput of synchronous writes while another thread competes for the GIL.

    python -m bench.workloads.storage.gil_contention [--seconds S] [--rounds N] [--dir DIRECTORY]

The rows are interleaved, and each figure is the median of the rounds. The first row is an
uncontended loop of write() and fdatasync(), which shows the speed of the machine. "Python loop"
never calls the database, so the writer gets the GIL only after Python's switch interval of 5 ms.
"""

import statistics
import sys
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import velocity
from bench.harness.command import add_rounds, add_seconds, parser_for, temporary_directory
from bench.harness.data import document
from bench.harness.tables import table
from bench.workloads.storage.commits import BareFile

BARE = "None; bare `write` and `fdatasync`"
LOOPS: dict[str, Callable[[Any], object] | None] = {
    "None": None,
    "`get`": lambda users: users.get("a"),
    "`find_one` by an index": lambda users: users.find_one({"age": 1}),
    "Python loop": lambda users: None,
}


def bare_syncs(file: BareFile, seconds: float) -> float:
    """Return the writes and syncs per second without a database."""
    count, start = 0, time.perf_counter()
    while time.perf_counter() < start + seconds:
        file.commit()
        count += 1
    return count / (time.perf_counter() - start)


def contended_writes(users: Any, call: Callable[[Any], object] | None, seconds: float) -> float:
    """Return the synchronous writes per second while another thread repeats `call`."""
    stopped = False

    def loop() -> None:
        while call is not None and not stopped:
            call(users)

    thread = threading.Thread(target=loop)
    thread.start()
    count, start = 0, time.perf_counter()
    while time.perf_counter() < start + seconds:
        users.put("b", document(count))
        count += 1
    elapsed = time.perf_counter() - start
    stopped = True
    thread.join()
    return count / elapsed


def measure(directory: Path, rounds: int, seconds: float) -> dict[str, list[float]]:
    rates: dict[str, list[float]] = {name: [] for name in (BARE, *LOOPS)}
    file = BareFile(directory / "bare", preallocated=True)
    with velocity.open(directory / "data", sync_writes=True) as db:
        users = db.create_collection("users")
        users.create_index("age")
        users.put("a", {"age": 1})
        for _ in range(rounds):
            rates[BARE].append(bare_syncs(file, seconds))
            for name, call in LOOPS.items():
                rates[name].append(contended_writes(users, call, seconds))
    file.close()
    return rates


def main(arguments: list[str]) -> None:
    parser = parser_for(__spec__, __doc__, count=None)
    add_seconds(parser, 1.0, "one row in a round")
    add_rounds(parser, 7)
    options = parser.parse_args(arguments)
    with temporary_directory(options.dir) as directory:
        rates = measure(directory, options.rounds, options.seconds)
    rows = [[name, f"{statistics.median(each):,.0f}"] for name, each in rates.items()]
    print(table(["Competing thread", "Synchronous writes/s"], rows))


if __name__ == "__main__":
    main(sys.argv[1:])
