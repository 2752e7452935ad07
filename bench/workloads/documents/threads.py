"""Compare the throughput of two threads with that of one.

    python -m bench.workloads.documents.threads [--count N] [--rounds N]

The clock is wall time, because a blocked thread uses no CPU time. To exclude other load on the
machine, each thread is pinned to a CPU and runs short chunks. A chunk counts only if no thread had
to wait for its CPU. With the GIL, only the parts of a batch that release it can run in parallel.
Single calls are included to show the cost of contention.
"""

import os
import statistics
import sys
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import velocity
from bench.harness.command import add_rounds, parser_for, progress, temporary_directory
from bench.harness.data import Uniform, document, document_id, pairs
from bench.harness.rows import ages_of, ids_of
from bench.harness.tables import microseconds, table
from bench.harness.timing import WrongAnswerError, collector_off
from bench.workloads.documents.reads import read_field, read_many

CHUNK = 5_000  # documents per thread: about a millisecond
CHUNKS_PER_TRY = 10
MAX_WAIT = 0.1  # fraction of a chunk, including the wake-up after a wait for the GIL
MAX_TRIES = 5  # if no chunk of these tries counts, the least disturbed one is used


@dataclass
class Scaling:
    """Wall ns per document with one thread and with two, one item per round."""

    one: list[float] = field(default_factory=list)
    two: list[float] = field(default_factory=list)

    def scaling(self) -> float:
        return statistics.median(self.one) / statistics.median(self.two)


@dataclass
class Work:
    """A thread's operation. *prepare* builds the arguments, and *run* is timed."""

    title: str
    prepare: Callable[[list[int]], Any]
    run: Callable[[Any], int]
    expect: Callable[[list[int]], int]


def in_batches(size: int) -> Callable[[list[int]], list[list[str]]]:
    def prepare(numbers: list[int]) -> list[list[str]]:
        ids = ids_of(numbers)
        return [ids[start : start + size] for start in range(0, len(ids), size)]

    return prepare


def works(collection: Any) -> list[Work]:
    """Return the operations. Each loop binds its own method object.

    On a free-threaded build, threads that share an object contend for its reference count.
    """

    def read_lazily(batches: list[list[str]]) -> int:
        get_many = collection.get_many
        count = 0
        for ids in batches:
            count += len(get_many(ids))
        return count

    def put(pairs: list[tuple[str, Any]]) -> int:
        put = collection.put
        for id, fields in pairs:
            put(id, fields)
        return len(pairs)

    def update(pairs: list[tuple[str, Any]]) -> int:
        update = collection.update
        for id, fields in pairs:
            update(id, fields)
        return len(pairs)

    def documents(numbers: list[int]) -> list[tuple[str, Any]]:
        return [(document_id(number), document(number)) for number in numbers]

    def priorities(numbers: list[int]) -> list[tuple[str, Any]]:
        return [(document_id(number), {"priority": number % 10}) for number in numbers]

    batches = [
        Work(f"`get_many({size})`, {title}", in_batches(size), run, expect)
        for title, run, expect in (
            ("no field read", read_lazily, len),
            ("one field each", lambda batches: read_many(collection)(batches), ages_of),
        )
        for size in (100, 1_000, 10_000)
    ]
    return [
        *batches,
        Work("`get`, one field", ids_of, lambda ids: read_field(collection)(ids), ages_of),
        Work("`put`, existing ids", documents, put, len),
        Work("`update`, one field", priorities, update, len),
    ]


def processor_wait_ns() -> int:
    """Return the time that this thread has waited for a CPU, or 0 if that is not available."""
    try:
        with open("/proc/thread-self/schedstat") as file:
            return int(file.read().split()[1])
    except OSError:
        return 0


