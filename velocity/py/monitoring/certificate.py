"""The expiry time and the reload errors of the certificates that a process uses."""

from __future__ import annotations

import os
import re
from collections.abc import Iterable
from datetime import datetime, timezone
from functools import lru_cache
from typing import NamedTuple

_PEM = re.compile(rb"-----BEGIN CERTIFICATE-----.+?-----END CERTIFICATE-----", re.DOTALL)


class CertificateStatus(NamedTuple):
    """`ends` has the expiry times by path. `error` is why changed files are not in use."""

    ends: dict[str, datetime]
    error: str | None


def certificate_status(paths: Iterable[str | os.PathLike[str]]) -> CertificateStatus:
    """Describe the certificates that were loaded from these files, whatever the files hold now.

    A file that is not in use is read instead.
    """
    from velocity.py.tls.certificates import reload_certificates  # imports ssl

    in_use, ends, error = reload_certificates(), {}, None
    for path in map(os.path.abspath, paths):
        users = [each for each in in_use if path in each.loaded]
        found = [_earliest_end(each.loaded[path]) for each in users] or [certificate_end(path)]
        if end := min(filter(None, found), default=None):
            ends[path] = end
        error = next((each.error for each in users if each.error), error)
    return CertificateStatus(ends, error)


def certificate_end(path: str | os.PathLike[str]) -> datetime | None:
    """Return the earliest expiry time in a PEM file, or None if it has no readable certificate."""
    try:
        with open(path, "rb") as file:
            return _earliest_end(file.read())
    except OSError:
        return None


def _earliest_end(contents: bytes) -> datetime | None:
    try:
        return min(map(_end, _PEM.findall(contents)), default=None)
    except (OSError, ValueError):
        return None


@lru_cache(maxsize=256)
def _end(pem: bytes) -> datetime:
    try:
        from cryptography import x509

        return x509.load_pem_x509_certificate(pem).not_valid_after_utc
    except (ImportError, AttributeError):  # not installed, or older than the extra requires
        return _end_without_cryptography(pem)


def _end_without_cryptography(pem: bytes) -> datetime:
    """Use the decoder of `ssl`. It is private, and the public API decodes only CAs and peers."""
    import ssl
    import tempfile

    from velocity.py.platform.temporary import temporary_directory

    decode = getattr(getattr(ssl, "_ssl", None), "_test_decode_cert", None)
    if decode is None:
        raise ValueError("this Python cannot decode certificates")
    with tempfile.NamedTemporaryFile(suffix=".pem", dir=temporary_directory()) as file:
        file.write(pem)
        file.flush()
        seconds = ssl.cert_time_to_seconds(decode(file.name)["notAfter"])
    return datetime.fromtimestamp(seconds, timezone.utc)
