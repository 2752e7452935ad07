"""Limits what the HTTP server's clients can hold, so that none of them can lock out the others."""

import socket
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from http.client import LineTooLong
from io import BufferedIOBase

from velocity.py.platform.cgroup import budget
from velocity.py.platform.sockets import shut_down

CONNECTIONS_MAX = 256
UNSENT_MAX = budget(128 << 20, 8)  # bytes in the responses that clients are still receiving
HEADERS_MAX = 64 << 10  # bytes per request
QUERIES_RUNNING, QUERIES_ADMITTED = 8, 128  # the other connections stay free for health checks
QUERY_WAIT = 10.0  # seconds


class Connections:
    """The open connections. One is idle unless the server is computing a response for it.

    So a client that sends or receives slowly is idle, and can be disconnected.
    """

    def __init__(self) -> None:
        self._changed = threading.Condition()
        self._idle: dict[socket.socket, int] = {}  # the size of each one's response, oldest first
        self._busy: set[socket.socket] = set()
        self._closed = False

    def admit(self, connection: socket.socket) -> bool:
        """Take a slot, if necessary by disconnecting the client that has been idle longest.

        Returns False if the server is closing.
        """
        with self._changed:
            while not self._closed and len(self._idle) + len(self._busy) >= CONNECTIONS_MAX:
                if self._idle:
                    self._disconnect(next(iter(self._idle)))
                else:
                    self._changed.wait()
            self._idle[connection] = 0
            return not self._closed

    def _disconnect(self, connection: socket.socket) -> None:
        del self._idle[connection]
        # SSLSocket.shutdown is not safe during a read.
        shut_down(lambda how: socket.socket.shutdown(connection, how))

    @contextmanager
    def busy(self, connection: socket.socket) -> Iterator[None]:
        """Protect a connection while its response is computed."""
        with self._changed:
            if self._idle.pop(connection, None) is None:
                raise ConnectionAbortedError("disconnected while idle")
            self._busy.add(connection)
        try:
            yield
        finally:
            with self._changed:
                self._busy.remove(connection)
                self._idle[connection] = 0
                self._changed.notify()

    def sending(self, connection: socket.socket, size: int) -> None:
        """Record the size of the response that is being sent, and 0 afterwards.

        Beyond UNSENT_MAX, this disconnects the clients that have been receiving longest.
        """
        with self._changed:
            if connection not in self._idle:
                return
            for other in [each for each, unsent in self._idle.items() if unsent and size]:
                if sum(self._idle.values()) + size > UNSENT_MAX:
                    self._disconnect(other)
            self._idle[connection] = size

    def remove(self, connection: socket.socket) -> None:
        """Free the slot of a connection. Call this before closing it."""
        with self._changed:
            self._idle.pop(connection, None)
            self._changed.notify()

    def close(self) -> None:
        """Admit no more connections, and disconnect the idle ones."""
        with self._changed:
            self._closed = True
            for connection in [each for each, unsent in self._idle.items() if not unsent]:
                self._disconnect(connection)
            self._changed.notify()


class QuerySlots:
    """Lets a few queries run at a time, and a limited number wait."""

    def __init__(self) -> None:
        self._admitted = threading.Semaphore(QUERIES_ADMITTED)
        self._running = threading.Semaphore(QUERIES_RUNNING)

    @contextmanager
    def slot(self) -> Iterator[bool]:
        """Yield whether the query may run."""
        with ExitStack() as held:
            for semaphore, wait in ((self._admitted, 0), (self._running, QUERY_WAIT)):
                if not semaphore.acquire(timeout=wait):
                    yield False
                    return
                held.callback(semaphore.release)
            yield True


class HeaderReader:
    """Reads the header lines of one request, up to HEADERS_MAX."""

    def __init__(self, file: BufferedIOBase) -> None:
        self._file, self._left = file, HEADERS_MAX

    def readline(self, size: int) -> bytes:
        line = self._file.readline(size)
        self._left -= len(line)
        if self._left < 0:
            raise LineTooLong("the headers")
        return line
