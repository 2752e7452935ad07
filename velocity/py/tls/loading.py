"""Makes SSL contexts from certificate files, with errors that name the file and its problem."""

import contextlib
import ssl
from collections.abc import Callable, Sequence
from typing import Any

from velocity._core.errors import ConfigError


def load_context(paths: Sequence[str], server: bool, check_hostname: bool) -> ssl.SSLContext:
    """Return a context for mutual TLS 1.3 from a CA, certificate and key. Raises ConfigError."""
    context = verifying_context(server, check_hostname)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    if server:
        context.options |= getattr(ssl, "OP_IGNORE_UNEXPECTED_EOF", 0)  # no close_notify is sent
        context.num_tickets = 0  # a resumed session would skip the certificate's validation
    ca, cert, key = paths
    for name, path in zip(("ca", "cert", "key"), paths):
        _use(f"tls.{name}: ", path, _read_file, path)  # OpenSSL does not report which is unreadable
    _use("tls.ca: ", ca, context.load_verify_locations, ca)
    _use("tls.key: ", key, context.load_cert_chain, cert, key, _no_password, cert="tls.cert")
    return context


def verifying_context(server: bool, check_hostname: bool) -> ssl.SSLContext:
    """Return an empty context that requires a certificate from its peer."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER if server else ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = check_hostname and not server
    context.verify_mode = ssl.CERT_REQUIRED
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN  # an intermediate CA can be the anchor
    return context


def presenting_context(cert: str, key: str, server: bool) -> ssl.SSLContext:
    """Return a context that presents a certificate and verifies none. Raises ConfigError."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER if server else ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    load_certificate(context, cert, key)
    return context


def load_certificate(context: ssl.SSLContext, cert: str, key: str) -> None:
    """Give a context its own certificate. Raises ConfigError."""
    for path in (cert, key):
        _use("", path, _read_file, path)
    _use("", key, context.load_cert_chain, cert, key, _no_password, cert=cert)


def contents_of(paths: Sequence[str]) -> dict[str, bytes]:
    """An unreadable file counts as empty. Loading it reports the cause."""
    contents = dict.fromkeys(paths, b"")
    for path in paths:
        with contextlib.suppress(OSError):
            contents[path] = _read_file(path)
    return contents


def _read_file(path: str) -> bytes:
    with open(path, "rb") as file:
        return file.read()


def _use[T](prefix: str, path: str, load: Callable[..., T], *args: Any, cert: str = "") -> T:
    """Run `load`, and explain its failure. If it loads a key, `cert` names the certificate."""
    try:
        return load(*args)
    except _Encrypted:
        raise ConfigError(
            f"{prefix}{path} is encrypted, which is not supported. Store the key without a "
            "password, in a file that only its owner can read"
        ) from None
    except OSError as error:  # also ssl.SSLError
        if getattr(error, "reason", None) in ("KEY_VALUES_MISMATCH", "NO_CERTIFICATE_ASSIGNED"):
            problem = f"{path} is not the private key of {cert}"
        elif error.filename:
            problem = f"cannot read {path}: {error.strerror}"
        elif cert:  # OpenSSL loads the key and the certificate in one call
            problem = f"{path} is not a PEM private key, or {cert} is not a PEM certificate"
        else:
            problem = f"{path} contains no valid PEM certificate"
        raise ConfigError(f"{prefix}{problem}") from None


class _Encrypted(Exception):
    """The key is encrypted, so OpenSSL would prompt for a password on the terminal."""


def _no_password() -> str:
    raise _Encrypted
