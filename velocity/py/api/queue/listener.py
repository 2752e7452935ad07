"""Listener: a file descriptor that is readable when a claim may succeed."""

import contextlib
import math
import os
import threading
import weakref
from collections.abc import Sequence

from velocity._core.engine import detect_fork
from velocity._core.errors import DatabaseClosedError, VelocityError
from velocity._core.limits import Limits
from velocity.py.api.queue.state import QueueState
from velocity.py.runtime.threads import native_lock


class _Pipe:
    """A pipe, and the thread that waits for jobs while the pipe is empty."""

    def __init__(self, state: QueueState, topics: list[str]) -> None:
        self._state, self._topics, self._limits = state, topics, Limits()
        is_ready = state.wait(topics, 0, self._limits)
        self.readable, self._writable = os.pipe()
        self._lock, self._empty = native_lock(), threading.Event()
        self._empty.set()
        if is_ready:
            self._fill()
        state.listeners.add(self._after_claim)
        # Under gevent this is a greenlet, which may use the program's connections.
        threading.Thread(target=self._run, name="velocity-listener", daemon=True).start()

    def _run(self) -> None:
        while self._empty.wait() and not self._limits.cancelled:
            with contextlib.suppress(VelocityError):  # the next claim reports it
                self._state.wait(self._topics, math.inf, self._limits)
            self._fill()

    def _fill(self) -> None:
        with self._lock:
            if self.readable >= 0:
                self._empty.clear()
                os.write(self._writable, b"\0")

    def _after_claim(self, topics: Sequence[str], took_all: bool) -> None:
        if self._empty.is_set() or (topics and self._topics and {*topics}.isdisjoint(self._topics)):
            return
        with contextlib.suppress(VelocityError):  # the claim must return its jobs
            if took_all or not self._state.wait(self._topics, 0, Limits()):
                self._drain()

    def _drain(self) -> None:
        with self._lock:
            if self.readable >= 0 and not self._empty.is_set():
                os.read(self.readable, 1)
                self._empty.set()

    def close(self) -> None:
        detect_fork()
        self._state.listeners.discard(self._after_claim)
        self._limits.cancel()
        with self._lock:
            os.close(self.readable)
            os.close(self._writable)
            self.readable = -1
            self._empty.set()


class Listener:
    """A file descriptor for `select`, `poll` or an event loop, as returned by `Queue.listener`.

    It is readable when a claim may succeed, and stays so until a claim on the same database handle
    has left no job ready. Do not read from it. It is also readable after an error, which the next
    claim raises. Close it when you are done, or use it in a `with` block. A forked child needs a
    listener of its own.
    """

    def __init__(self, state: QueueState, topics: list[str]) -> None:
        self._pipe = _Pipe(state, topics)
        self._close = weakref.finalize(self, self._pipe.close)
        self._close.atexit = False

    def __enter__(self) -> Listener:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def fileno(self) -> int:
        """Return the file descriptor.

        Raises:
            DatabaseClosedError: The listener is closed.
        """
        if (descriptor := self._pipe.readable) < 0:
            raise DatabaseClosedError("the listener is closed")
        return descriptor

    def close(self) -> None:
        """Close the descriptor. Calling it again does nothing."""
        self._close()
