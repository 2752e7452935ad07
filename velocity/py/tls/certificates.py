"""Loads certificate files, and reloads them when they change.

The files are compared with the loaded ones before each handshake, so no thread watches them.
Established connections are not affected by a reload.
"""

from __future__ import annotations

import contextlib
import os
import ssl
import weakref
from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from typing import Any, Generic, TypeVar

from velocity._core.errors import ConfigError
from velocity._core.loggers import logger
from velocity.py.runtime.threads import native_lock

T = TypeVar("T")


class Certificates(ABC, Generic[T]):
    """The context of the newest valid version of some files, the last being a key. Thread-safe.

    Attributes:
        loaded: The contents of the files in use, by absolute path.
        error: Why the current files are not in use, or None.
    """

    def __init__(self, *paths: str) -> None:
        """Load the files. Raises ConfigError."""
        self._paths = [os.path.abspath(each) for each in paths]  # the working directory may change
        self.loaded = self._seen = _contents(self._paths)
        self._context = self._load(*paths)
        self.error: str | None = None
        with _lock:
            _in_use.add(self)

    @abstractmethod
    def _load(self, *paths: str) -> T:
        """Raises ConfigError."""

    @abstractmethod
    def _describe(self, problem: ConfigError) -> str:
        """Return the warning about a failed reload."""

    def context(self) -> T:
        """Return the context for a new connection. Invalid files leave the previous one in use."""
        with _lock:
            found = _contents(self._paths)
            if found == self._seen or not self._reload(found):
                return self._context
            # A node uses the same files several times, and only the first user logs.
            logged = any(each._seen == found for each in _in_use)
            self._seen, error = found, self.error
        if error is not None and not logged:
            logger.warning("%s", error)
        elif not logged:
            logger.info("reloaded the TLS certificates %s", " and ".join(self._paths[-2::-1]))
        return self._context

    def _reload(self, found: dict[str, bytes]) -> bool:
        """Use the files or record their error. Return False if they changed during the attempt."""
        try:
            context, loaded, error = self._load(*self._paths), found, None
        except ConfigError as problem:
            context, loaded, error = self._context, self.loaded, self._describe(problem)
        if unchanged := _contents(self._paths) == found:
            self._context, self.loaded, self.error = context, loaded, error
        return unchanged


class HTTPSCertificate(Certificates[ssl.SSLContext]):
    """That of an HTTP server, whose clients present none. `server` is its name in messages."""

    def __init__(self, cert: str, key: str, server: str) -> None:
        self._server = server
        try:
            super().__init__(cert, key)
        except ConfigError as error:
            raise ConfigError.from_error(error, f"{server}: ") from None

    def _load(self, *paths: str) -> ssl.SSLContext:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        for path in paths:
            _use("", path, _read_file, path)
        _use("", paths[1], context.load_cert_chain, *paths, _no_password, cert=paths[0])
        return context

    def _describe(self, problem: ConfigError) -> str:
        return f"{self._server}: the previous certificate stays in use: {problem}"


_in_use: weakref.WeakSet[Certificates[Any]] = weakref.WeakSet()
_lock = native_lock()  # guards _in_use and reloads


def reload_certificates() -> list[Certificates[Any]]:
    """Load the changed files of this process now, and return all its certificates."""
    with _lock:
        in_use = list(_in_use)
    for each in in_use:
        each.context()
    return in_use


def load_context(paths: Sequence[str], server: bool, check_hostname: bool) -> ssl.SSLContext:
    """Return a context for mutual TLS 1.3 from a CA, certificate and key. Raises ConfigError."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER if server else ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.check_hostname = check_hostname and not server
    context.verify_mode = ssl.CERT_REQUIRED
    if server:  # clients send no close_notify
        context.options |= getattr(ssl, "OP_IGNORE_UNEXPECTED_EOF", 0)
    ca, cert, key = paths
    for name, path in zip(("ca", "cert", "key"), paths):
        _use(f"tls.{name}: ", path, _read_file, path)  # OpenSSL does not report which is unreadable
    _use("tls.ca: ", ca, context.load_verify_locations, ca)
    _use("tls.key: ", key, context.load_cert_chain, cert, key, _no_password, cert="tls.cert")
    return context


def _contents(paths: Sequence[str]) -> dict[str, bytes]:
    """An unreadable file counts as empty. Loading it reports the cause."""
    contents = dict.fromkeys(paths, b"")
    for path in paths:
        with contextlib.suppress(OSError):
            contents[path] = _read_file(path)
    return contents


def _read_file(path: str) -> bytes:
    with open(path, "rb") as file:
        return file.read()


def _use(prefix: str, path: str, load: Callable[..., T], *args: Any, cert: str = "") -> T:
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
