"""The locks on documents that a thread holds (writes/locking.py).

The application's code can run under one. If it writes, it must not wait for its own thread.
"""

import os
import threading
from typing import Protocol
from weakref import WeakKeyDictionary


class Releasable(Protocol):
    def release(self) -> None: ...


class HeldLocks(threading.local):
    def __init__(self) -> None:
        self._owners: WeakKeyDictionary[Releasable, int] = WeakKeyDictionary()  # process ids

    def add(self, lock: Releasable) -> None:
        self._owners[lock] = os.getpid()

    def discard(self, lock: Releasable) -> None:
        self._owners.pop(lock, None)

    def release(self) -> None:
        """Release them, unless they belong to the parent process."""
        while self._owners:
            lock, owner = self._owners.popitem()
            if owner == os.getpid():
                lock.release()


held_locks = HeldLocks()
