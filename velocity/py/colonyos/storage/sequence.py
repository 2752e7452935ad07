"""Sequence: numbers in the order in which they are handed out, none twice, across restarts, too.

The hi/lo scheme: a block is reserved in the database before any of its numbers is used, and
what is left of it when the process ends is never used. So the numbers cost no write each.
"""

from __future__ import annotations

import threading
import weakref
from collections import deque

from velocity._core.engine import after_fork, detect_fork
from velocity.py.api.collection import Collection
from velocity.py.api.database import VelocityDB
from velocity.py.runtime.threads import released_on_fork

BLOCK = 1_000_000
READY = 1000  # of a block, which they divide
FILES = "files"  # counts the revisions of files that were added
_ID = "sequence"


class Sequence:
    """Numbers of one database. Any thread: a deque gives each of its numbers once."""

    def __init__(self, db: VelocityDB, counters: Collection) -> None:
        self.db = db  # held, so that no other database gets its id() meanwhile
        self._counters = counters
        self.ready: deque[int] = deque()  # the next ones, a few of the block, to be taken from it
        self._lock = released_on_fork(threading.Lock())  # guards the rest of the block
        self._next = self._end = 0

    def next(self) -> int:
        """The next number."""
        detect_fork()
        while True:
            try:
                return self.ready.popleft()
            except IndexError:
                self._make_ready()

    def _make_ready(self) -> None:
        with self._lock:
            if self._next == self._end:
                self._end = add_to_counter(self._counters, _ID, BLOCK)
                self._next = self._end - BLOCK
            first = self._next + 1
            self._next += READY
            self.ready.extend(range(first, first + READY))


_sequences: weakref.WeakValueDictionary[int, Sequence] = weakref.WeakValueDictionary()
_finding = released_on_fork(threading.Lock())  # guards _sequences


def sequence_of(db: VelocityDB, counters: Collection) -> Sequence:
    """The one sequence of a database: two with a block each would not be in one order."""
    with _finding:
        sequence = _sequences.get(id(db))
        if sequence is None:
            sequence = _sequences[id(db)] = Sequence(db, counters)
        return sequence


def add_to_counter(counters: Collection, id: str, amount: int) -> int:
    """Count a counter of the database on, and what it is then."""
    counted = counters.find_one_and_update({"_id": id}, {"$inc": {"count": amount}}, upsert=True)
    assert counted is not None
    total: int = counted["count"]
    return total


def counter(counters: Collection, id: str) -> int:
    """What a counter of the database is."""
    counted = counters.get(id)
    return 0 if counted is None else counted["count"]


@after_fork
def _drop_the_parents_blocks() -> None:
    for sequence in list(_sequences.values()):
        sequence.ready.clear()
        sequence._next = sequence._end
