"""File system calls that behave the same on every platform and file system."""

import errno
import os
import stat
from collections.abc import Callable

from velocity._core.interrupts import reraise_interrupt
from velocity.py.platform.files import full_sync

DISK_FULL = errno.ENOSPC, errno.EDQUOT


def retry_interrupted[**P, T](call: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
    """Repeat a call until no signal interrupts it.

    Python retries open, read, write and fsync after EINTR, but not calls such as rename, unlink,
    mkdir, stat and listdir, which NFS and FUSE can also interrupt.
    """
    while True:
        try:
            return call(*args, **kwargs)
        except InterruptedError as error:
            reraise_interrupt(error)


def read_at(descriptor: int, size: int, offset: int) -> bytes:
    """Read `size` bytes, or those up to the end of the file. One `pread` may return fewer."""
    parts = []
    while size and (part := os.pread(descriptor, size, offset)):
        parts.append(part)
        size -= len(part)
        offset += len(part)
    return b"".join(parts)


def visible_entries(directory: str) -> set[str]:
    """List a directory without what a fresh volume contains, like list_files in recovery.c."""
    names = retry_interrupted(os.listdir, directory)
    return {name for name in names if name != "lost+found" and not name.startswith(".")}


def inherit_permissions(file: int | str, directory: os.stat_result) -> None:
    """Give a file, socket or subdirectory the mode, group and owner of a directory.

    Only root can set the owner, and only a member the group. What is not permitted is skipped.
    """
    status = retry_interrupted(os.stat, file)
    mode = directory.st_mode & (0o2777 if stat.S_ISDIR(status.st_mode) else 0o666)
    _if_permitted(os.chmod, file, mode | status.st_mode & 0o600)
    if status.st_gid != directory.st_gid:
        _if_permitted(os.chown, file, -1, directory.st_gid)
    if status.st_uid != directory.st_uid:
        _if_permitted(os.chown, file, directory.st_uid, -1)


def make_private(fd: int, directory: os.stat_result) -> None:
    """Restrict a file to its owner, and in a setgid directory to its group."""
    _if_permitted(os.chmod, fd, 0o660 if directory.st_mode & stat.S_ISGID else 0o600)


def _if_permitted(call: Callable[..., None], *args: object) -> None:
    try:
        retry_interrupted(call, *args)
    except OSError as error:  # EINVAL: the id does not exist in this container
        if error.errno not in (errno.EPERM, errno.EACCES, errno.EINVAL, errno.ENOTSUP):
            raise


def sync_file(fd: int, path: str | os.PathLike[str]) -> None:
    """Make an open file durable. `path` is reported in errors."""
    try:
        full_sync(fd)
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
