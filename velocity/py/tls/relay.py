"""Relay: terminates TLS for a server whose core cannot do that. It only copies bytes."""

import _socket
import contextlib
import socket
import ssl
import time
from collections.abc import Callable, Sequence
from typing import Any

from velocity._core.waiting import Wait
from velocity.py.platform.sockets import shut_down
from velocity.py.runtime.forks import reset_on_fork
from velocity.py.runtime.threads import BackgroundThread, native_lock
from velocity.py.tls.errors import without_internals
from velocity.py.tls.filter import Filter
from velocity.py.tls.socket import CHUNK_SIZE, TLSSocket

LINGER = 1.0  # seconds that a rejected client gets to read the alert


class Relay:
    """Connects a client's socket with one to the server, until either closes. It owns both.

    `timeout` bounds a stalled send to the client, and `warn` gets the cause of a TLS error.
    """

    def __init__(
        self, sockets: Sequence[int], filter: Filter, timeout: float, warn: Callable[[str], None]
    ) -> None:
        native: Any = _socket.socket  # under gevent, `socket.socket` is bound to one thread
        self._network, self._server = (native(fileno=each) for each in sockets)
        self._network.settimeout(timeout)
        self._server.settimeout(None)
        self.filter, self._client, self._warn = filter, TLSSocket(self._network, filter), warn
        self._lock = native_lock()  # keeps the descriptors from being reused during a shutdown
        self._released, self._timeout = Wait(), timeout
        reset_on_fork(self, Relay._close)
        self.thread = BackgroundThread("velocity-relay", self._run)

    def release(self) -> None:
        """Call it when the server has closed the connection, or has handed it over."""
        self._released.end()
        if not self.filter.established:
            self._shut_down()

    def has_hung_up(self) -> bool:
        """Whether the client has closed its socket, which the server cannot poll itself."""
        with self._lock:
            return self._network.fileno() < 0 or self._client.readiness.has_hung_up()

    def _run(self) -> None:
        replies = None
        try:
            self._client.handshake()
            replies = BackgroundThread("velocity-relay", self._copy_replies)
            self._copy_requests()
        except ssl.SSLError as error:
            self._warn(without_internals(str(error)))
            self._linger()
        except OSError, RuntimeError:
            pass  # the client has disconnected, or no thread can be started
        finally:
            self._shut_down()
            if replies is not None:
                replies.join()
            self._close()

    def _copy_requests(self) -> None:
        while True:
            try:
                data = self._client.recv(CHUNK_SIZE)
            except TimeoutError:
                continue  # it is idle. After a keepalive failure, the next call returns the end
            if not data or self.has_hung_up():
                return
            with contextlib.suppress(ConnectionError):  # its last replies are still to be copied
                self._server.sendall(data)

    def _copy_replies(self) -> None:
        with contextlib.suppress(OSError):
            while data := self._server.recv(CHUNK_SIZE):
                self._client.sendall(data)
            self._network.shutdown(socket.SHUT_WR)
            self._released.wait(self._timeout)  # the server decides how long the client may read
        self._shut_down()

    def _linger(self) -> None:
        """Wait until the client closes. Closing with unread input would reset the connection, and
        the reset can overtake the alert.
        """
        end = time.monotonic() + LINGER
        with contextlib.suppress(OSError):
            self._network.shutdown(socket.SHUT_WR)
            self._network.settimeout(LINGER)
            while self._network.recv(CHUNK_SIZE) and time.monotonic() < end:
                pass

    def _shut_down(self) -> None:
        for each in (self._network, self._server):
            with self._lock:
                shut_down(each.shutdown)

    def _close(self) -> None:
        with self._lock:
            self._network.close()
            self._server.close()
