"""Two threads beside one: how much more the same calls get done.

    python -m bench.workloads.documents.threads [--count N] [--rounds N]

Wall time, since threads that wait for each other use no CPU time. Other work on the machine would be in
it, too, so short stretches are timed, each thread on a processor of its own, and only those count in which
none of them had to wait for it. With the GIL only the parts of a batch that run without it can overlap;
single calls are there to show what they lose.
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
from bench.harness.command import data_folder, parser_for, say
from bench.harness.data import Uniform, document, document_id, pairs
from bench.harness.rows import ages_of, ids_of
from bench.harness.tables import microseconds, table
from bench.harness.timing import WrongAnswerError, collector_off
from bench.workloads.documents.reads import read_field, read_many

STRETCH = 5_000  # documents per thread: about a millisecond
IN_A_ROW = 10  # stretches that the same threads do
WAITED_MOST = 0.1  # of a stretch; waking up after another had the GIL is in it
TRIES_MOST = 5  # times IN_A_ROW stretches until one counts; else the least disturbed one does


@dataclass
class Scaling:
    """Wall ns per document with one thread and with two, one item per round."""

    one: list[float] = field(default_factory=list)
    two: list[float] = field(default_factory=list)

    def scaling(self) -> float:
        return statistics.median(self.one) / statistics.median(self.two)


@dataclass
class Work:
    """What a thread does: arguments for document numbers, and a loop over them that adds up."""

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
    """What each loop calls is a name of its own: without a GIL threads that count references to the same
    object wait for each other, whatever it does."""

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
        Work(f"get_many of {size:,}, {title}", in_batches(size), run, expect)
        for title, run, expect in (
            ("nothing read", read_lazily, len),
            ("one field each", lambda batches: read_many(collection)(batches), ages_of),
        )
        for size in (100, 1_000, 10_000)
    ]
    return [
        *batches,
        Work("get, one field", ids_of, lambda ids: read_field(collection)(ids), ages_of),
        Work("put, existing ids", documents, put, len),
        Work("update, one field", priorities, update, len),
    ]


def processor_wait_ns() -> int:
    """How long the calling thread has been ready and had no processor; 0 where no kernel says."""
    try:
        with open("/proc/thread-self/schedstat") as file:
            return int(file.read().split()[1])
    except OSError:
        return 0


class Stretches:
    """Threads that do the same work side by side, in stretches that all begin at once."""

    def __init__(self, work: Work, access: Uniform, threads: int, amount: int) -> None:
        self.work = work
        self.amount = amount
        self.numbers = [[access.take(amount) for _ in range(IN_A_ROW)] for _ in range(threads)]
        self.ready: list[list[int]] = [[] for _ in range(IN_A_ROW)]
        self.processors = sorted(os.sched_getaffinity(0))
        # By thread and stretch: when it began and ended, and what it waited for a processor.
        self.times: list[list[tuple[int, int, int]]] = [[] for _ in range(threads)]

    def loop(self, place: int) -> None:
        threads = len(self.times)
        arguments = [self.work.prepare(own) for own in self.numbers[place]]
        os.sched_setaffinity(0, {self.processors[place % len(self.processors)]})
        for stretch, argument in enumerate(arguments):
            self.ready[stretch].append(place)
            while len(self.ready[stretch]) < threads:  # a thread that slept here would begin late
                time.sleep(0)
            waited = processor_wait_ns()
            start = time.perf_counter_ns()
            answer = self.work.run(argument)
            end = time.perf_counter_ns()
            self.times[place].append((start, end, processor_wait_ns() - waited))
            if answer != self.work.expect(self.numbers[place][stretch]):
                raise WrongAnswerError(f"{self.work.title}: a thread has got a wrong answer")

    def run(self) -> list[tuple[float, float]]:
        """Of each stretch: the largest share of it that a thread waited for a processor, and wall
        ns per document."""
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
    """Wall ns per document: the median of the stretches that count."""
    results: list[tuple[float, float]] = []
    for _ in range(TRIES_MOST):
        results += Stretches(work, access, threads, amount).run()
        counting = [elapsed for waited, elapsed in results if waited <= WAITED_MOST]
        if counting:
            return statistics.median(counting)
    return min(results)[1]


def measure(count: int, rounds: int, parent: Path | None) -> dict[str, Scaling]:
    """By title and mode."""
    results: dict[str, Scaling] = {}
    amount = min(STRETCH, 10 * count)
    for mode in ("memory-first", "persistent"):
        with (
            data_folder(parent) as folder,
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
    head = ["calls", "mode", "one thread, µs/document", "two threads, µs/document", "scaling"]
    gil = getattr(sys, "_is_gil_enabled", lambda: True)()
    return (
        f"**Two threads beside one** ({'with the GIL' if gil else 'free-threaded'}; wall time of "
        f"stretches in which no thread was kept from its processor, or the least disturbed one; 2× "
        f"would be perfect)\n\n"
        f"{table(head, rows)}"
    )


def main(arguments: list[str] | None = None) -> None:
    parser = parser_for(__spec__, __doc__)
    parser.add_argument("--rounds", type=int, default=15)
    options = parser.parse_args(arguments)
    say(f"two threads: {options.count} documents")
    print(threads_table(measure(options.count, options.rounds, options.dir)))


if __name__ == "__main__":
    sys.exit(main())
