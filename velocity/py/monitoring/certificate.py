"""When a certificate ends, read from its file: Python's ssl tells it only of those of others."""

from __future__ import annotations

import base64
import binascii
import os
import re
from collections.abc import Iterator
from datetime import datetime, timezone

_PEM = re.compile(rb"-----BEGIN CERTIFICATE-----(.+?)-----END CERTIFICATE-----", re.DOTALL)
_VERSION, _UTC_TIME = 0xA0, 0x17  # tags


def certificate_end(path: str | os.PathLike[str]) -> datetime | None:
    """When the first certificate of a PEM file that ends does so; None: the file has none that can
    be read."""
    try:
        with open(path, "rb") as file:
            found = [_end_of(base64.b64decode(each)) for each in _PEM.findall(file.read())]
    except (OSError, ValueError, IndexError, StopIteration, binascii.Error):
        return None
    return min(found, default=None)


def _parts(data: bytes) -> Iterator[tuple[int, bytes]]:
    """The values that a sequence of ASN.1 holds, with their tags."""
    at = 0
    while at < len(data):
        tag, size, at = data[at], data[at + 1], at + 2
        if size >= 0x80:  # so many bytes have the size
            count = size & 0x7F
            size, at = int.from_bytes(data[at : at + count], "big"), at + count
        yield tag, data[at : at + size]
        at += size


def _end_of(certificate: bytes) -> datetime:
    """RFC 5280: the version, if it is there, a number, an algorithm, who signed, and two times."""
    signed = next(_parts(next(_parts(certificate))[1]))[1]
    fields = [value for tag, value in _parts(signed) if tag != _VERSION]
    tag, end = list(_parts(fields[3]))[1]
    text = end.decode("ascii")
    if tag == _UTC_TIME:
        text = ("19" if text >= "5" else "20") + text
    return datetime.strptime(text, "%Y%m%d%H%M%SZ").replace(tzinfo=timezone.utc)
