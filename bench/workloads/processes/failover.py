"""Coming to a directory that has an owner: opening it with read_only=True, and taking it over.

    python -m bench.workloads.processes.failover [--count N] [--rounds N] [--dir DIRECTORY]

The owner shares the directory, holds all documents in memory and replaces them at a given rate. A
new process opens the directory read-only and reads a document. Then the owner is killed, and the
clock runs until a write of another process that shares is acknowledged. Both are taken at a
hundredth of the documents, too. Four million documents are some 500 MB.
"""

import itertools
import multiprocessing
import statistics
import time
from multiprocessing.connection import Connection
from pathlib import Path

import velocity
from bench.harness.command import data_folder, parser_for, say
from bench.harness.data import document, pairs
from bench.harness.isolated import isolated
from bench.harness.tables import table
from bench.workloads.processes.read_only import RATE

BATCH = 10_000
SECONDS = 2.0  # of writes before the others come
RATES = {f"{RATE:,} a second": RATE, "at full speed": float("inf")}


def resident_mb() -> float:
    with open("/proc/self/status") as file:
        return next(int(line.split()[1]) for line in file if line.startswith("RssAnon")) / 1024


def own(directory: str, count: int, rate: float, seconds: float, told: Connection) -> None:
    """Write until killed. After so many seconds it tells how much memory it has."""
    database = velocity.open(directory, share=True)
    users = database["users"]
    for at in range(0, count, BATCH):  # all are in memory afterwards
        users.get_many([f"user{number}" for number in range(at, min(at + BATCH, count))])
    begun, has_told = time.monotonic(), False
    for number in itertools.count():
        users.put(f"user{number * 7919 % count}", document(number))
        if number % 100 == 0:
            passed = time.monotonic() - begun
            if passed > seconds and not has_told:
                told.send(resident_mb())
                has_told = True
            if passed < number / rate:
                time.sleep(number / rate - passed)


def read_first(directory: str) -> float:
    """Seconds until a new reader has a document."""
    begun = time.perf_counter()
    with velocity.open(directory, read_only=True) as database:
        assert database["users"].get("user0") is not None
        return time.perf_counter() - begun


def one_round(directory: str, count: int, rate: float, seconds: float) -> tuple[float, ...]:
    """The owner's megabytes, and the seconds of opening beside it and of taking over."""
    ours, theirs = multiprocessing.Pipe()
    context = multiprocessing.get_context("spawn")
    owner = context.Process(target=own, args=(directory, count, rate, seconds, theirs))
    owner.start()
    theirs.close()
    try:
        megabytes = ours.recv()
        opening = isolated(read_first, directory)
        with velocity.open(directory, share=True, timeout=60) as database:
            users = database["users"]
            users.put("user0", document(0))
            assert database.owner == owner.pid
            begun = time.perf_counter()
            owner.kill()
            users.get("user0")  # a write that met the dying owner could have an unknown outcome
            while database.owner == owner.pid:
                pass
            users.put("user0", document(0))
            return megabytes, opening, time.perf_counter() - begun
    finally:
        owner.kill()
        owner.join()


def measure_takeover(
    count: int, rounds: int, seconds: float, parent: Path | None
) -> list[list[str]]:
    """A row for each rate of the owner's writes: medians, and the longest in parentheses."""
    rows = []
    with data_folder(parent) as folder:
        with velocity.open(str(folder)) as database:
            users = database.create_collection("users")
            for at in range(0, count, BATCH):
                users.put_many(pairs(range(at, min(at + BATCH, count))))
        for title, rate in RATES.items():
            say(f"takeover: {count} documents, writes {title}")
            sizes, *times = zip(
                *(one_round(str(folder), count, rate, seconds) for _ in range(rounds))
            )
            cells = [f"{statistics.median(each):.2f} ({max(each):.2f})" for each in times]
            rows.append([f"{count:,}", title, f"{max(sizes):.0f}", *cells])
    return rows


def main(arguments: list[str] | None = None) -> None:
    parser = parser_for("workloads.processes.failover", __doc__, 4_000_000)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=SECONDS, help="of writes in each round")
    options = parser.parse_args(arguments)
    rows = [
        row
        for count in (options.count // 100, options.count)
        for row in measure_takeover(count, options.rounds, options.seconds, options.dir)
    ]
    head = ["documents", "the owner writes", "its MB", "read-only open, s", "others go on after, s"]
    print(f"**Beside an owner, and after it** (median; the longest)\n\n{table(head, rows)}")


if __name__ == "__main__":
    main()
