"""The offset of the sequence numbers of a restored or repaired directory.

Its engine counts batches from 1 again. With a random offset, the numbers of the original database
are outside its log, so a change stream cannot resume at the wrong change.
"""

import os

from velocity._core.errors import StorageError
from velocity._core.interrupts import reraise_interrupt

FILE = "RESTORED"
SIZE = 8  # random bytes. Any contents are valid: corruption only invalidates the saved numbers
LEAST = 1 << 46  # an offset is less than twice this, and so below the numbers of a cluster


def create_sequence_base(directory: str) -> None:
    """The caller syncs the directory."""
    from velocity.py.runtime.files import inherit_permissions, sync_file  # not on every start

    with open(os.path.join(directory, FILE), "wb") as file:
        inherit_permissions(file.fileno(), os.stat(directory))
        file.write(os.urandom(SIZE))
        file.flush()
        sync_file(file.fileno(), file.name)


def sequence_base(directory: str | os.PathLike[str] | None) -> int:
    """Return 0 unless the directory was restored. Raises StorageError."""
    if directory is None or not os.path.exists(path := os.path.join(directory, FILE)):
        return 0
    try:
        with open(path, "rb") as file:
            return LEAST + int.from_bytes(file.read(SIZE), "little") % LEAST
    except OSError as error:
        reraise_interrupt(error)
        raise StorageError(error.errno, f"{path}: {error.strerror}") from None
