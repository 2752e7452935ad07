"""Reads the few fields of certificates and revocation lists (RFC 5280) that `ssl` does not expose.

It verifies nothing. Its input is a configured file, or a chain that OpenSSL has verified.
"""

import base64
import re
from collections.abc import Iterator
from contextlib import suppress
from datetime import UTC, datetime
from functools import lru_cache
from typing import NamedTuple

from velocity._core.errors import ConfigError

_CERTIFICATE = re.compile(rb"-----BEGIN (?:TRUSTED |X509 )?CERTIFICATE-----([^-]*)-----END")
_CRL = re.compile(rb"-----BEGIN X509 CRL-----([^-]*)-----END")
_INTEGER, _UTC_TIME, _SEQUENCE, _VERSION = 0x02, 0x17, 0x30, 0xA0  # DER tags
_ENCODINGS = {0x14: "latin-1", 0x1C: "utf-32-be", 0x1E: "utf-16-be"}  # of strings, by tag

Name = tuple[tuple[bytes, str], ...]  # the type and the normalized value of each attribute


class Serial(NamedTuple):
    """Identifies a certificate in a revocation list."""

    issuer: Name
    number: int


class Certificate(NamedTuple):
    """It is valid from `start` to `end`."""

    der: bytes
    serial: Serial
    subject: Name
    start: datetime
    end: datetime

    @property
    def issuer(self) -> Name:
        return self.serial.issuer


class _Element(NamedTuple):
    """A DER value. `whole` includes its tag and length."""

    tag: int
    body: bytes
    whole: bytes


def certificates_in(pem: bytes) -> list[Certificate]:
    """Return the readable certificates of a PEM file, in order."""
    found = []
    for text in _CERTIFICATE.findall(pem):
        with suppress(ValueError):
            found.append(_certificate(text))
    return found


@lru_cache(maxsize=4)  # a list may be long, and an override reloads it for each connection
def revoked_in(pem: bytes) -> frozenset[Serial]:
    """Return what the revocation lists in the contents of `ca` revoke. Raises ConfigError."""
    try:
        return frozenset(serial for text in _CRL.findall(pem) for serial in _revoked(text))
    except ValueError:
        raise ConfigError("tls.ca contains an invalid revocation list") from None


@lru_cache(maxsize=256)
def _certificate(text: bytes) -> Certificate:
    signed, *_ = _elements(base64.b64decode(text))  # trust settings may follow
    number, _, issuer, validity, subject, *_ = _fields(signed, version=_VERSION)
    start, end = map(_time, _elements(validity.body))
    return Certificate(signed.whole, _serial(_name(issuer), number), _name(subject), start, end)


def _revoked(text: bytes) -> Iterator[Serial]:
    (signed,) = _elements(base64.b64decode(text))
    _, issuer, *rest = _fields(signed, version=_INTEGER)
    name = _name(issuer)
    for entries in (each for each in rest if each.tag == _SEQUENCE):  # absent if there is none
        for entry in _elements(entries.body):
            number, *_ = _elements(entry.body)
            yield _serial(name, number)


def _fields(signed: _Element, version: int) -> list[_Element]:
    """Return the signed fields, without the optional first one, which has the tag `version`."""
    content, *_ = _elements(signed.body)
    first, *rest = _elements(content.body)
    return rest if first.tag == version else [first, *rest]


def _serial(issuer: Name, number: _Element) -> Serial:
    return Serial(issuer, int.from_bytes(number.body, "big", signed=True))


def _name(name: _Element) -> Name:
    """Names are equal regardless of case, spacing and the types of their strings."""
    attributes = []
    for part in _elements(name.body):
        for attribute in _elements(part.body):
            kind, value = _elements(attribute.body)
            text = value.body.decode(_ENCODINGS.get(value.tag, "utf-8"), "replace")
            attributes.append((kind.body, " ".join(text.lower().split())))
    return tuple(attributes)


def _time(time: _Element) -> datetime:
    text = time.body.decode("ascii")
    if time.tag == _UTC_TIME:
        text = ("20" if text < "50" else "19") + text
    year, rest = int(text[:4]), [int(text[at : at + 2]) for at in range(4, 14, 2)]
    month, day, hour, minute, second = rest
    return datetime(year, month, day, hour, minute, second, tzinfo=UTC)


def _elements(data: bytes) -> Iterator[_Element]:
    """Split consecutive DER values. Raises ValueError."""
    at = 0
    while at < len(data):
        tag, size = data[at : at + 2]
        start = at + 2
        if size & 0x80:  # the other bits count the bytes of the length
            start += size & 0x7F
            size = int.from_bytes(data[at + 2 : start], "big")
        end = start + size
        if end > len(data):
            raise ValueError("a DER value is truncated")
        yield _Element(tag, data[start:end], data[at:end])
        at = end
