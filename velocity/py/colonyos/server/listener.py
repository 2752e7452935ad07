"""The socket on which the server accepts clients."""

from __future__ import annotations

import socket
from collections.abc import Callable
from ssl import SSLContext

from velocity._core.errors import StorageError
from velocity.py.wire.addresses import host_and_port


class Listener(socket.socket):
    """A bound socket. Clients are refused until the server starts to listen."""

    def __init__(self, host: str, port: int, tls: Callable[[], SSLContext] | None = None) -> None:
        """`tls` returns the context for a new connection. Raises StorageError."""
        super().__init__(socket.AF_INET6 if ":" in host else socket.AF_INET)
        self.tls = tls
        self.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            self.bind((host, port))
        except OSError as error:
            self.close()
            text = f"cannot listen on {host_and_port((host, port))}: {error.strerror}"
            raise StorageError(error.errno, text) from None
        self.port: int = self.getsockname()[1]
