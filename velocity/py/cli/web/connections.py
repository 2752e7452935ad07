"""Limits the connections of the HTTP server without letting idle ones lock out new clients."""

from __future__ import annotations

import socket
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress

CONNECTIONS_MAX = 32
GRACE = 0.25  # seconds in which a client can send its request without being disconnected


class Connections:
    """The open connections. One is idle unless a complete request of it is being answered."""

    def __init__(self) -> None:
        self.contended = False  # a new connection is waiting for a slot
        self._changed = threading.Condition()
        self._idle: dict[socket.socket, float] = {}  # since when, oldest first
        self._busy: set[socket.socket] = set()
        self._closed = False

    def admit(self, connection: socket.socket) -> bool:
        """Wait for a slot, and free one by disconnecting the client that has been idle longest.

        Returns False if the server is closing.
        """
        with self._changed:
            while not self._closed and len(self._idle) + len(self._busy) >= CONNECTIONS_MAX:
                self.contended = True
                oldest = next(iter(self._idle), None)
                if oldest is None:
                    self._changed.wait()
                elif (left := self._idle[oldest] + GRACE - time.monotonic()) > 0:
                    self._changed.wait(left)
                else:
                    del self._idle[oldest]
                    with suppress(OSError):  # SSLSocket.shutdown is not safe during a read
                        socket.socket.shutdown(oldest, socket.SHUT_RDWR)
            self.contended = False
            self._idle[connection] = time.monotonic()
            return not self._closed

    @contextmanager
    def busy(self, connection: socket.socket) -> Iterator[None]:
        """Protect a connection while its request is answered."""
        with self._changed:
            if self._idle.pop(connection, None) is None:
                raise ConnectionAbortedError("disconnected while idle")
            self._busy.add(connection)
        try:
            yield
        finally:
            with self._changed:
                self._busy.remove(connection)
                self._idle[connection] = time.monotonic()
                self._changed.notify()

    def remove(self, connection: socket.socket) -> None:
        """Free the slot of a connection. Call this before closing it."""
        with self._changed:
            self._idle.pop(connection, None)
            self._changed.notify()

    def close(self) -> None:
        """Admit no more connections."""
        with self._changed:
            self._closed = True
            self._changed.notify()
