"""A timed wait that a signal handler, a finalizer or another thread can end."""

import threading
from contextlib import suppress


class Wakeup:
    """An auto-reset event for one waiting thread or greenlet.

    The standard classes are unsafe here. `Event.set` deadlocks in a signal handler that interrupts
    `wait`. gevent replaces `SimpleQueue` even if threads stay native, and then loses the wake-ups
    from other threads. A plain lock has neither defect.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()  # held unless the event is set
        self._lock.acquire()

    def set(self) -> None:
        """End the current wait, or else the next one."""
        with suppress(RuntimeError):  # already set
            self._lock.release()

    def wait(self, seconds: float) -> bool:
        """Return whether the event is set within `seconds`, and reset it."""
        return self._lock.acquire(timeout=min(max(seconds, 0), threading.TIMEOUT_MAX))