class Chunks:
    """Threads that run the same operation concurrently, and start each chunk at the same time."""

    def __init__(self, work: Work, access: Uniform, threads: int, amount: int) -> None:
        self.work = work
        self.amount = amount
        self.numbers = [
            [access.take(amount) for _ in range(CHUNKS_PER_TRY)] for _ in range(threads)
        ]
        self.ready: list[list[int]] = [[] for _ in range(CHUNKS_PER_TRY)]
        self.processors = sorted(os.sched_getaffinity(0))
        # By thread and chunk: the start, the end, and the time spent waiting for a CPU.
        self.times: list[list[tuple[int, int, int]]] = [[] for _ in range(threads)]

    def loop(self, place: int) -> None:
        threads = len(self.times)
        arguments = [self.work.prepare(own) for own in self.numbers[place]]
        os.sched_setaffinity(0, {self.processors[place % len(self.processors)]})
        for chunk, argument in enumerate(arguments):
            self.ready[chunk].append(place)
            while len(self.ready[chunk]) < threads:  # spins, since a blocked thread starts late
                time.sleep(0)
            waited = processor_wait_ns()
            start = time.perf_counter_ns()
            answer = self.work.run(argument)
            end = time.perf_counter_ns()
            self.times[place].append((start, end, processor_wait_ns() - waited))
            if answer != self.work.expect(self.numbers[place][chunk]):
                raise WrongAnswerError(f"{self.work.title}: a thread received a wrong result")

    def run(self) -> list[tuple[float, float]]:
        """Return, per chunk, the fraction spent waiting for a CPU and the wall ns per document."""
        others = [
            threading.Thread(target=self.loop, args=(place,)) for place in range(1, len(self.times))
        ]
        for other in others:
            other.start()
        self.loop(0)
        for other in others:
            other.join()
        os.sched_setaffinity(0, self.processors)
        documents = self.amount * len(self.times)
        results = []
        for each in zip(*self.times, strict=True):
            starts = [start for start, _, _ in each]
            elapsed = max(end for _, end, _ in each) - min(starts)
            waited = max(waited for _, _, waited in each) + max(starts) - min(starts)
            results.append((waited / elapsed, elapsed / documents))
        return results


def undisturbed(work: Work, access: Uniform, threads: int, amount: int) -> float:
    """Wall ns per document: the median of the chunks that count."""
    results: list[tuple[float, float]] = []
    for _ in range(MAX_TRIES):
        results += Chunks(work, access, threads, amount).run()
        counting = [elapsed for waited, elapsed in results if waited <= MAX_WAIT]
        if counting:
            return statistics.median(counting)
    return min(results)[1]


def measure(count: int, rounds: int, parent: Path | None) -> dict[str, Scaling]:
    """Return the results by operation and storage mode."""
    results: dict[str, Scaling] = {}
    amount = min(CHUNK, 10 * count)
    for mode in ("memory-first", "persistent"):
        with (
            temporary_directory(parent) as folder,
            velocity.open(str(folder), storage_mode=mode) as database,
        ):
            users = database.create_collection("users")
            users.put_many(pairs(range(count)))
            database.flush()
            for work in works(users):
                scaling = results[f"{work.title}/{mode}"] = Scaling()
                access = Uniform(count)
                with collector_off():
                    for _ in range(rounds):
                        scaling.one.append(undisturbed(work, access, 1, amount))
                        scaling.two.append(undisturbed(work, access, 2, amount))
    return results


def threads_table(results: dict[str, Scaling]) -> str:
    rows = []
    for key, scaling in results.items():
        title, mode = key.split("/")
        medians = [microseconds(statistics.median(side)) for side in (scaling.one, scaling.two)]
        rows.append([title, mode, *medians, f"{scaling.scaling():.2f}×"])
    head = ["Operation", "Storage mode", "One thread", "Two threads", "Scaling"]
    gil = sys._is_gil_enabled()
    return (
        f"**Thread scaling, wall time in µs per document** "
        f"({'with the GIL' if gil else 'free-threaded'}; 2× is linear scaling)\n\n"
        f"{table(head, rows, labels=2)}"
    )


def main(arguments: list[str] | None = None) -> None:
    parser = parser_for(__spec__, __doc__)
    add_rounds(parser, 15)
    options = parser.parse_args(arguments)
    progress(f"two threads: {options.count} documents")
    print(threads_table(measure(options.count, options.rounds, options.dir)))


if __name__ == "__main__":
    sys.exit(main())
