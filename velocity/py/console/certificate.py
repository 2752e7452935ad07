"""The TLS certificate of an HTTP server, which is reloaded when its files change."""

from __future__ import annotations

import logging
import socket
import ssl
import threading
from contextlib import suppress
from pathlib import Path

from velocity._core.errors import ConfigError
from velocity.py.tls.endpoint import load_https_context

logger = logging.getLogger("velocity")


class Certificate:
    """A certificate and its key. Browsers present no certificate, so it has no CA. Thread-safe."""

    def __init__(self, cert: str, key: str, server: str) -> None:
        """Raises ConfigError if the files are unreadable or invalid. `server` is for messages."""
        self._cert, self._key, self._server = cert, key, server
        self._lock = threading.Lock()
        self._seen = self._contents()
        self._context = self._load()

    def context(self) -> ssl.SSLContext:
        """Return the context for a new connection."""
        self.reload()
        return self._context

    def wrap(self, connection: socket.socket) -> socket.socket:
        """Add TLS to an accepted connection. The handshake runs on its first read."""
        return self.context().wrap_socket(
            connection, server_side=True, do_handshake_on_connect=False
        )

    def reload(self) -> None:
        """Load the files if they have changed. If they are invalid, keep the previous ones."""
        with self._lock:
            contents = self._contents()
            if contents == self._seen:
                return
            self._seen = contents
            try:
                self._context = self._load()
            except ConfigError as error:
                why = str(error).removeprefix(f"{self._server}: ")
                logger.warning("%s: the previous certificate stays in use: %s", self._server, why)

    def _contents(self) -> list[bytes] | None:
        with suppress(OSError):  # _load reports it
            return [Path(each).read_bytes() for each in (self._cert, self._key)]
        return None

    def _load(self) -> ssl.SSLContext:
        return load_https_context(self._cert, self._key, self._server)
