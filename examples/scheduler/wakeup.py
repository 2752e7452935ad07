"""Wakes up executors as soon as a process can be assigned.

One thread reads the change stream of the `processes` collection and counts the changes. An executor
reads the count before it queries, and then waits for a higher count, so it cannot miss a change.
"""

import threading
from collections.abc import Callable

import velocity
from velocity.colonyos import WAITING

CLAIMABLE = {"state": WAITING, "isassigned": False, "waitforparents": False}


class Wakeup:
    def __init__(self, db: velocity.VelocityDB) -> None:
        self._changed = threading.Condition()  # guards _count and _listeners
        self._count = 0  # changes so far
        self._listeners: list[Callable[[], None]] = []
        self._watch = db["processes"].watch(CLAIMABLE)
        self._thread = threading.Thread(target=self._run, name="wakeup")
        self._thread.start()

    @property
    def count(self) -> int:
        return self._count

    def wait(self, seen: int) -> None:
        """Block until the change count exceeds `seen`."""
        with self._changed:
            self._changed.wait_for(lambda: self._count > seen)

    def listen(self, listener: Callable[[], None]) -> None:
        """Register a function to call after each change. It runs in another thread."""
        with self._changed:
            self._listeners.append(listener)

    def wake(self) -> None:
        """Wake up all executors, so that they check for work or for a request to stop."""
        with self._changed:
            self._count += 1
            listeners = list(self._listeners)
            self._changed.notify_all()
        for listener in listeners:
            listener()

    def close(self) -> None:
        self._watch.close()
        self._thread.join()

    def _run(self) -> None:
        for _ in self._watch:  # ends when the change stream is closed
            self.wake()
