"""A history in which small writes interleave with a large batch, and the states that it passes.

The large batch writes the collection "large" or the queue "jobs", and the small writes go to the
collection "small". Both bring new field names and change indexes.
"""

import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager

from support.suspension import suspended, without_waiting
from support.waiting import DEADLINE, eventually
from velocity import BatchOperation
from velocity._core import engine

UNCOMMITTED = ("resolve", "plan", "names", "reserve", "index", "slots", "ids", "blocks")
COMMITTED = ("publish", "notes", "evict")
OF_QUEUES = ("resolve", "notes")  # the phases that only a batch of jobs has
COUNT = 150  # documents or jobs that the large batch puts
PREPARED = 8000  # bytes of padding with which the log is prepared for its frame
Documents = dict[str, dict]


def document(id: str, n: int, **more: object) -> dict:
    return {"n": n, "key": f"{id} {n}", **more}


def initial() -> Documents:
    return {f"d{n}": document(f"d{n}", n) for n in range(40)}


def large_changes(padding: int) -> dict[str, dict | None]:
    """Deletes (None), overwrites and inserts."""
    puts = {
        f"d{n}": document(f"d{n}", -n, **{f"large{n % 20}": bytes(padding)})
        for n in range(10, 10 + COUNT)
    }
    return {f"d{n}": None for n in range(5)} | puts


def small_changes(step: int, padding: int) -> dict[str, dict | None]:
    """One put, or a batch that also overwrites "d0" and deletes the previous step's document."""
    changes = {f"s{step}": document(f"s{step}", step, **{f"small{step}": bytes(padding)})}
    if step % 2:
        changes |= {"d0": document("d0", 1000 + step), f"s{step - 1}": None}
    return changes


def changed(documents: Documents, changes: dict[str, dict | None]) -> Documents:
    return {id: fields for id, fields in (documents | changes).items() if fields is not None}


def apply(db, name: str, changes: dict[str, dict | None]) -> None:
    db.batch(
        [
            BatchOperation("delete" if fields is None else "put", name, id=id, fields=fields)
            for id, fields in changes.items()
        ]
    )


def create(db, queue: bool = True) -> None:
    for name in "large", "small":
        collection = db.create_collection(name)
        collection.create_index("n", name="n")
        collection.create_index("key", name="key", unique=True)
        collection.put_many(initial().items())
        list(collection.scan(limit=1))  # builds the ordered ids
    if queue:
        db.queue("jobs")
    db.flush()


def documents_of(collection) -> Documents:
    """Return the documents, after checking that the count and the indexes agree with them."""
    documents = {each.id: each.fields for each in collection.scan()}
    assert len(collection) == len(documents)
    for field in "n", "key":
        index = engine.find_index(collection, field)
        values = sorted(each[field] for each in documents.values())
        assert [value for (value,), _ in index.scan()] == values, (collection.name, field)
        assert [each[field] for each in index.documents()] == values, (collection.name, field)
    return documents


class History:
    """The writes to one database. Its state is (the large batch is applied, small writes)."""

    def __init__(self, phase: str = "", large_padding: int = 100, small_padding: int = 10) -> None:
        self.phase = phase
        self.steps = 0  # acknowledged small writes
        self._large_padding = PREPARED if phase == "prepare" else large_padding
        self._small_padding = small_padding

    def write_large(self, db) -> None:
        if self.phase in OF_QUEUES:
            db.queue("jobs").put_many({f"large{n % 20}": n} for n in range(COUNT))
        else:
            apply(db, "large", large_changes(self._large_padding))

    def write_step(self, db, step: int) -> None:
        apply(db, "small", small_changes(step, self._small_padding))

    def write_small(self, db, count: int = 1) -> None:
        """Make the next small writes, which must not wait for the large batch."""
        for _ in range(count):
            without_waiting(lambda: self.write_step(db, self.steps))
            self.steps += 1

    def suspended(self, db):
        """Hold the large batch in its phase during a block. "prepare" is that of `preparing`."""
        if self.phase == "prepare":
            return preparing(lambda: self.write_large(db), "allocate")
        steps = 1 if self.phase == "evict" else 7  # a step of eviction covers many documents
        return suspended(lambda: self.write_large(db), self.phase, steps)

    def state(self, db) -> tuple[bool, int]:
        """Return the state that a database has. Fails if a batch is applied in part."""
        small, steps, model = documents_of(db["small"]), 0, initial()
        while model != small:
            assert steps < self.steps + 10, f"no prefix of the small writes gives {sorted(small)}"
            model = changed(model, small_changes(steps, self._small_padding))
            steps += 1
        large = documents_of(db["large"])
        if self.phase in OF_QUEUES:
            queue = db.queue("jobs")
            bodies = [each["body"] for each in queue.jobs.scan()]
            assert sorted(n for body in bodies for n in body.values()) in ([], [*range(COUNT)])
            assert queue.counts()["ready"] == len(bodies)
            return bool(bodies), steps
        assert large in (initial(), changed(initial(), large_changes(self._large_padding)))
        return large != initial(), steps


@contextmanager
def preparing(
    large: Callable[[], object], point: str, after: int = 0, file: str = ""
) -> Iterator[Future]:
    """Run a call in a thread, and hold it during the block while it prepares the log for its frame.

    It is held once `after` file operations of the kind `point` and one more have returned. Only
    paths that end with `file` count.
    """
    reached, resume, calls = threading.Event(), threading.Event(), []

    def hold(current: str, path: str, _to: object, done: bool, _error: int) -> None:
        is_own = threading.current_thread().name.startswith("large")
        if current == point and done and is_own and path.endswith(file):
            calls.append(current)
            if len(calls) == after + 1:
                reached.set()
                resume.wait(2 * DEADLINE)  # a call that waits for it reaches its deadline first

    engine.file_watch(hold)
    with ThreadPoolExecutor(1, "large") as thread:
        future = thread.submit(large)
        try:
            eventually(lambda: reached.is_set() or future.done(), every=0.0005)
            assert reached.is_set(), (
                f"only {len(calls)} calls of {point}: {future.result(DEADLINE)}"
            )
            yield future
        finally:
            resume.set()
            engine.file_watch(None)
        future.exception(DEADLINE)
