"""Accepts connections for the thread server, and bounds those that are in their handshake.

Clients cannot use up the process's descriptors: the rest is left to the database's files, to
cluster nodes, and to the handshakes that tell nodes from clients.
"""

from __future__ import annotations

import contextlib
import resource
import socket
import sys
import threading
import time
from collections.abc import Callable
from typing import Any

from velocity.py.runtime.forks import closed_on_fork
from velocity.py.server.rejections import RejectionLog
from velocity.py.wire.addresses import host_and_port
from velocity.py.wire.tcp import configure_tcp

CLIENTS_MAX = 10_000  # connections, each with a thread
HANDSHAKES_MAX = 1024  # concurrent ones
RESERVED_MAX = 512  # descriptors that clients cannot use; a quarter of all if that is less
HANDSHAKE_TIMEOUT = 10.0  # seconds for TLS and the first message together
HANDSHAKE_GRACE = 1.0  # seconds before a handshake may have to make way for a new one
ACCEPT_WAIT = 0.5  # seconds: on macOS, shutting the listener down does not end an accept
BACKOFF = 0.1  # seconds to pause when no connection can be accepted


def _descriptors_max() -> int:
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)[0]
    return sys.maxsize if limit == resource.RLIM_INFINITY else limit


def clients_max() -> int:
    """Return the limit on client connections, which depends on the limit on open files."""
    descriptors = _descriptors_max()
    return min(CLIENTS_MAX, descriptors - min(descriptors // 4, RESERVED_MAX))


def _handshakes_max() -> int:
    return max(1, min(HANDSHAKES_MAX, (_descriptors_max() - clients_max()) // 4))


def shut_down(connection: socket.socket, how: int) -> None:
    """Shut a socket down, unless it is already disconnected."""
    with contextlib.suppress(OSError):
        connection.shutdown(how)


class Acceptor:
    """Passes each new connection and its origin to `serve`, which must not block, and which raises
    RuntimeError if it cannot start a thread. A connection is shut down unless `end_handshake` is
    called in time.
    """

    def __init__(
        self,
        listener: socket.socket,
        serve: Callable[[socket.socket, str], None],
        rejections: RejectionLog,
        stall_timeout: float,
    ) -> None:
        self._listener, self._serve, self._rejections = listener, serve, rejections
        self._stall_timeout = stall_timeout
        self._handshakes: dict[socket.socket, tuple[float, str]] = {}  # start, origin; oldest first
        self._lock = threading.Lock()  # guards _handshakes
        self._stopped = False
        listener.settimeout(ACCEPT_WAIT)
        self.thread = threading.Thread(target=self._run, name="velocity-serve", daemon=True)

    def stop(self) -> None:
        """Accept no more connections. Does not wait for the thread."""
        self._stopped = True
        shut_down(self._listener, socket.SHUT_RDWR)

    def end_handshake(self, connection: socket.socket) -> None:
        """Lift the deadline of a connection. Idempotent."""
        with self._lock:
            self._handshakes.pop(connection, None)

    def _run(self) -> None:
        while not self._stopped:
            self._rejections.end_period_if_due()
            if not (self._drop_slow_handshakes() and self._accept()):
                time.sleep(BACKOFF)

    def _drop_slow_handshakes(self) -> bool:
        """Return whether another handshake may begin."""
        while True:
            with self._lock:
                if not self._handshakes:
                    return True
                full = len(self._handshakes) >= _handshakes_max()
                oldest, (start, origin) = next(iter(self._handshakes.items()))
                limit = HANDSHAKE_GRACE if full else min(HANDSHAKE_TIMEOUT, self._stall_timeout)
                if time.monotonic() - start < limit:
                    return not full
                del self._handshakes[oldest]
                shut_down(oldest, socket.SHUT_RDWR)
            cause = "too many incomplete handshakes" if full else "the handshake timed out"
            self._rejections.warn(f"closed the connection from {origin}", cause)

    def _accept(self) -> bool:
        """Wait briefly for a connection. Return False if a resource is exhausted."""
        connection = None
        try:
            connection, address = self._listener.accept()
            origin = _describe_origin(address)
            _configure(closed_on_fork(connection), self._stall_timeout)
            with self._lock:
                self._handshakes[connection] = time.monotonic(), origin
            self._serve(connection, origin)
        except (OSError, RuntimeError) as error:
            if connection is not None:
                self.end_handshake(connection)
                connection.close()
            if not (self._stopped or isinstance(error, (TimeoutError, ConnectionError))):
                cause = getattr(error, "strerror", None) or str(error)
                self._rejections.warn("cannot accept connections", cause)
                return False
        return True


def _configure(connection: socket.socket, stall_timeout: float) -> None:
    connection.settimeout(stall_timeout)
    if connection.family != socket.AF_UNIX:
        configure_tcp(connection)


def _describe_origin(address: Any) -> str:
    """Format the remote address of an accepted connection for log output."""
    return host_and_port(address) if isinstance(address, tuple) else "a local process"
