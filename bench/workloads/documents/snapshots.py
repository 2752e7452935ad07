"""Measure the cost of a snapshot, compared with the same calls without one.

    python -m bench.workloads.documents.snapshots [--count N] [--rounds N] [--dir DIRECTORY]

The snapshot that is read has had a tenth of its documents changed, including their indexed field.
Each put is the first change of its document since the snapshot, so it always retains a record.
"""

import random
import statistics
import sys
from collections import deque
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import velocity
from bench.harness.command import add_rounds, parser_for, progress, temporary_directory
from bench.harness.data import SEED, document, document_id, pairs
from bench.harness.rounds import for_each, interleaved, verify
from bench.harness.tables import table

MODES = ("memory-only", "memory-first", "persistent")
CALLS = 20_000  # per round
Run = Callable[[], object]
Ratios = dict[str, float]


def ratio(run: Run, baseline: Run, rounds: int, **options: Any) -> float:
    times = interleaved({"run": run, "baseline": baseline}, rounds, **options)
    return statistics.median(a / b for a, b in zip(times["run"], times["baseline"]))


def write_ratios(db: velocity.VelocityDB, numbers: list[int], rounds: int) -> Ratios:
    put, documents, opened = db["users"].put, list(pairs(numbers)), ExitStack()

    def puts() -> None:
        for id, fields in documents:
            put(id, fields)

    def prepare(name: str) -> None:
        opened.close()
        if name == "run":
            opened.enter_context(db.snapshot())

    def open_and_close() -> None:
        for _ in documents:
            with db.snapshot():
                pass

    return {
        "Opening and closing, to `put`": ratio(open_and_close, puts, rounds),
        "`put`": ratio(puts, puts, rounds, before=prepare),
        "Freeing a retained record, to `put`": ratio(
            opened.close, puts, rounds, before=lambda name: (prepare(name), puts())
        ),
    }


def reads(users: velocity.Collection, numbers: list[int]) -> dict[str, Run]:
    ranges = [{"email": {"$gte": document(number)["email"]}} for number in numbers[::10]]
    points = [{"email": document(number)["email"]} for number in numbers]
    return {
        "`get`": for_each(users.get, [document_id(number) for number in numbers]),
        "`scan`": lambda: deque(users.scan(), 0),
        "Indexed `find` of 1": for_each(users.find, points),
        "Indexed `find` of 20": for_each(
            lambda each: users.find(each, sort="email", limit=20), ranges
        ),
    }


def measure_mode(db: velocity.VelocityDB, count: int, rounds: int) -> Ratios:
    rng, users = random.Random(SEED), db.create_collection("users")
    users.put_many(pairs(range(count)))
    numbers = rng.sample(range(count), min(count, CALLS))
    results = write_ratios(db, numbers, rounds)
    users.create_index("email")
    with db.snapshot() as snapshot:
        for number in rng.sample(range(count), count // 10):
            users.update(document_id(number), {"email": f"u{number}@example.com"})
        verify("the snapshot", snapshot["users"].count({"email": {"$regex": "org$"}}), count)
        old, live = reads(snapshot["users"], numbers), reads(users, numbers)
        return results | {name: ratio(old[name], live[name], rounds) for name in live}


def measure_snapshots(count: int, rounds: int, parent: Path | None) -> dict[str, Ratios]:
    """Return the CPU time of each call relative to its baseline, by storage mode."""
    results = {}
    for mode in MODES:
        progress(f"snapshots: {mode}")
        with temporary_directory(parent) as folder:
            with velocity.open(None if mode == "memory-only" else folder, storage_mode=mode) as db:
                results[mode] = measure_mode(db, count, rounds)
    return results


def snapshots_table(results: dict[str, Ratios], count: int) -> str:
    rows = [
        [name, *(f"{results[mode][name]:.2f}×" for mode in MODES)] for name in results[MODES[0]]
    ]
    return f"**Snapshots** ({count:,} documents)\n\n{table(['CPU time, to live', *MODES], rows)}"


def main(arguments: list[str] | None = None) -> None:
    parser = parser_for(__spec__, __doc__)
    add_rounds(parser, 7)
    options = parser.parse_args(arguments)
    results = measure_snapshots(options.count, options.rounds, options.dir)
    print(snapshots_table(results, options.count))


if __name__ == "__main__":
    sys.exit(main())
