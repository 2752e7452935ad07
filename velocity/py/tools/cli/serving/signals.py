"""The signals that stop a server or reload its certificates and grants."""

import signal
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from velocity.py.runtime.stop_signals import handler_of, restore_handler, terminate_on_next_request
from velocity.py.runtime.wakeup import Wakeup


class Signals:
    """The signals that the main thread has yet to act on."""

    def __init__(self) -> None:
        self.shutdown = False
        self._must_reload = False
        self._exits = False
        self._wakeup = Wakeup()

    def wait_for_shutdown(self, timeout: float, reload: Callable[[], None]) -> bool:
        """Return whether a shutdown signal has arrived, or arrives within `timeout` seconds.

        Calls `reload` if SIGHUP has arrived.
        """
        if not self.shutdown:
            self._wakeup.wait(timeout)
        if self._must_reload and not self.shutdown:
            self._must_reload = False
            reload()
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
            self._must_reload = True
        else:
            terminate_on_next_request(number)
            self.shutdown = True
            self._wakeup.set()
            if self._exits:
                raise SystemExit(0)


@contextmanager
def handling_signals() -> Iterator[Signals]:
    signals = Signals()
    handled = signal.SIGTERM, signal.SIGINT, signal.SIGHUP
    before = {each: handler_of(each) for each in handled}
    for each in handled:
        signal.signal(each, signals.handle)
    try:
        yield signals
    finally:
        for each, handler in before.items():
            restore_handler(each, handler)
