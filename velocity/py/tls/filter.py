"""TLS as a byte filter: the core's, or one on the `ssl` module where that cannot be used."""

import _ssl
import os
import ssl
from typing import Any

from velocity._core.engine import TLSFilter, load_openssl
from velocity._core.errors import ConfigError
from velocity.py.platform.process import SYSTEM_OPENSSL
from velocity.py.runtime.threads import native_lock
from velocity.py.tls.errors import REVOKED
from velocity.py.tls.pem import Serial, certificates_in

RECORD_SIZE = 16 << 10  # maximum plaintext bytes in a TLS record
VERSIONS = "OpenSSL 1.1.1, 3 or 4"  # that the core accepts


def core_has_tls() -> bool:
    """Load the copy of OpenSSL that `ssl` uses, or else the system's. Return whether one loaded."""
    if (chosen := os.environ.get("VELOCITY_OPENSSL")) == "none":
        return False
    own = getattr(_ssl, "__file__", None)  # None: it is part of the program
    paths = [chosen] if chosen else [own, *SYSTEM_OPENSSL]
    loaded = any(load_openssl(None if each is None else os.fsencode(each)) for each in paths)
    if chosen and not loaded:
        raise ConfigError(
            f"VELOCITY_OPENSSL must be 'none' or the libssl of {VERSIONS}, got {chosen!r}"
        )
    return loaded


class PythonFilter:
    """The TLS state of a connection. It does no I/O and keeps no plaintext. Thread-safe.

    `host` is the server's name, or None on the server's side. The `revoked` certificates are
    refused even if the context accepts them.
    """

    def __init__(
        self, context: ssl.SSLContext, host: str | None, revoked: frozenset[Serial] = frozenset()
    ) -> None:
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._revoked = revoked
        self._tls = context.wrap_bio(self._incoming, self._outgoing, host is None, host or None)
        self._lock = native_lock()
        self._end: ssl.SSLError | None = None
        self.established = False  # the handshake is complete

    def is_open(self) -> bool:
        """Return False after the peer's close_notify. Raises the error that `decrypt` has met."""
        if self._end is None or isinstance(self._end, ssl.SSLZeroReturnError):
            return self._end is None
        raise self._end

    def decrypt(self, records: bytes) -> bytes:
        """Advance the handshake, and return the contents of the complete and valid records."""
        parts = []
        with self._lock:
            self._incoming.write(records)
            try:
                if not self.established:
                    self._tls.do_handshake()
                    self._check_revocation()
                    self.established = True
                while self._incoming.pending:
                    if not (part := self._tls.read(RECORD_SIZE)):
                        raise ssl.SSLZeroReturnError
                    parts.append(part)
            except ssl.SSLWantReadError:
                pass
            except ssl.SSLError as error:
                self._end = error
        return b"".join(parts)

    def _check_revocation(self) -> None:
        """Refuse a peer with a revoked certificate anywhere in its chain.

        OpenSSL's own check would also refuse every certificate whose issuer has no current list,
        such as those of a CA that has just been added, and `ssl` cannot relax that.
        """
        if not self._revoked or (own := self._tls.getpeercert(binary_form=True)) is None:
            return
        chain = self._tls.get_verified_chain() or [own]  # a resumed session has no chain
        found = certificates_in("".join(map(ssl.DER_cert_to_PEM_cert, chain)).encode())
        if len(found) < len(chain) or any(each.serial in self._revoked for each in found):
            error = ssl.SSLCertVerificationError(ssl.SSL_ERROR_SSL, "certificate revoked")
            error.verify_code, error.verify_message = REVOKED, "certificate revoked"
            raise error

    def encrypt(self, plain: bytes) -> bytes:
        """Return the bytes to send: handshake messages and alerts, then the data."""
        with self._lock:
            if plain:
                self._tls.write(plain)
            return self._outgoing.read()

    def peer_names(self) -> list[str]:
        """Return the common names of the peer's certificate, or else its DNS alternative names."""
        with self._lock:
            certificate: dict[str, Any] = self._tls.getpeercert() or {}
        subject = [pair for part in certificate.get("subject", ()) for pair in part]
        return [value for key, value in subject if key == "commonName"] or [
            value for key, value in certificate.get("subjectAltName", ()) if key == "DNS"
        ]

    def peer_hosts(self) -> list[str]:
        """Return the host names and IP addresses that the peer's certificate lists."""
        with self._lock:
            certificate: dict[str, Any] = self._tls.getpeercert() or {}
        names = certificate.get("subjectAltName", ())
        return [value.strip() for key, value in names if key in ("DNS", "IP Address")]


Filter = TLSFilter | PythonFilter
