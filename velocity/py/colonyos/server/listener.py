"""The socket on which the server accepts clients."""

import socket
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from ssl import SSLContext

from velocity._core.errors import StorageError
from velocity.py.wire.addresses import host_and_port
from velocity.py.wire.tcp import configure_tcp


class BoundSocket(socket.socket):
    """A bound socket. Clients are refused until the server starts to listen."""

    def __init__(self, host: str, port: int, tls: Callable[[], SSLContext] | None = None) -> None:
        """`tls` returns the context for a new connection. Raises StorageError."""
        super().__init__(socket.AF_INET6 if ":" in host else socket.AF_INET)
        self.tls = tls
        self._address = host_and_port((host, port))
        with self._closed_on_error():
            self.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            configure_tcp(self)  # accepted connections inherit its options
            self.bind((host, port))
        self.port: int = self.getsockname()[1]

    def start(self, backlog: int) -> None:
        """Raises StorageError if another server has begun to listen on the port meanwhile."""
        with self._closed_on_error():
            self.listen(backlog)
        self.setblocking(False)

    @contextmanager
    def _closed_on_error(self) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            self.close()
            text = f"cannot listen on {self._address}: {error.strerror}"
            raise StorageError(error.errno, text) from None
