"""Keeps the certificate files in use, and reloads them when they change.

The files are compared with the loaded ones before each handshake, so no thread watches them.
Established connections are not affected by a reload.
"""

import os
import ssl
import time
import weakref
from abc import ABC, abstractmethod
from collections.abc import Mapping
from typing import Any

from velocity._core.errors import ConfigError
from velocity._core.loggers import logger
from velocity.py.runtime.threads import native_lock
from velocity.py.tls.holder import Holder, server_at
from velocity.py.tls.loading import contents_of, presenting_context
from velocity.py.tls.pem import require_cryptography
from velocity.py.tls.renewal import Credentials, check_renewal

RETRY_INTERVAL = 1.0  # seconds between the handshakes that try rejected files again


class Certificates[T](ABC):
    """The context of the newest usable version of some files. Thread-safe.

    The files are an optional `ca`, a certificate and its key.

    Attributes:
        current: The context in use.
        error: Why the current files are not in use, or None.
    """

    _has_other_sources = False  # whether `_load` may depend on more than the files

    def __init__(self, holder: Holder, *paths: str) -> None:
        """Load the files. Raises ConfigError."""
        require_cryptography()
        self._holder = holder
        self._paths = [os.path.abspath(each) for each in paths]  # the working directory may change
        self._seen = contents_of(self._paths)
        self.current = self._load(*paths)
        self._credentials = Credentials(self._paths, self._seen, holder)
        self.error: str | None = None
        self._retry_at = 0.0
        with _lock:
            _in_use.add(self)

    @abstractmethod
    def _load(self, *paths: str) -> T:
        """Raises ConfigError."""

    @abstractmethod
    def _describe(self, problem: ConfigError) -> str:
        """Return the warning about a failed reload."""

    @property
    def loaded(self) -> Mapping[str, bytes]:
        """The contents of the files in use, by absolute path."""
        return self._credentials.contents

    def context(self, retries_now: bool = False) -> T:
        """Return the context for a new connection. Unusable files leave the previous one in use."""
        found = contents_of(self._paths)
        if self.error is None:
            is_due = self._has_other_sources
        else:  # a certificate can become valid with time
            is_due = retries_now or time.monotonic() >= self._retry_at
        if is_due or found != self._seen:
            self._reload(found)
        return self.current

    def _reload(self, found: dict[str, bytes]) -> None:
        """Use the files or record their error. No lock is held while the user's code may run."""
        error = None
        try:
            context, credentials = self._load(*self._paths), self._checked(found)
        except ConfigError as problem:
            error = self._describe(problem)
        with _lock:
            if contents_of(self._paths) != found:
                return  # the attempt may have read a mixture of two versions
            # A node uses the same files several times, and only the first user logs.
            logged = any(each._seen == found and each.error == error for each in _in_use)
            if error is None:
                self.current, self._credentials = context, credentials
            self.error, self._retry_at = error, time.monotonic() + RETRY_INTERVAL
            self._seen = found
        if error is not None and not logged:
            logger.warning("%s", error)
        elif not logged:
            logger.info("reloaded the TLS certificates %s", " and ".join(self._paths[-2::-1]))

    def _checked(self, found: dict[str, bytes]) -> Credentials:
        """Raises ConfigError if peers would refuse these files."""
        old = self._credentials
        if found == old.contents:
            return old
        new = Credentials(self._paths, found, self._holder)
        check_renewal(old, new, self._holder)
        return new


class HTTPSCertificate(Certificates[ssl.SSLContext]):
    """That of an HTTP server on `host`, whose clients present none. Messages call it `server`.

    `ca` has the CAs that the clients are expected to trust. It serves only to check renewals.
    """

    def __init__(
        self, cert: str, key: str, server: str, host: str = "", ca: str | None = None
    ) -> None:
        self._server = server
        try:
            super().__init__(server_at(host), *filter(None, [ca]), cert, key)
        except ConfigError as error:
            raise ConfigError.from_error(error, f"{server}: ") from None

    def _load(self, *paths: str) -> ssl.SSLContext:
        *_, cert, key = paths
        context = presenting_context(cert, key, server=True)
        # One ticket lets a proxy resume its session. OpenSSL's second one would add to the cost of
        # every handshake, and clients such as pycolonies make one per request and never resume.
        context.num_tickets = 1
        return context

    def _describe(self, problem: ConfigError) -> str:
        return f"{self._server}: the previous certificate stays in use: {problem}"


_in_use: weakref.WeakSet[Certificates[Any]] = weakref.WeakSet()
_lock = native_lock()  # guards _in_use, and the changes of its members


def reload_certificates() -> list[Certificates[Any]]:
    """Load the changed files of this process now, and return all its certificates."""
    with _lock:
        in_use = list(_in_use)
    for each in in_use:
        each.context(retries_now=True)
    return in_use
