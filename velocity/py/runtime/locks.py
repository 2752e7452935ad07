"""Locks whose waits end with the timeout or the cancellation of the running call."""

import time
from collections.abc import Hashable
from functools import lru_cache
from typing import Any
from weakref import WeakValueDictionary

from velocity._core.limits import check
from velocity.py.runtime.threads import POLL, in_greenlet, native_lock

_shared: WeakValueDictionary[Hashable, Any] = WeakValueDictionary()
_sharing = native_lock()


class LimitedLock:
    """A context manager that holds a reentrant lock."""

    __slots__ = ("__exit__", "_lock")

    def __init__(self, lock: Any) -> None:
        self._lock = lock
        self.__exit__ = lock.__exit__  # has no Python frame in which a signal handler could raise

    def __enter__(self) -> None:
        was_held = self._lock._is_owned()
        try:
            while not self._lock.acquire(True, POLL):
                check()
                if in_greenlet():  # a native lock has blocked the other greenlets
                    time.sleep(POLL)
        except BaseException:
            if self._lock._is_owned() and not was_held:  # a signal handler has raised
                self._lock.release()
            raise


@lru_cache
def shared_lock(key: Hashable) -> LimitedLock:
    """Return the native lock of a key. It is freed once it is neither in use nor cached."""
    with _sharing:
        return LimitedLock(_shared.setdefault(key, native_lock()))
