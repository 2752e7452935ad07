"""Tells the errors that every node has when it applies a call from those of one node alone."""

import sys

from velocity._core.errors import CorruptionError, DatabaseClosedError, HistoryLostError

RECURSION_LIMIT = 1000  # Python's default, which suffices for any value that can be stored

# These depend on the disk, the memory, the threads, the installation or the warning filters.
_LOCAL = (
    CorruptionError, DatabaseClosedError, HistoryLostError, OSError, MemoryError, RuntimeError,
    SystemError, ImportError, Warning,
)  # fmt: skip


def is_local(error: BaseException) -> bool:
    """Whether other nodes may have applied the call that raised `error`, so that this one must
    stop. Any other error follows from the call and the replicated data.
    """
    if isinstance(error, RecursionError):
        return sys.getrecursionlimit() < RECURSION_LIMIT
    return isinstance(error, _LOCAL)
