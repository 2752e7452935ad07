"""One side of TLS connections, which follows its certificate files.

The files are compared with the loaded ones before each handshake, so no thread watches them.
Established connections are not affected by a reload.
"""

from __future__ import annotations

import logging
import os
import socket
import ssl
import weakref
from collections.abc import Callable
from typing import Any, NamedTuple, TypeVar, cast

from velocity._core.errors import ConfigError
from velocity.py.runtime.threads import native_lock
from velocity.py.tls.socket import TLSSocket

logger = logging.getLogger("velocity")

T = TypeVar("T")


class Files(NamedTuple):
    """The paths of a TLSConfig."""

    ca: str
    cert: str
    key: str


class TLSEndpoint:
    """Secures the connections of a server or a client with the newest valid certificates.

    Attributes:
        loaded: The contents of the files in use, by absolute path.
        error: Why the current files are not in use, or None.
    """

    def __init__(self, files: Files, server: bool, check_hostname: bool) -> None:
        """Load the files. Raises ConfigError."""
        self._files = Files(*map(os.path.abspath, files))  # the working directory may change
        self._server, self._check_hostname = server, check_hostname
        contents = _read(files)
        self._seen: list[bytes] | str = contents  # or why the files are unreadable
        self._context = load_context(files, server, check_hostname)
        self.loaded = dict(zip(self._files, contents))
        self.error: str | None = None
        with _lock:
            _endpoints.add(self)

    def wrap_socket(
        self, sock: socket.socket, server_side: bool = False, server_hostname: str | None = None
    ) -> socket.socket:
        """Perform the handshake, and return a TLSSocket that owns `sock`."""
        self.refresh()
        return cast(socket.socket, TLSSocket(self._context, sock, server_side, server_hostname))

    def refresh(self) -> None:
        """Load the files if they have changed. If they are invalid, keep the previous ones."""
        with _lock:
            found = _contents(self._files)
            if found == self._seen or not self._reload(found):
                return
            # A node has several endpoints for the same files, and only the first one logs.
            logged = any(each._files == self._files and each._seen == found for each in _endpoints)
            self._seen, error = found, self.error
        if logged:
            return
        if error is None:
            logger.info("reloaded the TLS certificates %s and %s", self._files.cert, self._files.ca)
        else:
            logger.warning("%s", error)

    def _reload(self, found: list[bytes] | str) -> bool:
        """Use the files or record their error. Return False if they changed during the attempt."""
        context, problem = None, found
        if isinstance(found, list):
            try:
                context = load_context(self._files, self._server, self._check_hostname)
            except ConfigError as error:
                problem = str(error)
        if _contents(self._files) != found:
            return False
        if context is not None and isinstance(found, list):
            self._context, self.loaded, self.error = context, dict(zip(self._files, found)), None
        else:
            self.error = (
                f"cannot reload the TLS certificates, so the previous ones stay in use ({problem})"
                ". Fix the files"
            )
        return True


_endpoints: weakref.WeakSet[TLSEndpoint] = weakref.WeakSet()
_lock = native_lock()  # guards _endpoints and reloads


def refreshed_endpoints() -> list[TLSEndpoint]:
    """Refresh all endpoints of this process, and return them."""
    with _lock:
        endpoints = list(_endpoints)
    for endpoint in endpoints:
        endpoint.refresh()
    return endpoints


def load_context(files: Files, server: bool, check_hostname: bool) -> ssl.SSLContext:
    """Return a context for mutual TLS 1.3. Raises ConfigError."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER if server else ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.check_hostname = check_hostname and not server
    context.verify_mode = ssl.CERT_REQUIRED
    if server:  # clients send no close_notify
        context.options |= getattr(ssl, "OP_IGNORE_UNEXPECTED_EOF", 0)
    _read(files)  # OpenSSL does not report which file is unreadable
    _use("tls.ca", files.ca, context.load_verify_locations, files.ca)
    _use("tls.key", files.key, _load_chain, context, files.cert, files.key, cert="tls.cert")
    return context


def load_https_context(cert: str, key: str, server: str) -> ssl.SSLContext:
    """Return a context that requires no client certificate. Raises ConfigError for `server`."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    for path in (cert, key):
        _use(server, path, _read_file, path)
    _use(server, key, _load_chain, context, cert, key, cert=cert)
    return context


def _load_chain(context: ssl.SSLContext, cert: str, key: str) -> None:
    context.load_cert_chain(cert, key, _no_password)


def _contents(files: Files) -> list[bytes] | str:
    """Return the contents of the files, or why they are unreadable."""
    try:
        return _read(files)
    except ConfigError as error:
        return str(error)


def _read(files: Files) -> list[bytes]:
    return [_use(f"tls.{name}", path, _read_file, path) for name, path in files._asdict().items()]


def _read_file(path: str) -> bytes:
    with open(path, "rb") as file:
        return file.read()


def _use(name: str, path: str, load: Callable[..., T], *args: Any, cert: str = "") -> T:
    """Run `load`, and explain its failure. If it loads a key, `cert` names the certificate."""
    try:
        return load(*args)
    except _Encrypted:
        raise ConfigError(
            f"{name}: {path} is encrypted, which is not supported. Store the key without a "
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
        raise ConfigError(f"{name}: {problem}") from None


class _Encrypted(Exception):
    """The key is encrypted, so OpenSSL would prompt for a password on the terminal."""


def _no_password() -> str:
    raise _Encrypted
