"""One side of mutual TLS connections."""

from __future__ import annotations

import os
import socket
import ssl
from typing import cast

from velocity._core.engine import TLSContext
from velocity._core.errors import ConfigError
from velocity.py.tls.certificates import Certificates, load_context
from velocity.py.tls.filter import Filter, PythonFilter, core_has_tls
from velocity.py.tls.socket import TLSSocket


class TLSEndpoint(Certificates[TLSContext | ssl.SSLContext]):
    """Secures the connections of a server or a client. Raises ConfigError."""

    def __init__(self, ca: str, cert: str, key: str, server: bool, check_hostname: bool) -> None:
        self._server, self._check_hostname = server, check_hostname
        self.in_core = core_has_tls()
        super().__init__(ca, cert, key)

    def _load(self, *paths: str) -> TLSContext | ssl.SSLContext:
        context = load_context(paths, self._server, self._check_hostname)  # explains any mistake
        if not self.in_core:
            if self._server:
                context.num_tickets = 0  # a resumed session would skip the certificate's validation
            return context
        ca, cert, key = map(os.fsencode, paths)
        try:
            return TLSContext(ca, cert, key, context.security_level, self._check_hostname)
        except ssl.SSLError as error:
            raise ConfigError(f"tls: cannot load {paths[1]}: {error}") from None

    def _describe(self, problem: ConfigError) -> str:
        return (
            f"cannot reload the TLS certificates, so the previous ones stay in use ({problem}). "
            "Fix the files"
        )

    def new_filter(self, server_hostname: str | None = None) -> Filter:
        """Return the filter for a new connection."""
        host, context = None if self._server else server_hostname or "", self.context()
        if host == "" and self._check_hostname:  # `ssl` would skip the check
            raise ValueError("check_hostname requires server_hostname")
        if isinstance(context, ssl.SSLContext):
            return PythonFilter(context, host)
        return context.accept() if host is None else context.connect(host.encode("idna"))

    def wrap_socket(self, sock: socket.socket, server_hostname: str | None = None) -> socket.socket:
        """Perform the handshake, and return a TLSSocket that owns `sock`. A failure closes it."""
        try:
            secured = TLSSocket(sock, self.new_filter(server_hostname))
            secured.handshake()
        except BaseException:
            sock.close()
            raise
        return cast(socket.socket, secured)
