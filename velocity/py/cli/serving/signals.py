"""The signals that stop a server or reload its certificates and grants."""

from __future__ import annotations

import signal
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from queue import Empty, SimpleQueue


class Signals:
    """The signals that the main thread has yet to act on."""

    def __init__(self) -> None:
        self.shutdown = False
        self.reload = False
        self._exits = False
        # Not an Event: `set` deadlocks if the handler interrupts `wait`, which holds the same lock.
        self._wakeups: SimpleQueue[int] = SimpleQueue()

    def wait_for_shutdown(self, timeout: float) -> bool:
        """Return whether a shutdown signal has arrived, or arrives within `timeout` seconds."""
        if not self.shutdown:
            with suppress(Empty):
                self._wakeups.get(timeout=timeout)
        return self.shutdown

    @contextmanager
    def exiting(self) -> Iterator[None]:
        """Let a shutdown signal interrupt the block with SystemExit."""
        self._exits = True
        try:
            yield
        finally:
            self._exits = False

    def handle(self, number: int, frame: object) -> None:
        if number == signal.SIGHUP:
            self.reload = True
        else:
            signal.signal(number, signal.SIG_DFL)  # a second signal terminates at once
            self.shutdown = True
            self._wakeups.put(number)
            if self._exits:
                raise SystemExit(0)


@contextmanager
def handling_signals() -> Iterator[Signals]:
    signals = Signals()
    handled = signal.SIGTERM, signal.SIGINT, signal.SIGHUP
    before = {each: signal.signal(each, signals.handle) for each in handled}
    try:
        yield signals
    finally:
        for each, handler in before.items():
            signal.signal(each, handler)
