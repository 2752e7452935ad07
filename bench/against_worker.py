"""The operations that `--against` compares, run on one version of VelocityDB.

    python bench/against_worker.py LIBRARY     (started by bench/against.py, once per version)

The worker prints "ready" and the names of the rows. It replies to each line "ROW SECONDS" with
the CPU nanoseconds per operation of that row. Only the rows of both versions are compared.
"""

import gc
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, suppress
from functools import partial
from itertools import count
from pathlib import Path
from typing import Any

COUNT = 100_000  # documents
STATES = ("waiting", "running", "done", "failed")

Operation = Callable[[int], object]


def fields(n: int) -> dict[str, Any]:
    return {
        "name": f"User {n}",
        "age": 18 + n * 7 % 60,
        "email": f"u{n}@example.org",
        "state": STATES[n % 4],
        "priority": n % 1000,
    }


def fill(users: Any) -> None:
    for start in range(0, COUNT, 1000):
        users.put_many((f"u{n}", fields(n)) for n in range(start, start + 1000))


def reads(users: Any) -> Iterator[tuple[str, Operation]]:
    yield "get", lambda n: users.get(f"u{n % COUNT}")
    yield "get, one field", lambda n: users[f"u{n % COUNT}"]["age"]
    yield "get, as a dict", lambda n: dict(users[f"u{n % COUNT}"])
    yield "get, absent", lambda n: users.get(f"x{n}")
    yield "get_many of 100", lambda n: users.get_many([f"u{(n + i) % COUNT}" for i in range(100)])
    yield "scan of 50", lambda n: list(users.scan(start=f"u{n % COUNT}", limit=50))
    yield "find 10 by index", lambda n: users.find({"age": 18 + n % 60}, limit=10).documents
    yield "find_one by id", lambda n: users.find_one({"_id": f"u{n % COUNT}"})
    yield (
        "first 10 in order",
        lambda n: users.find({"state": STATES[n % 4]}, sort="-priority", limit=10).documents,
    )
    yield "count by index", lambda n: users.count({"age": 18 + n % 60})


