"""One side of mutual TLS connections.

The core can apply only what it is given: the three files without revocation lists, and whether to
check the host name. Any other context uses the `ssl` module, and on a server the relay.
"""

import os
import socket
import ssl
from collections.abc import Callable
from typing import NamedTuple, cast

from velocity._core.engine import TLSContext
from velocity._core.errors import ConfigError
from velocity.py.tls.certificates import Certificates
from velocity.py.tls.errors import without_internals
from velocity.py.tls.filter import VERSIONS, Filter, PythonFilter, core_has_tls
from velocity.py.tls.holder import Holder
from velocity.py.tls.loading import contents_of, load_context
from velocity.py.tls.pem import Serial, revoked_in
from velocity.py.tls.socket import TLSSocket


class PythonContext(NamedTuple):
    """The arguments of a PythonFilter."""

    settings: ssl.SSLContext
    revoked: frozenset[Serial]


Context = TLSContext | PythonContext


class TLSEndpoint(Certificates[Context]):
    """Secures the connections of a server or a client. Raises ConfigError.

    `override` is the user's replacement for loading the files. What it reads is unknown, so it is
    called for each connection.
    """

    def __init__(
        self,
        paths: list[str],
        holder: Holder,
        server: bool,
        check_hostname: bool,
        override: Callable[[], object] | None,
    ) -> None:
        self._server, self._check_hostname = server, check_hostname
        self._override, self._has_other_sources = override, override is not None
        self._core_has_tls = core_has_tls()
        super().__init__(holder, *paths)

    def _load(self, *paths: str) -> Context:
        revoked = revoked_in(contents_of(paths[:1])[paths[0]])
        if self._override is not None:
            return PythonContext(self._overridden(self._override), revoked)
        context = load_context(paths, self._server, self._check_hostname)  # explains any mistake
        if revoked or not self._core_has_tls:
            return PythonContext(context, revoked)
        ca, cert, key = map(os.fsencode, paths)
        try:
            return TLSContext(ca, cert, key, context.security_level, self._check_hostname)
        except ssl.SSLError as error:
            raise ConfigError(f"tls: cannot load {paths[1]}: {error}") from None

    def _overridden(self, override: Callable[[], object]) -> ssl.SSLContext:
        name = "tls.for_server()" if self._server else "tls.for_client()"
        try:
            context = override()
        except ConfigError:
            raise
        except Exception as error:
            cause = without_internals(str(error))
            raise ConfigError(f"{name} raised {type(error).__name__}: {cause}") from error
        if not isinstance(context, ssl.SSLContext):
            raise ConfigError(f"{name} must return an ssl.SSLContext, got {type(context).__name__}")
        other_side = ssl.PROTOCOL_TLS_CLIENT if self._server else ssl.PROTOCOL_TLS_SERVER
        if context.protocol == other_side:
            raise ConfigError(f"{name} must not return a context with {other_side.name}")
        return context

    def _describe(self, problem: ConfigError) -> str:
        return (
            f"cannot reload the TLS certificates, so the previous ones stay in use ({problem}). "
            "Fix the files"
        )

    def relay_check(self) -> str:
        """Return a server's health check `tls`: whether new connections use the relay, and why."""
        if not isinstance(self.current, PythonContext):
            return "ok"
        relayed = "connections use the TLS relay, which is slower, because"
        if self._override is not None:
            return f"ok: {relayed} tls.for_server() is overridden"
        if self.current.revoked:
            return f"ok: {relayed} tls.ca has a revocation list"
        if os.environ.get("VELOCITY_OPENSSL") == "none":
            return f"ok: {relayed} VELOCITY_OPENSSL is 'none'"
        return (
            f"warning: {relayed} the core cannot load {VERSIONS}. Set VELOCITY_OPENSSL to the path "
            "of its libssl, or to 'none'"
        )

    def wrap_socket(self, sock: socket.socket, server_hostname: str | None = None) -> socket.socket:
        """Perform the handshake, and return a TLSSocket that owns `sock`. A failure closes it."""
        try:
            host = None if self._server else server_hostname or ""
            secured = TLSSocket(sock, self.new_filter(self.context(), host))
            secured.handshake()
        except BaseException:
            sock.close()
            raise
        return cast(socket.socket, secured)

    def new_filter(self, context: Context, host: str | None = None) -> Filter:
        """Return the filter for a new connection. `host` is None on the server's side."""
        settings = context.settings if isinstance(context, PythonContext) else None
        checks_host = self._check_hostname if settings is None else settings.check_hostname
        if host == "" and checks_host:  # `ssl` would skip the check
            raise ValueError("check_hostname requires server_hostname")
        if isinstance(context, PythonContext):
            return PythonFilter(context.settings, host, context.revoked)
        return context.accept() if host is None else context.connect(host.encode("idna"))
