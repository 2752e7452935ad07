"""Sequence: increasing numbers that are never reused, even after a restart.

It uses the hi/lo scheme, so that a number does not cost a write: a block is reserved in the
database before any of its numbers is used, and the rest of it is discarded when the process exits.

Blocks would order a cluster's documents by the node that added them, so nodes use the time instead.
"""

import threading
import weakref
from collections import deque
from time import time_ns

from velocity._core.engine import after_fork, before_commit_wait, detect_fork
from velocity.py.api.collection import Collection
from velocity.py.api.database import VelocityDB
from velocity.py.embedded.backend import EmbeddedBackend
from velocity.py.runtime.threads import released_on_fork

BLOCK = 1_000_000
READY = 1000  # numbers moved from the block to the deque at once; must divide BLOCK
FILES = "files"  # counts the revisions of files that were added
_ID = "sequence"
_NODES = "nodes"  # counts the instances of NodeSequence that have been used
_NODE_BITS = 10  # with microseconds in the others, 63 bits last until the year 2255


class Sequence:
    """The sequence of one database. Thread-safe, because a deque returns each number once."""

    def __init__(self, db: VelocityDB, counters: Collection) -> None:
        self.db = db  # the reference keeps another database from reusing its id()
        self._counters = counters
        self.ready: deque[int] = deque()  # the next few numbers of the block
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

    def fence(self) -> int | None:
        """Return a number above all that any process has used. This one continues above it.

        Returns None for a cluster's data, because a node's clock may be ahead.
        """
        if is_node(self.db) or counter(self._counters, _NODES):
            return None
        with self._lock:
            self.discard_block()
        return self.next()

    def discard_block(self) -> None:
        self.ready.clear()
        self._next = self._end

    def _make_ready(self) -> None:
        # An inline call could not leave the event loop after it had reserved a block.
        if self._next == self._end or self._lock.locked():
            before_commit_wait()
        with self._lock:
            if self._next == self._end:
                if counter(self._counters, _NODES):  # such as a restored backup of a cluster
                    raise_counter(self._counters, _ID, _microseconds() << _NODE_BITS)
                self._end = add_to_counter(self._counters, _ID, BLOCK)
                self._next = self._end - BLOCK
            first = self._next + 1
            self._next += READY
            self.ready.extend(range(first, first + READY))


class NodeSequence(Sequence):
    """The sequence of a cluster node: the time, followed by bits that differ between nodes.

    The numbers of different nodes are in order to within the difference of their clocks.
    """

    def __init__(self, db: VelocityDB, counters: Collection) -> None:
        super().__init__(db, counters)
        self._node: int | None = None
        self._time = 0

    def next(self) -> int:
        """The next number."""
        if self._node is None:  # without the lock, since it may wait for a majority
            self._node = add_to_counter(self._counters, _NODES, 1) % (1 << _NODE_BITS)
        with self._lock:
            self._time = max(self._time + 1, _microseconds())
            return self._time << _NODE_BITS | self._node


def _microseconds() -> int:
    return time_ns() // 1000


_sequences: weakref.WeakValueDictionary[int, Sequence] = weakref.WeakValueDictionary()
_finding = released_on_fork(threading.Lock())  # guards _sequences


def is_node(db: VelocityDB) -> bool:
    """Return True if the database is a cluster node in this process."""
    return isinstance(db._backend, EmbeddedBackend) and db._backend.config.cluster is not None


def sequence_of(db: VelocityDB, counters: Collection) -> Sequence:
    """Return the database's only sequence. Two, with a block each, would not be ordered."""
    with _finding:
        sequence = _sequences.get(id(db))
        if sequence is None:
            kind = NodeSequence if is_node(db) else Sequence
            sequence = _sequences[id(db)] = kind(db, counters)
        return sequence


def add_to_counter(counters: Collection, id: str, amount: int) -> int:
    """Add to a stored counter and return its new value."""
    counted = counters.find_one_and_update({"_id": id}, {"$inc": {"count": amount}}, upsert=True)
    assert counted is not None
    total: int = counted["count"]
    return total


def raise_counter(counters: Collection, id: str, least: int) -> None:
    """Set a stored counter to `least`, unless it is higher."""
    counters.find_one_and_update({"_id": id}, {"$max": {"count": least}}, upsert=True)


def counter(counters: Collection, id: str) -> int:
    """Return the value of a stored counter."""
    counted = counters.get(id)
    return 0 if counted is None else counted["count"]


@after_fork
def _drop_the_parents_blocks() -> None:
    for sequence in list(_sequences.values()):
        sequence.discard_block()
