"""Shutdown: turns SIGTERM and SIGINT into a request to stop after the current task."""

import contextlib
import selectors
import signal
import socket
import threading

import velocity
from velocity.py.runtime.stop_signals import on_stop_signals


class Shutdown:
    """A context manager. The first request sets `requested`, the second raises KeyboardInterrupt.

    Outside the main thread, which alone can handle signals, `requested` stays False.
    """

    def __init__(self) -> None:
        self.requested = False
        self._handles_signals = threading.current_thread() is threading.main_thread()
        self._cleanup = contextlib.ExitStack()

    def __enter__(self) -> Shutdown:
        self._cleanup.enter_context(on_stop_signals(self._on_request, is_exclusive=True))
        return self

    def __exit__(self, *_: object) -> None:
        self._cleanup.close()

    def _on_request(self, is_repeated: bool) -> None:
        if is_repeated:
            raise KeyboardInterrupt
        self.requested = True

    def wait(self, listener: velocity.Listener | None = None, timeout: float | None = None) -> None:
        """Wait until a signal arrives, the listener is readable, or the timeout has passed."""
        reader, writer = socket.socketpair()
        with (
            reader,
            writer,
            selectors.DefaultSelector() as selector,
            contextlib.ExitStack() as undo,
        ):
            writer.setblocking(False)
            if self._handles_signals:
                undo.callback(signal.set_wakeup_fd, signal.set_wakeup_fd(writer.fileno()))
            selector.register(reader, selectors.EVENT_READ)
            if listener is not None:
                selector.register(listener, selectors.EVENT_READ)
            if not self.requested:
                selector.select(timeout)
