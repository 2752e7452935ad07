"""The place for temporary files, also in a container with a read-only root file system."""

import errno
import os
import sys
import tempfile

from velocity._core.errors import StorageError

MEMORY = "/dev/shm"  # container runtimes keep it writable


def temporary_directory() -> str:
    """Return the directory of `tempfile`, or MEMORY if it finds none."""
    try:
        return tempfile.gettempdir()
    except FileNotFoundError:
        if not os.access(MEMORY, os.W_OK | os.X_OK):
            raise StorageError(
                errno.ENOENT, "no temporary directory found. Set TMPDIR to a writable directory"
            ) from None
    tempfile.tempdir = MEMORY  # for libraries that take no directory, such as openpyxl
    return MEMORY


def temporary_sqlite_name() -> str:
    """Return the name of a private SQLite database, which is removed even after a kill."""
    return ":memory:" if temporary_directory() == MEMORY else ""


def anonymous_file() -> int:
    """Return the descriptor of an empty file without a name, in memory if that is possible."""
    if sys.platform == "linux" and hasattr(os, "memfd_create"):
        return os.memfd_create("velocity")
    with tempfile.TemporaryFile(dir=temporary_directory()) as file:
        return os.dup(file.fileno())
