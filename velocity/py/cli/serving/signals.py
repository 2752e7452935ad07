"""The signals that stop a server or reload its certificates."""

from __future__ import annotations

import signal
import threading
from collections.abc import Iterator
from contextlib import contextmanager


class Signals:
    """The signals that the main thread has yet to act on."""

    def __init__(self) -> None:
        self.shutdown = threading.Event()
        self.reload = False
        self._exits = False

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
            self.shutdown.set()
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
