"""File system calls that behave the same on every platform and file system."""

from __future__ import annotations

import errno
import fcntl
import os
from collections.abc import Callable
from typing import ParamSpec, TypeVar

from velocity._core.interrupts import reraise_interrupt

P = ParamSpec("P")
T = TypeVar("T")

DISK_FULL = errno.ENOSPC, errno.EDQUOT
UNSUPPORTED = errno.ENOTSUP, errno.EINVAL, errno.ENOTTY  # F_FULLFSYNC on a file system without it


def retry_interrupted(call: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
    """Repeat a call until no signal interrupts it.

    Python retries open, read, write and fsync after EINTR, but not calls such as rename, unlink,
    mkdir, stat and listdir, which NFS and FUSE can also interrupt.
    """
    while True:
        try:
            return call(*args, **kwargs)
        except InterruptedError as error:
            reraise_interrupt(error)


def sync_file(fd: int, path: str | os.PathLike[str]) -> None:
    """Make an open file durable. `path` is reported in errors."""
    try:
        if not _full_sync(fd):
            os.fsync(fd)
    except OSError as error:
        reraise_interrupt(error)
        error.filename = os.fspath(path)
        raise


def sync_directory(path: str | os.PathLike[str]) -> None:
    """Make the entries of a directory durable."""
    directory = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
    try:
        sync_file(directory, path)
    except OSError as error:
        if error.errno != errno.EINVAL:  # some network file systems cannot sync a directory
            raise
    finally:
        os.close(directory)


def _full_sync(fd: int) -> bool:
    """Flush the drive's cache, which fsync on macOS does not do. Return False if unsupported."""
    command = getattr(fcntl, "F_FULLFSYNC", None)
    if command is None:
        return False
    try:
        fcntl.fcntl(fd, command)
    except OSError as error:
        if error.errno not in UNSUPPORTED:
            raise
        return False
    return True