def queries(db: Any, users: Any) -> Iterator[tuple[str, Operation]]:
    """Queries that depend on cached columns, on counts in the index and on cached plans."""
    unindexed, few, queue = (db.create_collection(name) for name in ("bare", "few", "queue"))
    fill(unindexed)
    few.put_many((f"u{n}", fields(n)) for n in range(200))
    queue.put_many((f"u{n}", fields(n)) for n in range(COUNT // 2))
    for collection in few, queue:
        collection.create_index("age")
        collection.create_index(["state", "-priority"])
    queue.create_index("email", unique=True)
    with suppress(Exception):  # violates the unique index
        queue.insert("x", fields(0) | {"priority": [1, 2]})

    def rewrite(n: int) -> None:
        for doc in unindexed.scan(start=f"u{n % COUNT}", limit=100):
            unindexed.update(doc.id, {"name": n})

    def ages(n: int) -> dict[str, int]:
        return {"$gte": 18 + n % 50, "$lt": 21 + n % 50}

    yield "scan of all", lambda n: sum(1 for _ in unindexed.scan())
    yield "scan of 100, updating each", rewrite
    yield "first 10 in order, no index", lambda n: unindexed.find({}, sort="-priority", limit=10)
    yield (
        "range of 5 %, another order",
        lambda n: users.find({"age": ages(n)}, sort="-priority", limit=10),
    )
    yield "count, wide range", lambda n: users.count({"age": {"$gte": 20 + n % 9}})
    yield (
        "count, two conditions",
        lambda n: users.count({"state": STATES[n % 4], "age": {"$gte": 18 + n % 50}}),
    )
    yield (
        "few: count, two conditions",
        lambda n: few.count({"state": STATES[n % 4], "age": {"$gte": 18 + n % 50}}),
    )
    yield (
        "few: $or",
        lambda n: few.find({"$or": [{"age": 18 + n % 60}, {"state": "none"}]}).documents,
    )
    yield (
        "few: $ne",
        lambda n: few.find({"state": STATES[n % 4], "age": {"$ne": n % 60}}, limit=5).documents,
    )
    yield (
        "claim after a rejected array",
        lambda n: queue.find_one_and_update({"state": "waiting"}, {"name": "w"}, sort="-priority"),
    )


def writes(db: Any, users: Any) -> Iterator[tuple[str, Operation]]:
    new = count()

    def transfer(n: int) -> None:
        with db.transaction() as tx:
            one, other = f"u{n % COUNT}", f"u{(n + 1) % COUNT}"
            a, b = tx.get("users", one)["priority"], tx.get("users", other)["priority"]
            tx.update("users", one, {"priority": a - 1})
            tx.update("users", other, {"priority": b + 1})

    def swap(n: int) -> object:
        return users.compare_and_swap(f"u{n % COUNT}", {"state": STATES[n % 4]}, {"name": "x"})

    yield "put, existing", lambda n: users.put(f"u{n % COUNT}", fields(n))
    yield "put, new", lambda n: users.put(f"n{next(new)}", fields(n))
    yield (
        "put_many of 100",
        lambda n: users.put_many((f"u{(n + i) % COUNT}", fields(n + i)) for i in range(100)),
    )
    yield "update", lambda n: users.update(f"u{n % COUNT}", {"name": f"User {n}"})
    yield "update, indexed", lambda n: users.update(f"u{n % COUNT}", {"age": 18 + n % 60})
    yield "compare_and_swap", swap
    yield "transaction, transfer", transfer
    yield (
        "delete and insert",
        lambda n: (users.delete(f"u{n % COUNT}"), users.insert(f"u{n % COUNT}", fields(n))),
    )
    yield (
        "claim",
        lambda n: users.find_one_and_update(
            {"state": "waiting"}, {"state": "waiting", "name": "w"}, sort="-priority"
        ),
    )


def large_documents(documents: Any) -> Iterator[tuple[str, Operation]]:
    def put(name: str, body: bytes, n: int) -> None:
        documents.put(name, {"n": n, "data": body})

    def field(name: str, n: int) -> object:
        return documents[name]["n"]

    def swap(name: str, n: int) -> object:
        return documents.compare_and_swap(name, {"absent": None}, {"n": n})

    for name, size in (("10 KB", 10_000), ("300 KB", 300_000), ("1 MB", 1_000_000)):
        body = bytes(size)
        put(name, body, 0)
        yield f"{name}: get one field", partial(field, name)
        yield f"{name}: put", partial(put, name, body)
        yield f"{name}: compare_and_swap", partial(swap, name)


class Completion:
    """Claims a job, and completes it in a transaction with one write."""

    def __init__(self, db: Any) -> None:
        self._db, self._queue = db, db.queue("jobs")
        db.create_collection("results")

    def prepare(self, numbers: list[int]) -> None:
        self._queue.put_many(numbers)

    def __call__(self, n: int) -> None:
        job = self._queue.claim()
        with self._db.transaction() as tx:
            tx.put("results", f"r{n % 1000}", {"n": job.body})
            tx.done(job)


def rows(velocity: Any, folder: Path, opened: ExitStack) -> Iterator[tuple[str, Operation]]:
    """Yield each row's name and operation. All databases stay open, in both versions alike."""
    for mode in ("memory-only", "memory-first"):
        path = None if mode == "memory-only" else folder / mode
        db = opened.enter_context(velocity.open(path, storage_mode=mode))
        users = db.create_collection("users")
        users.create_index("age")
        users.create_index(["state", "-priority"])
        fill(users)
        if mode == "memory-only":
            yield from reads(users)
            yield from queries(db, users)
        for title, operation in (
            *writes(db, users),
            *large_documents(db.create_collection("large")),
        ):
            yield f"{mode}: {title}", operation
        if hasattr(db, "queue"):
            yield f"{mode}: job with tx.done", Completion(db)
    for mode in ("memory-first", "hybrid", "persistent"):
        db = opened.enter_context(velocity.open(folder / f"bare-{mode}", storage_mode=mode))
        users = db.create_collection("users")
        fill(users)
        for title, operation in (*reads(users), *writes(db, users)):
            if title in ("get", "put, existing", "put, new"):
                yield f"{mode}, no index: {title}", operation


def run(operation: Operation, seconds: float, counter: Iterator[int]) -> float:
    """Return the CPU nanoseconds per operation, measured for about `seconds`."""
    operations, spent, block = 0, 0, 1
    while spent < seconds * 1e9:
        numbers = [next(counter) * 7919 for _ in range(block)]
        if isinstance(operation, Completion):
            operation.prepare(numbers)
        start = time.thread_time_ns()
        for n in numbers:
            operation(n)
        took = time.thread_time_ns() - start
        operations, spent = operations + block, spent + took
        block = min(block * 2, 1000) if took < 1_000_000 else block
    return spent / operations


def main(library: str) -> None:
    sys.path[0] = library
    import velocity

    assert velocity.__file__.startswith(library), velocity.__file__
    with tempfile.TemporaryDirectory() as folder, ExitStack() as opened:
        operations = dict(rows(velocity, Path(folder), opened))
        counters = {name: count() for name in operations}
        gc.disable()
        print("ready", *operations, sep="\t", flush=True)
        for line in sys.stdin:
            name, seconds = line.rstrip("\n").split("\t")
            print(run(operations[name], float(seconds), counters[name]), flush=True)


if __name__ == "__main__":
    main(sys.argv[1])
