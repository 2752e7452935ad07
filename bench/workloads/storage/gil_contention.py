"""A writer that waits for the disk, beside a thread that never does.

    python -m bench.workloads.storage.gil_contention [--seconds S] [--rounds N] [--dir DIRECTORY]

The rows take turns within a round; a figure is the median of the rounds. The first row is a loop of write() and
fdatasync() with nothing beside it: where it is slow, the machine is. `plain Python` makes no call of the
database, so nothing there can let the writer in before Python does, after 5 ms.
"""

import statistics
import sys
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import velocity
from bench.harness.command import data_folder, parser_for
from bench.harness.data import document
from bench.harness.tables import table
from bench.workloads.storage.commits import BareFile

BARE = "nobody, without a database"
LOOPS: dict[str, Callable[[Any], object] | None] = {
    "nobody": None,
    "`get`": lambda users: users.get("a"),
    "`find_one` by an index": lambda users: users.find_one({"age": 1}),
    "plain Python": lambda users: None,
}


def bare_syncs(file: BareFile, seconds: float) -> float:
    """Bare writes and syncs in a second."""
    count, begun = 0, time.perf_counter()
    while time.perf_counter() < begun + seconds:
        file.commit()
        count += 1
    return count / (time.perf_counter() - begun)


def writes_beside(users: Any, call: Callable[[Any], object] | None, seconds: float) -> float:
    """Synced writes in a second."""
    ended = False

    def loop() -> None:
        while call is not None and not ended:
            call(users)

    thread = threading.Thread(target=loop)
    thread.start()
    count, begun = 0, time.perf_counter()
    while time.perf_counter() < begun + seconds:
        users.put("b", document(count))
        count += 1
    taken = time.perf_counter() - begun
    ended = True
    thread.join()
    return count / taken


def measure(directory: Path, rounds: int, seconds: float) -> dict[str, list[float]]:
    rates: dict[str, list[float]] = {name: [] for name in (BARE, *LOOPS)}
    file = BareFile(directory / "bare", preallocated=True)
    with velocity.open(directory / "beside", sync_writes=True) as db:
        users = db.create_collection("users")
        users.create_index("age")
        users.put("a", {"age": 1})
        for _ in range(rounds):
            rates[BARE].append(bare_syncs(file, seconds))
            for name, call in LOOPS.items():
                rates[name].append(writes_beside(users, call, seconds))
    file.close()
    return rates


def main(arguments: list[str]) -> None:
    parser = parser_for("workloads.storage.gil_contention", __doc__ or "", count=None)
    parser.add_argument("--seconds", type=float, default=1.0, help="of each row in a round")
    parser.add_argument("--rounds", type=int, default=7)
    options = parser.parse_args(arguments)
    with data_folder(options.dir) as directory:
        rates = measure(directory, options.rounds, options.seconds)
    rows = [[name, f"{statistics.median(each):,.0f}"] for name, each in rates.items()]
    print(table(["beside a loop of", "synced writes a second"], rows))


if __name__ == "__main__":
    main(sys.argv[1:])
