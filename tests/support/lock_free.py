"""Count lock-free commits, and hold one after a step.

velocity/_core/write/lock_free.h describes the protocol.
"""

import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager

from support.waiting import DEADLINE, eventually, repeat_until
from velocity._core import engine

MODES = ("memory-only", "memory-first")
UNDECIDED = ("build", "place")
UNSTORED = ("decide", "body")
STORED = ("frame", "verdict")
PUBLISHING = ("begin", "slot", "count", "finish")
STEPS = (*UNDECIDED, *UNSTORED, *STORED, *PUBLISHING)
OF_THE_LOG = ("body", *STORED)
# Each mode with each of its steps.
PLACES = [(m, s) for m in MODES for s in STEPS if m != "memory-only" or s not in OF_THE_LOG]


def lock_free_commits(db) -> int:
    return db.stats().extra["lock_free_commits"]


def warm_up(db, write: Callable[[], object]) -> None:
    """Repeat a write until it has committed without the lock."""
    before = lock_free_commits(db)
    for _ in repeat_until(lambda: lock_free_commits(db) > before):
        for _ in range(20):
            write()


def lock_free_share(db, write: Callable[[int], object], count: int = 200) -> float:
    """Call write(0), write(1), … and return the share of their commits that took no lock."""
    before = db.stats().extra
    for n in range(count):
        write(n)
    after = db.stats().extra
    free, locked = (after[key] - before[key] for key in ("lock_free_commits", "locked_commits"))
    assert free + locked >= count
    return free / (free + locked)


class Pauses:
    """Holds calls after a step, each in its own thread. Other threads pass the steps."""

    def __init__(self) -> None:
        self._holds: dict[int, Callable[[str], object]] = {}

    def __enter__(self) -> Pauses:
        engine.file_watch(self.watch, "lock_free")
        engine.lock_free_pauses_set(True)
        return self

    def __exit__(self, *_: object) -> None:
        engine.lock_free_pauses_set(False)
        engine.file_watch(None)

    def watch(self, _point: str, step: str, *_: object) -> None:
        if hold := self._holds.get(threading.get_ident()):
            hold(step)

    @contextmanager
    def calling(self, call: Callable[[str], object]) -> Iterator[None]:
        """Run call(step) after each step that this thread takes."""
        self._holds[threading.get_ident()] = call
        try:
            yield
        finally:
            del self._holds[threading.get_ident()]

    @contextmanager
    def held(self, write: Callable[[], object], step: str) -> Iterator[Future]:
        """Hold a write during the block. Yields its future, which is done afterwards.

        The write is repeated until it reaches the step: it takes the lock if a background thread
        happens to have that.
        """
        reached, resume = threading.Event(), threading.Event()

        def hold(current: str) -> None:
            if current == step and not reached.is_set():
                reached.set()
                resume.wait(2 * DEADLINE)  # a call that waits for it reaches its deadline first

        def run():
            with self.calling(hold):
                for _ in repeat_until(reached.is_set):
                    result = write()
            return result

        with ThreadPoolExecutor(1) as thread:
            future = thread.submit(run)
            try:
                eventually(lambda: reached.is_set() or future.done(), every=0.0005)
                assert reached.is_set(), future.result(0)
                yield future
                assert not future.done()
            finally:
                resume.set()
            future.exception(DEADLINE)


class Counter:
    """A document whose `n` is always one below its version."""

    def __init__(self, collection, id: str, padding: int = 10) -> None:
        self.collection, self.id = collection, id
        self.acknowledged = 0  # increments, if one thread at a time makes them
        collection.put(id, {"n": 0, "text": "x" * padding})

    def increment(self) -> int:
        version = self.collection.update(self.id, {"$inc": {"n": 1}})
        self.acknowledged += 1
        return version

    def read(self, collection=None) -> int:
        document = (self.collection if collection is None else collection)[self.id]
        assert document["n"] == document.version - 1
        return document["n"]
