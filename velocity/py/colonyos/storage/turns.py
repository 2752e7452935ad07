"""Turns: the steps of one workflow run one at a time within a process.

So do the retries of steps that compete for something else, such as the head of a queue. They take
that turn before a workflow's, so none deadlock.

This only prevents conflicts. Correctness depends on the checks of each commit, which also cover
other processes and nodes.
"""

import threading
from weakref import WeakValueDictionary

from velocity._core.engine import after_fork, before_commit_wait
from velocity.py.runtime.threads import released_on_fork

WAIT_MAX = 2.0  # seconds, after which a step runs out of turn

_locks: WeakValueDictionary[tuple[int, str], threading.Lock] = WeakValueDictionary()
_finding = released_on_fork(threading.Lock())  # guards _locks
after_fork(_locks.clear)  # their holders do not exist in the child


class Turn:
    """At most one lock, which a call holds across its attempts."""

    may_wait = True
    _key: tuple[int, str] | None = None
    _held: threading.Lock | None = None

    def take(self, database: object, name: str) -> None:
        """Wait for the other calls that have taken this turn."""
        key = id(database), name
        if key == self._key:
            return
        self.end()
        with _finding:
            lock = _locks.setdefault(key, threading.Lock())
        self._key = key
        if lock.acquire(blocking=False):
            self._held = lock
        elif self.may_wait:
            before_commit_wait()
            if lock.acquire(timeout=WAIT_MAX):
                self._held = lock

    def end(self) -> None:
        """Let the next call continue."""
        lock, self._held, self._key = self._held, None, None
        if lock is not None:
            lock.release()
