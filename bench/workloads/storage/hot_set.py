"""Measure the open time and the first-pass hit ratio of the bounded modes after a restart.

    python -m bench.workloads.storage.hot_set [--count N] [--rounds N] [--seconds S]

A tenth of the documents is hot, and fits in the cache. The first pass over them begins when
the database reports that its hot set is loaded. Times are wall times, with a warm page cache.
"""

import multiprocessing
import os
import signal
import sys
import time
from pathlib import Path
from statistics import median

import velocity
from bench.harness.command import add_rounds, add_seconds, parser_for, progress, temporary_directory
from bench.harness.data import document, document_id
from bench.harness.tables import counted, table

MODES = ("hybrid", "persistent")
HOT_STEP = 10  # every tenth document is hot
CACHE_BYTES = 256  # per hot document; a packed keydir takes about a third of them
BATCH = 10_000


def open_database(directory: Path, mode: str, count: int) -> velocity.VelocityDB:
    cache_size = max(1, count // HOT_STEP * CACHE_BYTES / 2**20)
    return velocity.open(directory, storage_mode=mode, cache_size=cache_size)


def fill(directory: Path, count: int) -> None:
    with open_database(directory, "persistent", count) as database:
        users = database.create_collection("users")
        for start in range(0, count, BATCH):
            numbers = range(start, min(start + BATCH, count))
            users.put_many((document_id(number), document(number)) for number in numbers)


def read_hot(database: velocity.VelocityDB, count: int) -> None:
    users = database["users"]
    for number in range(0, count, HOT_STEP):
        users.get(document_id(number))


def use(directory: Path, mode: str, count: int, seconds: float, is_killed: bool) -> None:
    """Read the hot documents in this process, and end with a close or a kill."""
    with open_database(directory, mode, count) as database:
        end = time.monotonic() + seconds
        read_hot(database, count)
        while time.monotonic() < end:
            read_hot(database, count)
        if is_killed:
            os.kill(os.getpid(), signal.SIGKILL)


def restart(
    directory: Path, mode: str, count: int, seconds: float, is_killed: bool
) -> dict[str, float]:
    (directory / "HOTSET").unlink(missing_ok=True)
    context = multiprocessing.get_context("spawn")
    child = context.Process(target=use, args=(directory, mode, count, seconds, is_killed))
    child.start()
    child.join()
    start = time.perf_counter()
    with open_database(directory, mode, count) as database:
        opened = time.perf_counter()
        while database.stats().extra["hot_set_loading"]:
            time.sleep(0.001)
        loaded = time.perf_counter()
        read_hot(database, count)
        read = time.perf_counter()
        hit_ratio = database.stats().cache_hit_ratio
    return {
        "Open, ms": 1000 * (opened - start),
        "Loading, ms": 1000 * (loaded - opened),
        "First pass, ms": 1000 * (read - loaded),
        "Hit ratio, %": 100 * hit_ratio,
        "Close, ms": 1000 * (time.perf_counter() - read),
    }


def hot_set_table(count: int, rounds: int, seconds: float, parent: Path | None) -> str:
    results: dict[tuple[str, str], list[dict[str, float]]] = {}
    with temporary_directory(parent) as folder:
        fill(folder, count)
        for end in rounds * ("close", "kill"):
            for mode in MODES:
                progress(f"hot set: {mode}, after a {end}")
                figures = restart(folder, mode, count, seconds, is_killed=end == "kill")
                results.setdefault((end, mode), []).append(figures)
    titles = list(figures)
    rows = [
        [*labels, *(f"{median(each[title] for each in samples):,.2f}" for title in titles)]
        for labels, samples in results.items()
    ]
    caption = f"**Hot set after a restart** ({count:,} documents, {counted(rounds, 'round')})"
    return f"{caption}\n\n{table(['After a', 'Storage mode', *titles], rows, labels=2)}"


def main(arguments: list[str] | None = None) -> None:
    parser = parser_for(__spec__, __doc__)
    add_rounds(parser, 5)
    add_seconds(parser, 2, "the reads before a restart; the first save is due after one second")
    options = parser.parse_args(arguments)
    print(hot_set_table(options.count, options.rounds, options.seconds, options.dir))


if __name__ == "__main__":
    sys.exit(main())
