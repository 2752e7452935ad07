"""LeasedLock: Huey's task lock, on a lock that does not outlive its holder."""

import contextlib
import hashlib
import threading
from typing import Any

from huey.api import TaskLock
from huey.exceptions import TaskLockedException

import velocity
from velocity._core.usage import unchecked
from velocity.py.api.queue.outages import TRANSIENT
from velocity.py.integrations.huey.framework import lock_key
from velocity.py.integrations.huey.storage import VelocityStorage, executing

NAME_MAX = 255  # bytes

# The locks that this process holds, by Huey's key and the holding thread or greenlet.
Holders = dict[tuple[str, int], tuple[velocity.Lock, threading.Timer | None]]


class LeasedLock(TaskLock):  # type: ignore[misc]
    """A `with` block or a decorated function holds a `velocity.Lock`.

    An explicit `acquire` stores Huey's key instead, because another process may be meant to release
    it. Each of the two excludes the other.
    """

    def __init__(self, huey: Any, name: str, ttl: float | None, holders: Holders) -> None:
        super().__init__(huey, name, ttl)
        self._app, self._label, self._hold_max, self._holders = huey, name, ttl, holders

    def _new_lock(self) -> velocity.Lock | None:
        """Return None in immediate mode, whose storage is in memory."""
        if not isinstance(storage := self._app.storage, VelocityStorage):
            return None
        if len(encoded := (name := f"huey:{lock_key(self)}").encode()) > NAME_MAX:
            name = f"huey:{hashlib.sha256(encoded).hexdigest()}"
        return storage.db.lock(name, lease=storage.lease)

    def _take(self, lock: velocity.Lock) -> None:
        # The lock of a dead worker may outlast the lease of its task, by up to one lease.
        job = getattr(executing.get(), "receipt", None)
        redelivered = job is not None and job.attempts > 1
        if lock.acquire(wait=self._app.storage.lease if redelivered else 0):
            if not super().is_locked():
                return
            lock.release()
        raise TaskLockedException(f"unable to acquire lock {self._label}")

    def __enter__(self) -> LeasedLock:
        if (lock := self._new_lock()) is None:
            super().acquire()
            return self
        self._take(lock)
        timer = None
        if self._hold_max is not None:
            timer = threading.Timer(self._hold_max, lock.release)
            timer.daemon = True
            timer.start()
        self._holders[lock_key(self), threading.get_ident()] = lock, timer
        return self

    def __exit__(self, *_: object) -> None:
        if isinstance(self._app.storage, VelocityStorage):
            with contextlib.suppress(*TRANSIENT):  # then its lease ends
                self._release(threading.get_ident())
        else:
            super().clear()

    def _release(self, holder: int) -> bool:
        lock, timer = self._holders.pop((lock_key(self), holder), (None, None))
        if timer is not None:
            timer.cancel()
        return lock is not None and lock.release()

    def acquire(self) -> bool:
        if (lock := self._new_lock()) is None:
            return bool(super().acquire())
        self._take(lock)
        try:
            return bool(unchecked(super().acquire))
        finally:
            lock.release()

    def is_locked(self) -> bool:
        lock = self._new_lock()
        return (lock is not None and lock.locked()) or bool(super().is_locked())

    def clear(self) -> bool:
        released = [
            self._release(each) for key, each in list(self._holders) if key == lock_key(self)
        ]
        return unchecked(super().clear) or any(released)

    locked, release = is_locked, clear
