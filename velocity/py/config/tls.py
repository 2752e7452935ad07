"""TLSConfig: the certificates with which two processes authenticate each other."""

from __future__ import annotations

import os
from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from velocity._core.errors import ConfigError
from velocity.py.config.settings import path_setting

if TYPE_CHECKING:
    import ssl  # slow to import, and most programs do not need it


@dataclass(frozen=True)
class TLSConfig:
    """PEM files for mutual TLS 1.3.

    Each side presents `cert` and verifies the peer's certificate against `ca`. Each setting is also
    a read-only attribute.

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
        import ssl

        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER if server else ssl.PROTOCOL_TLS_CLIENT)
        context.minimum_version = ssl.TLSVersion.TLSv1_3
        context.check_hostname = self.check_hostname and not server
        context.verify_mode = ssl.CERT_REQUIRED
        if server:
            # A stopping server shuts down reading, and must still be able to send its notice.
            # Frames carry their length, so a truncation is detected without close_notify.
            context.options |= getattr(ssl, "OP_IGNORE_UNEXPECTED_EOF", 0)
        for name in ("ca", "cert", "key"):
            _use(name, getattr(self, name), _read, getattr(self, name))
        _use("ca", self.ca, context.load_verify_locations, self.ca)
        _use("key", self.key, context.load_cert_chain, self.cert, self.key, _no_password)
        return context


def tls_setting(tls: Any) -> TLSConfig | None:
    """Return `tls`, or raise ConfigError if it is neither a TLSConfig nor None."""
    if tls is not None and not isinstance(tls, TLSConfig):
        raise ConfigError(f"tls must be a TLSConfig or None, got {type(tls).__name__}")
    return tls


def _use(name: str, path: Any, load: Callable[..., object], *args: Any) -> None:
    try:
        load(*args)
    except _Encrypted:
        raise ConfigError(
            f"tls.{name}: {path} is encrypted, which is not supported. Store the key without a "
            "password, in a file that only its owner can read"
        ) from None
    except OSError as error:  # also ssl.SSLError
        if getattr(error, "reason", None) == "KEY_VALUES_MISMATCH":
            problem = f"{path} is not the private key of tls.cert"
        elif error.filename:
            problem = f"cannot read {path}: {error.strerror}"
        elif name == "key":  # OpenSSL loads the key and the certificate in one call
            problem = f"{path} is not a PEM private key, or tls.cert is not a PEM certificate"
        else:
            problem = f"{path} contains no valid PEM certificate"
        raise ConfigError(f"tls.{name}: {problem}") from None


def _read(path: Any) -> None:
    with open(path, "rb"):
        pass


class _Encrypted(Exception):
    """The key is encrypted, so OpenSSL would prompt for a password on the terminal."""


def _no_password() -> str:
    raise _Encrypted
