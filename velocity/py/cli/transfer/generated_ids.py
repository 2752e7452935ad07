"""Ids for documents that are imported without one.

Repeating an import that was ended half way must not store documents twice. So the ids of a file are
made from a number that is kept in the data directory until all of them are in: the second time, the
same documents get the same ids.
"""

from __future__ import annotations

import os
import re
import secrets
import stat
import time
from contextlib import suppress
from hashlib import blake2b
from typing import IO

from velocity.py.runtime.files import retry_interrupted, sync_directory, sync_file
from velocity.py.values.ids import encode

_RANDOM_BITS = 80
_STEP_BITS = 32  # between two ids, so that one does not tell the next


class MadeIds:
    """The ids of one file's documents, by their number in it; they rise."""

    def __init__(self, directory: str, collection: str, file: IO[bytes]) -> None:
        self._first = time.time_ns() // 1_000_000 << _RANDOM_BITS | secrets.randbits(_RANDOM_BITS)
        self._kept = ""
        found = os.fstat(file.fileno())
        if stat.S_ISREG(found.st_mode):  # what comes through a pipe cannot be known again
            about = (collection, found.st_dev, found.st_ino, found.st_size, found.st_mtime_ns)
            name = blake2b(repr(about).encode(), digest_size=8).hexdigest()
            self._kept = os.path.join(directory, f"import-{name}")
            self._keep(directory)
        self._key = self._first.to_bytes(16, "big")

    def id(self, number: int) -> str:
        step = blake2b(number.to_bytes(8, "big"), digest_size=_STEP_BITS // 8, key=self._key)
        return encode(self._first + (number << _STEP_BITS) + int.from_bytes(step.digest(), "big"))

    def done(self) -> None:
        """Forget the number: all documents are on disk. Importing the file again stores them
        again."""
        if self._kept:
            with suppress(FileNotFoundError):
                retry_interrupted(os.unlink, self._kept)

    def _keep(self, directory: str) -> None:
        """Take the number that is there, or keep this one, on disk before the first document."""
        with suppress(FileNotFoundError), open(self._kept, encoding="ascii") as file:
            text = file.read()
            if re.fullmatch("[0-9a-f]{32}\n", text):  # else the power failed before a document came
                self._first = int(text, 16)
                return
        with open(self._kept, "w", encoding="ascii") as file:
            file.write(f"{self._first:032x}\n")
            file.flush()
            sync_file(file.fileno(), self._kept)
        owner = retry_interrupted(os.stat, directory)
        with suppress(PermissionError):  # who repeats the import may be another user
            retry_interrupted(os.chown, self._kept, owner.st_uid, owner.st_gid)
        sync_directory(directory)
