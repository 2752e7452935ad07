"""The expiry time and the reload errors of the certificates that a process uses."""

import os
from collections.abc import Iterable
from datetime import datetime
from typing import NamedTuple

from velocity.py.tls.pem import certificates_in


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
    return min((each.end for each in certificates_in(contents)), default=None)
