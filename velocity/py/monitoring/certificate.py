"""Reads the expiry time from a certificate file. Python's ssl reports it only for peers."""

from __future__ import annotations

import base64
import binascii
import os
import re
from collections.abc import Iterator
from datetime import datetime, timezone

_PEM = re.compile(rb"-----BEGIN CERTIFICATE-----(.+?)-----END CERTIFICATE-----", re.DOTALL)
_VERSION, _UTC_TIME = 0xA0, 0x17  # ASN.1 tags


def certificate_end(path: str | os.PathLike[str]) -> datetime | None:
    """Return the earliest expiry time in a PEM file, or None if it has no readable certificate."""
    try:
        with open(path, "rb") as file:
            found = [_not_after(base64.b64decode(each)) for each in _PEM.findall(file.read())]
    except (OSError, ValueError, IndexError, StopIteration, binascii.Error):
        return None
    return min(found, default=None)


def _elements(data: bytes) -> Iterator[tuple[int, bytes]]:
    """Yield the tag and value of each element of an ASN.1 sequence."""
    at = 0
    while at < len(data):
        tag, size, at = data[at], data[at + 1], at + 2
        if size >= 0x80:  # long form: the number of length bytes
            count = size & 0x7F
            size, at = int.from_bytes(data[at : at + count], "big"), at + count
        yield tag, data[at : at + size]
        at += size


def _not_after(certificate: bytes) -> datetime:
    """Return notAfter. RFC 5280 has: optional version, serial, algorithm, issuer, validity."""
    signed = next(_elements(next(_elements(certificate))[1]))[1]
    fields = [value for tag, value in _elements(signed) if tag != _VERSION]
    tag, end = list(_elements(fields[3]))[1]
    text = end.decode("ascii")
    if tag == _UTC_TIME:
        text = ("19" if text >= "5" else "20") + text
    return datetime.strptime(text, "%Y%m%d%H%M%SZ").replace(tzinfo=timezone.utc)
