"""Reads certificates and revocation lists with `cryptography`, which is slow to import.

It verifies nothing. Its input is a configured file, or a chain that OpenSSL has verified.
"""

from __future__ import annotations

import re
import warnings
from datetime import datetime
from functools import lru_cache
from importlib.util import find_spec
from typing import TYPE_CHECKING, NamedTuple

from velocity._core.errors import ConfigError
from velocity.py.runtime.extras import missing_extra

if TYPE_CHECKING:
    from cryptography import x509

# The library reads only the first list of a file, and rejects a bundle for one invalid certificate.
_CERTIFICATE = re.compile(rb"-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----")
_CRL = re.compile(rb"-----BEGIN X509 CRL-----[^-]*-----END X509 CRL-----")

type Name = tuple[tuple[x509.ObjectIdentifier, str], ...]


class Serial(NamedTuple):
    """Identifies a certificate in a revocation list."""

    issuer: Name
    number: int


class Certificate(NamedTuple):
    """It is valid from `start` to `end`."""

    pem: str
    serial: Serial
    subject: Name
    start: datetime
    end: datetime

    @property
    def issuer(self) -> Name:
        return self.serial.issuer


def require_cryptography() -> None:
    """Raise ConfigError now, instead of failing at the first renewal or health check."""
    if find_spec("cryptography") is None:
        raise ConfigError(missing_extra("TLS", "cryptography", "tls"))


def certificates_in(pem: bytes) -> list[Certificate]:
    """Return the readable certificates of a PEM file, in order."""
    return list(filter(None, map(_certificate, _CERTIFICATE.findall(pem))))


@lru_cache(maxsize=4)  # a list may be long, and an override reloads it for each connection
def revoked_in(pem: bytes) -> frozenset[Serial]:
    """Return what the revocation lists in the contents of `ca` revoke. Raises ConfigError."""
    return frozenset(serial for text in _CRL.findall(pem) for serial in _revoked(text))


@lru_cache(maxsize=256)
def _certificate(text: bytes) -> Certificate | None:
    from cryptography import x509

    try:
        with warnings.catch_warnings():  # several public roots have the serial number 0
            warnings.filterwarnings("ignore", "Parsed a .*serial number")
            found = x509.load_pem_x509_certificate(text)
            serial = Serial(_name(found.issuer), found.serial_number)
        validity = found.not_valid_before_utc, found.not_valid_after_utc
        return Certificate(text.decode(), serial, _name(found.subject), *validity)
    except ValueError, x509.InvalidVersion:
        return None


def _revoked(text: bytes) -> list[Serial]:
    from cryptography import x509

    try:
        entries = x509.load_pem_x509_crl(text)
        issuer = _name(entries.issuer)
        return [Serial(issuer, each.serial_number) for each in entries]
    except ValueError, x509.InvalidVersion:
        raise ConfigError("tls.ca contains an invalid revocation list") from None


def _name(name: x509.Name) -> Name:
    """Names are equal regardless of case and spacing, which the library's are not."""
    return tuple((each.oid, " ".join(str(each.value).lower().split())) for each in name)
