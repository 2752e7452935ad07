"""Durability and paths of open files."""

import errno
import fcntl
import os
import sys

_UNSUPPORTED = errno.ENOTSUP, errno.EINVAL, errno.ENOTTY  # F_FULLFSYNC on a file system without it


def full_sync(fd: int) -> None:
    """Sync a file and flush the drive's cache, which fsync on macOS does not do."""
    if (command := getattr(fcntl, "F_FULLFSYNC", None)) is not None:
        try:
            fcntl.fcntl(fd, command)
            return
        except OSError as error:
            if error.errno not in _UNSUPPORTED:
                raise
    os.fsync(fd)


def path_of(fd: int) -> str:
    """Return a path to an open directory, even if it has been moved."""
    if sys.platform == "linux":
        return f"/proc/self/fd/{fd}"
    return os.fsdecode(fcntl.fcntl(fd, fcntl.F_GETPATH, bytes(1024)).partition(b"\0")[0])
