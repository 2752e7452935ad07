"""TLSConfig: the certificates with which two processes authenticate each other."""

from __future__ import annotations

import os
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from velocity._core.errors import ConfigError
from velocity.py.config.values import path_setting

if TYPE_CHECKING:
    import ssl  # slow to import, and most programs do not need it

    from velocity.py.tls.endpoint import TLSEndpoint


@dataclass(frozen=True)
class TLSConfig:
    """PEM files for mutual TLS 1.3.

    Each side presents `cert` and verifies the peer's certificate against `ca`. Each setting is also
    a read-only attribute.

    When the files change, new connections use the new certificates. If the new files are invalid,
    the previous certificates stay in use.

    Args:
        ca: Path of the trusted CA certificates.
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
        from velocity.py.tls.certificates import load_context  # imports ssl

        return load_context(self._paths(), server, self.check_hostname)

    def _paths(self) -> list[str]:
        return [os.fspath(each) for each in (self.ca, self.cert, self.key)]


def endpoint_of(tls: TLSConfig, server: bool) -> TLSEndpoint:
    """Load the files for VelocityDB's own connections. Raises ConfigError.

    Unlike an SSL context, the result reloads changed files, and its sockets support batching.
    """
    from velocity.py.tls.endpoint import TLSEndpoint  # imports ssl

    ca, cert, key = tls._paths()
    return TLSEndpoint(ca, cert, key, server, tls.check_hostname)


def tls_setting(tls: Any) -> TLSConfig | None:
    """Return `tls`, or raise ConfigError if it is neither a TLSConfig nor None."""
    if tls is not None and not isinstance(tls, TLSConfig):
        raise ConfigError(f"tls must be a TLSConfig or None, got {type(tls).__name__}")
    return tls
