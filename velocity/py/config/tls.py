"""TLSConfig: the certificates with which two processes authenticate each other."""

from __future__ import annotations

import os
from dataclasses import dataclass
from types import MethodType
from typing import TYPE_CHECKING, Any

from velocity._core.errors import ConfigError
from velocity.py.config.values import path_setting
from velocity.py.tls.holder import CLIENT, Holder, server_at

if TYPE_CHECKING:
    import ssl  # slow to import, and most programs do not need it

    from velocity.py.tls.endpoint import TLSEndpoint


@dataclass(frozen=True)
class TLSConfig:
    """PEM files for mutual TLS 1.3.

    Each side presents `cert` and verifies the peer's certificate against `ca`. Each setting is also
    a read-only attribute.

    When the files change, new connections use the new certificates. If the new files are invalid,
    or peers would refuse them, the previous certificates stay in use.

    For other settings, override `for_server` or `for_client` in a subclass. An override is called
    for each new connection, which then uses the context that it returns.

    Args:
        ca: Path of the trusted CA certificates, root or intermediate, and of any revocation lists.
        cert: Path of this side's certificate, with its chain up to `ca`.
        key: Path of the certificate's private key, which must not be encrypted.
        check_hostname: As a client, reject a server whose certificate does not match its host name.
            Default: `True`.

    Raises:
        ConfigError: `ca`, `cert` or `key` is not a path.
    """

    ca: str | os.PathLike[str]
    cert: str | os.PathLike[str]
    key: str | os.PathLike[str]
    check_hostname: bool = True

    def __post_init__(self) -> None:
        for name in ("ca", "cert", "key"):
            path_setting(f"tls.{name}", getattr(self, name))

    def for_server(self) -> ssl.SSLContext:
        """Load the files and return an SSL context for a server.

        Raises:
            ConfigError: A file is unreadable or invalid, or the key is encrypted or does not match
                the certificate.
        """
        return self._context(server=True)

    def for_client(self) -> ssl.SSLContext:
        """Load the files and return an SSL context for a client.

        Raises:
            ConfigError: A file is unreadable or invalid, or the key is encrypted or does not match
                the certificate.
        """
        return self._context(server=False)

    def _context(self, server: bool) -> ssl.SSLContext:
        from velocity.py.tls.loading import load_context  # imports ssl

        return load_context(self._paths(), server, self.check_hostname)

    def _paths(self) -> list[str]:
        return [os.fspath(each) for each in (self.ca, self.cert, self.key)]


_OWN_METHODS = dict(vars(TLSConfig))  # as they were before anything could replace them


def is_overridden(tls: TLSConfig, server: bool) -> bool:
    """Return whether code other than TLSConfig's takes part in making the context of this side."""
    names = "for_server" if server else "for_client", "_context"
    return any(getattr(tls, name) != MethodType(_OWN_METHODS[name], tls) for name in names)


def endpoint_of(tls: TLSConfig, server: bool, holder: Holder | None = None) -> TLSEndpoint:
    """Load the files for VelocityDB's own connections. Raises ConfigError.

    Unlike an SSL context, the result reloads changed files, and its sockets support batching.
    """
    from velocity.py.tls.endpoint import TLSEndpoint  # imports ssl

    holder = holder or (server_at() if server else CLIENT)
    if not tls.check_hostname:
        holder = holder._replace(hosts=None)
    method = tls.for_server if server else tls.for_client
    override = method if is_overridden(tls, server) else None
    return TLSEndpoint(tls._paths(), holder, server, tls.check_hostname, override)


def tls_setting(tls: Any) -> TLSConfig | None:
    """Return `tls`, or raise ConfigError if it is neither a TLSConfig nor None."""
    if tls is not None and not isinstance(tls, TLSConfig):
        raise ConfigError(f"tls must be a TLSConfig or None, got {type(tls).__name__}")
    return tls
