"""Compare synchronous writes by 1 and 64 threads with a bare loop of write and fdatasync.

    python -m bench.workloads.storage.commits [--seconds S] [--rounds N] [--dir DIRECTORY]

The cases are interleaved, because the latency of a disk varies over time.
"""

import itertools
import os
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack, closing
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import velocity
from bench.harness.command import add_rounds, add_seconds, parser_for, progress, temporary_directory
from bench.harness.data import document
from bench.harness.tables import counted, microseconds, table, throughput_cell
from bench.harness.timing import WrongAnswerError, percentile, run_threads

FRAME = os.urandom(96)  # about the size of one put in the log
PREALLOCATED = 64 << 20
WRITERS = (1, 64)
MODES = ("memory-first", "persistent")


@dataclass
class Committed:
    """The commits per second of each round, and the nanoseconds of every commit."""

    rates: list[float] = field(default_factory=list)
    latencies: list[int] = field(default_factory=list)


class BareFile:
    """The baseline without a database: write() one frame, then fdatasync()."""

    def __init__(self, path: Path, preallocated: bool) -> None:
        self.file = os.open(path, os.O_WRONLY | os.O_CREAT, 0o644)
        if preallocated:
            for _ in range(PREALLOCATED >> 20):
                os.write(self.file, bytes(1 << 20))
            os.fsync(self.file)
            os.lseek(self.file, 0, os.SEEK_SET)
        self.size_max = PREALLOCATED if preallocated else None
        self.written = 0

    def commit(self) -> None:
        if self.size_max and self.written + len(FRAME) > self.size_max:
            os.lseek(self.file, 0, os.SEEK_SET)
            self.written = 0
        os.write(self.file, FRAME)
        os.fdatasync(self.file)
        self.written += len(FRAME)

    def close(self) -> None:
        os.close(self.file)


class Writers:
    """Puts a new document on each call. Several threads can share it."""

    def __init__(self, collection: Any) -> None:
        self.collection = collection
        self.numbers = itertools.count()

    def commit(self) -> None:
        number = next(self.numbers)
        self.collection.put(f"user{number}", document(number))


def run(commit: Callable[[], None], threads: int, seconds: float, into: Committed) -> int:
    """Commit in concurrent threads for *seconds*, and return the number of commits."""
    answers: list[list[int]] = []

    def write(_: int) -> None:
        clock, latencies = time.perf_counter_ns, []
        end = clock() + seconds * 1e9
        now = clock()
        while now < end:
            commit()
            before, now = now, clock()
            latencies.append(now - before)
        answers.append(latencies)

    elapsed = run_threads(write, threads)
    count = sum(map(len, answers))
    into.rates.append(count / elapsed)
    into.latencies += itertools.chain(*answers)
    return count


def measure(rounds: int, seconds: float, parent: Path | None) -> dict[str, Committed]:
    results: dict[str, Committed] = {}
    with temporary_directory(parent) as folder, ExitStack() as stack:
        files, writers = {}, {}
        for name, preallocated in (("appending", False), ("preallocated", True)):
            files[name] = stack.enter_context(closing(BareFile(folder / name, preallocated)))
        for mode in MODES:
            database = velocity.open(folder / mode, storage_mode=mode, sync_writes=True)
            writers[mode] = Writers(stack.enter_context(database).create_collection("users"))
        for _ in range(rounds):
            for name, file in files.items():
                run(file.commit, 1, seconds, results.setdefault(f"Bare loop, {name}", Committed()))
            for (mode, writer), threads in itertools.product(writers.items(), WRITERS):
                title = f"`{mode}`, {threads} thread{'s' if threads > 1 else ''}"
                before = len(writer.collection)
                count = run(writer.commit, threads, seconds, results.setdefault(title, Committed()))
                if len(writer.collection) != before + count:
                    raise WrongAnswerError(f"{mode}: expected {count} new documents")
    return results


def commits_table(results: dict[str, Committed], rounds: int) -> str:
    rows = [
        [
            title,
            throughput_cell(committed.rates),
            *(microseconds(percentile(committed.latencies, share)) for share in (0.5, 0.99)),
        ]
        for title, committed in results.items()
    ]
    return (
        "**Throughput, and latency in µs** (`sync_writes=True`, new ids, "
        f"{counted(rounds, 'round')})\n\n"
        f"{table(['Writer', 'ops/s', 'p50', 'p99'], rows)}"
    )


def main(arguments: list[str] | None = None) -> None:
    parser = parser_for(__spec__, __doc__, count=None)
    add_rounds(parser, 9)
    add_seconds(parser, 0.5, "one case in a round")
    options = parser.parse_args(arguments)
    progress("synchronous writes")
    print(commits_table(measure(options.rounds, options.seconds, options.dir), options.rounds))


if __name__ == "__main__":
    sys.exit(main())
