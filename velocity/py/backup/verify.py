"""verify: checks a data directory or a backup without modifying it."""

import os
from pathlib import Path

from velocity._core.engine import verify_directory
from velocity._core.errors import CorruptionError, DatabaseLockedError
from velocity._core.interrupts import reraise_interrupt
from velocity.py.backup.chains import Link, chain_of, missing_base
from velocity.py.backup.create import links_near, open_backup
from velocity.py.config.values import path_setting
from velocity.py.records.results import VerifyReport

PARTS = "eventual", "journal", "replicated"  # the engines of a cluster node
ATTEMPTS_MAX = 20  # for a database that is being written


def verify(path: str | os.PathLike[str]) -> VerifyReport:
    """Check a data directory or a backup for corruption, without modifying it.

    Corruption is reported in the result and does not raise an exception.

    For an incremental backup, the earlier backups of its chain are checked too. They are looked
    for in its directory, among the files with its extension. One that is not found there is an
    error.

    Args:
        path: A data directory or a backup file. The database may be open.

    Returns:
        The number of records read, and the errors found.

    Raises:
        ConfigError: The directory contains no database.
        StorageError: `path` does not exist or cannot be read.
        DatabaseLockedError: The files change faster than they can be read.
    """
    directory = path_setting("path", path)
    if os.path.isfile(directory):
        return _verify_chain(directory)
    parts = [os.path.join(directory, part) for part in PARTS]
    existing = [part for part in parts if os.path.exists(os.path.join(part, "MANIFEST"))]
    reports = [_verify_directory(part) for part in (directory, *existing)]
    errors = [error for report in reports for error in report.errors]
    return VerifyReport(not errors, sum(report.records for report in reports), errors)


def _verify_directory(directory: str) -> VerifyReport:
    before = None
    # A file that is being written or removed can briefly look corrupt. Real corruption persists
    # when it is read again under the same manifest.
    for _ in range(ATTEMPTS_MAX):
        records, errors = verify_directory(directory)
        now = _manifest(directory), errors
        if not errors or before == now:
            return VerifyReport(not errors, records, errors)
        before = now
    raise DatabaseLockedError(
        f"{directory}: the files change faster than they can be verified. Retry when there are "
        "fewer writes"
    )


def _verify_chain(path: str) -> VerifyReport:
    """Verify a backup and those that it requires. Only its own records are counted."""
    report = _verify_backup(path)
    if not report.ok:
        return report
    with open_backup(path) as reader:
        last = Link.of(path, reader)
    nearby = [] if last.is_full else list(links_near(path))
    chain = chain_of(last, nearby)
    errors = [] if chain[0].is_full else [missing_base(chain)]
    for link in chain[:-1]:
        copies = [_verify_backup(each.path) for each in nearby if each.id == link.id]
        if not any(copy.ok for copy in copies):
            errors.append(f"the chain of {path} is broken: {copies[0].errors[0]}")
    return VerifyReport(not errors, report.records, errors)


def _verify_backup(path: str) -> VerifyReport:
    try:
        with open_backup(path) as reader:
            return VerifyReport(True, reader.check(), [])
    except CorruptionError as error:
        return VerifyReport(False, 0, [str(error)])


def _manifest(directory: str) -> bytes:
    try:
        return Path(directory, "MANIFEST").read_bytes()
    except OSError as error:  # already reported by verify_directory
        reraise_interrupt(error)
        return b""
