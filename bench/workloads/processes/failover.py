"""Time to open a directory with read_only=True while it has an owner, and time to fail over.

    python -m bench.workloads.processes.failover [--count N] [--rounds N] [--dir DIRECTORY]

The owner shares the directory, holds all documents in memory and overwrites them at a given rate. A
new process opens the directory read-only and reads a document. Then the owner is killed, and the
time is measured until another sharing process's write is acknowledged. Both are also measured with
1% of the documents. Four million documents take about 500 MB.
"""

import itertools
import multiprocessing
import statistics
import time
from multiprocessing.connection import Connection
from pathlib import Path

import velocity
from bench.harness.command import add_rounds, add_seconds, parser_for, progress, temporary_directory
from bench.harness.data import document, pairs
from bench.harness.isolated import isolated
from bench.harness.tables import table
from bench.workloads.processes.read_only import RATE

BATCH = 10_000
SECONDS = 2.0  # of writes before the other processes start
RATES = {f"{RATE:,} ops/s": RATE, "full speed": float("inf")}


def resident_mb() -> float:
    with open("/proc/self/status") as file:
        return next(int(line.split()[1]) for line in file if line.startswith("RssAnon")) / 1024


def run_owner(directory: str, count: int, rate: float, seconds: float, pipe: Connection) -> None:
    """Write until killed. After `seconds`, send the resident memory through the pipe."""
    database = velocity.open(directory, share=True)
    users = database["users"]
    for at in range(0, count, BATCH):  # loads all documents into memory
        users.get_many([f"user{number}" for number in range(at, min(at + BATCH, count))])
    started, has_reported = time.monotonic(), False
    for number in itertools.count():
        users.put(f"user{number * 7919 % count}", document(number))
        if number % 100 == 0:
            elapsed = time.monotonic() - started
            if elapsed > seconds and not has_reported:
                pipe.send(resident_mb())
                has_reported = True
            if elapsed < number / rate:
                time.sleep(number / rate - elapsed)


def read_first(directory: str) -> float:
    """Return the seconds until a new read-only process has read a document."""
    started = time.perf_counter()
    with velocity.open(directory, read_only=True) as database:
        assert database["users"].get("user0") is not None
        return time.perf_counter() - started


def one_round(directory: str, count: int, rate: float, seconds: float) -> tuple[float, ...]:
    """Return the owner's megabytes, and the seconds of a read-only open and of the failover."""
    parent_end, child_end = multiprocessing.Pipe()
    context = multiprocessing.get_context("spawn")
    owner = context.Process(target=run_owner, args=(directory, count, rate, seconds, child_end))
    owner.start()
    child_end.close()
    try:
        megabytes = parent_end.recv()
        opening = isolated(read_first, directory)
        with velocity.open(directory, share=True, timeout=60) as database:
            users = database["users"]
            users.put("user0", document(0))
            assert database.owner == owner.pid
            started = time.perf_counter()
            owner.kill()
            users.get("user0")  # a write sent to the dying owner could have an unknown outcome
            while database.owner == owner.pid:
                pass
            users.put("user0", document(0))
            return megabytes, opening, time.perf_counter() - started
    finally:
        owner.kill()
        owner.join()


def measure_failover(
    count: int, rounds: int, seconds: float, parent: Path | None
) -> list[list[str]]:
    """Return a row for each write rate of the owner: medians, with maximums in parentheses."""
    rows = []
    with temporary_directory(parent) as folder:
        with velocity.open(str(folder)) as database:
            users = database.create_collection("users")
            for at in range(0, count, BATCH):
                users.put_many(pairs(range(at, min(at + BATCH, count))))
        for title, rate in RATES.items():
            progress(f"failover: {count} documents, writing at {title}")
            sizes, *times = zip(
                *(one_round(str(folder), count, rate, seconds) for _ in range(rounds))
            )
            cells = [f"{statistics.median(each):.2f} ({max(each):.2f})" for each in times]
            rows.append([f"{count:,}", title, f"{max(sizes):.0f}", *cells])
    return rows


def main(arguments: list[str] | None = None) -> None:
    parser = parser_for(__spec__, __doc__, 4_000_000)
    add_rounds(parser, 3)
    add_seconds(parser, SECONDS, "the writes in each round")
    options = parser.parse_args(arguments)
    rows = [
        row
        for count in (options.count // 100, options.count)
        for row in measure_failover(count, options.rounds, options.seconds, options.dir)
    ]
    head = ["Documents", "Write rate", "Owner's memory, MB", "Read-only open", "Failover"]
    print(f"**Read-only open and failover in seconds**, p50 (max)\n\n{table(head, rows, labels=2)}")


if __name__ == "__main__":
    main()
