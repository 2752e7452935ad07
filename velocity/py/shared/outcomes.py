"""The file SHARED, which proves that a request to a killed owner had no effect.

For each connection the owner's core records the latest request and the sequence of its first write
(write/request_mark.h). The next owner replaces the file, and records the last sequence that it
recovered.
Clients keep the old file open. docs/internals/formats.md has the layout.

On a full disk the owner runs without the file, and writes in flight at a kill have the outcome
"unknown".

The file is never synced, because no process that needs it survives a crash of the machine.
"""

import contextlib
import mmap
import os
import struct
import weakref

from velocity._core.engine import MARK_SIZE, MARK_SLOTS, read_mark
from velocity._core.errors import StorageError
from velocity._core.interrupts import reraise_interrupt
from velocity._core.loggers import logger
from velocity.py.runtime.files import DISK_FULL, inherit_permissions, read_at, retry_interrupted

NAME = "SHARED"
MAGIC = b"VELSHAR1"
HEADER = 4096  # bytes before the marks
SIZE = HEADER + MARK_SLOTS * MARK_SIZE
_HEAD = struct.Struct("<8s16s8x")  # magic, the owner's instance
_OWNER = struct.Struct("<16sQ")  # an earlier owner, and the last sequence recovered after it
_OWNERS = (HEADER - _HEAD.size) // _OWNER.size


class MarkFile:
    """The file of one owner, open for reading."""

    def __init__(self, directory: str) -> None:
        """Open the current file. Raises OSError, or ValueError if it is corrupt."""
        self._directory = directory
        self._fd = os.open(os.path.join(directory, NAME), os.O_RDONLY)
        weakref.finalize(self, os.close, self._fd).atexit = False
        header = read_at(self._fd, HEADER, 0)
        if not header.startswith(MAGIC) or os.fstat(self._fd).st_size != SIZE:
            raise ValueError(f"{NAME} is corrupt")
        self.instance: bytes = _HEAD.unpack_from(header)[1]
        owners = (_OWNER.unpack_from(header, _HEAD.size + n * _OWNER.size) for n in range(_OWNERS))
        self.recovered = {instance: sequence for instance, sequence in owners if any(instance)}

    def proves_no_effect(self, slot: int, turn: int, request: int) -> bool:
        """Whether the last request of a connection was not applied.

        The owner of this file must have been replaced by another.
        """
        data = read_at(self._fd, MARK_SIZE, HEADER + slot * MARK_SIZE)
        marked_turn, marked_request, sequence, changed_catalog = read_mark(data)
        if marked_turn != turn:  # another connection has overwritten the mark
            return False
        if marked_request != request:
            return True
        if changed_catalog:
            return False
        if not sequence:
            return True
        current = current_marks(self._directory)
        return current is not None and sequence > current.recovered.get(self.instance, sequence)


def current_marks(directory: str) -> MarkFile | None:
    """Open the current file, or return None if it is unusable. More outcomes are then unknown."""
    try:
        return MarkFile(directory)
    except (OSError, ValueError) as error:
        reraise_interrupt(error)
        return None


def create_marks(directory: str, instance: bytes, recovered: int) -> memoryview | None:
    """Replace the file for a new owner, which has recovered the log up to sequence `recovered`.

    Returns the marks for the core, or None if the disk is full. Raises StorageError.
    """
    path = os.path.join(directory, NAME)
    before = current_marks(directory)
    earlier = {} if before is None else {before.instance: recovered, **before.recovered}
    earlier.pop(instance, None)  # an engine that stayed open is served again
    owners = b"".join(_OWNER.pack(*each) for each in list(earlier.items())[:_OWNERS])
    try:
        with contextlib.suppress(FileNotFoundError):  # another user may have left it
            retry_interrupted(os.unlink, f"{path}.tmp")
        with open(f"{path}.tmp", "x+b") as file:
            inherit_permissions(file.fileno(), retry_interrupted(os.stat, directory))
            # Every byte is written: a store into a hole raises SIGBUS once the disk is full.
            file.write((_HEAD.pack(MAGIC, instance) + owners).ljust(SIZE, b"\0"))
            file.flush()
            mapping = mmap.mmap(file.fileno(), SIZE)
        retry_interrupted(os.replace, f"{path}.tmp", path)
    except OSError as error:
        with contextlib.suppress(OSError):
            os.unlink(f"{path}.tmp")
        reraise_interrupt(error)
        if error.errno not in DISK_FULL:
            raise StorageError(
                error.errno,
                f"{path}: cannot create and map the file: {error.strerror}. share=True requires a "
                "writable local file system that supports shared mappings",
            ) from None
        logger.warning(
            "%s: the disk is full. If this process is killed, the outcome of every write in flight "
            "will be unknown",
            path,
        )
        return None
    return memoryview(mapping)[HEADER:]
