"""The jobs of a trace in the Standard Workload Format (SWF), their effects, and the audit."""

import gzip
import random
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from velocity import Job, Queue, Transaction, VelocityDB

COLUMNS, RUN_TIME, PARTITION = 18, 3, 15
BATCH_MAX = 250
KEEP = 7 * 86400  # seconds; the id of a done job must still deduplicate a repeated put

Body = dict[str, Any]


def read_trace(path: Path) -> list[Body]:
    """Return a body for each record. Its line identifies it, because job numbers may repeat."""
    bodies = []
    with (gzip.open if path.suffix == ".gz" else open)(path, "rt", encoding="latin-1") as file:
        for line, text in enumerate(file, 1):
            if not (columns := text.partition(";")[0].split()):
                continue
            if len(columns) != COLUMNS:
                raise ValueError(f"{path}:{line}: expected {COLUMNS} columns, got {len(columns)}")
            seconds = max(0, round(float(columns[RUN_TIME])))  # -1 means unknown
            bodies.append({"line": line, "seconds": seconds, "record": " ".join(columns)})
    if not bodies:
        raise ValueError(f"{path}: the trace has no jobs")
    return bodies


def open_queue(db: VelocityDB) -> Queue:
    for name in ("effects", "totals"):
        db.create_collection(name, if_not_exists=True)
    return db.queue("jobs", max_attempts=None, keep=KEEP)


def batch_sizes(jobs: int, seed: str) -> Iterator[int]:
    """Yield numbers of jobs to add or complete together, for a trace of this length."""
    sizes, choose = (1, 1, 1, 1, 8, min(1 + jobs // 50, BATCH_MAX)), random.Random(seed).choice
    while True:
        yield choose(sizes)


def batches(bodies: list[Body]) -> Iterator[tuple[int, list[Body]]]:
    """Yield each batch to submit, after the number of jobs that precede it."""
    start, sizes = 0, batch_sizes(len(bodies), "producer")
    while batch := bodies[start : start + next(sizes)]:
        yield start, batch
        start += len(batch)


def submit(queue: Queue, earlier: int, batch: list[Body]) -> None:
    """Add a batch with the options of its first job, unless an earlier attempt has succeeded."""
    first = batch[0]
    options = {
        "topic": first["record"].split()[PARTITION],
        "priority": first["seconds"] % 3,
        "delay": 0.05 if first["line"] % 20 == 0 else None,
    }
    if len(batch) == 1:
        queue.put(first, id=str(first["line"]), **options)
    elif len(queue.jobs) <= earlier:  # there is one producer, and done jobs are kept
        queue.put_many(batch, **options)


def write_effects(tx: Transaction, worker: str, jobs: list[Job]) -> None:
    """Add a document under a new id and increment a counter. Neither write is idempotent."""
    tx.add("effects", {"bodies": [job.body for job in jobs]})
    seconds = sum(job.body["seconds"] for job in jobs)
    tx.update("totals", worker, {"$inc": {"seconds": seconds}}, upsert=True)


def complete(db: VelocityDB, worker: str, jobs: list[Job]) -> None:
    with db.transaction() as tx:
        write_effects(tx, worker, jobs)
        for job in jobs:
            tx.done(job)


def audit(db: VelocityDB, bodies: list[Body]) -> dict[str, Any]:
    """Return the violations of exactly-once by kind. Jobs are given by their lines."""
    expected = Counter((body["line"], body["record"]) for body in bodies)
    effects = (body for each in db["effects"].scan() for body in each["bodies"])
    found = Counter((body["line"], body["record"]) for body in effects)
    seconds = sum(each["seconds"] for each in db["totals"].scan())
    violations = {
        "lost": sorted(line for line, _ in expected - found),
        "duplicated": sorted(line for line, _ in found - expected),
        "excess seconds": seconds - sum(body["seconds"] for body in bodies),
        "not done": len(bodies) - open_queue(db).counts()["done"],
    }
    return {kind: value for kind, value in violations.items() if value}
