"""Generates ids for documents that are imported without one.

Repeating an interrupted import must not store documents twice. The ids of a file are therefore
derived from a seed, which stays on disk until the import is complete. A second attempt gives the
same documents the same ids.
"""

from __future__ import annotations

import argparse
import os
import re
import secrets
import stat
import time
from contextlib import suppress
from hashlib import blake2b
from typing import IO

from velocity.py.cli.common.options import address_of_server, data_dir
from velocity.py.cli.common.settings import warn
from velocity.py.runtime.files import (
    inherit_permissions,
    retry_interrupted,
    sync_directory,
    sync_file,
)
from velocity.py.values.ids import encode_ascending

_RANDOM_BITS = 80
_STEP_BITS = 32  # a random gap between ids, so that one does not predict the next


def seed_directory(options: argparse.Namespace) -> str | None:
    """Return the data directory, or with --connect one in the user's state directory.

    Returns None, with a warning, if that cannot be created.
    """
    if address_of_server(options) is None:
        return data_dir(options)
    state = os.environ.get("XDG_STATE_HOME") or os.path.expanduser("~/.local/state")
    directory = os.path.join(state, "velocity")
    try:
        os.makedirs(directory, 0o700, exist_ok=True)
    except OSError as error:
        warn(
            options,
            f"cannot create {directory}: {error.strerror}. If this import is interrupted, a second "
            "attempt generates other ids. Set XDG_STATE_HOME to a writable directory",
        )
        return None
    return directory


class IdGenerator:
    """Derives ascending ids from the positions of the documents in one file."""

    def __init__(self, directory: str | None, collection: str, file: IO[bytes]) -> None:
        self._seed = time.time_ns() // 1_000_000 << _RANDOM_BITS | secrets.randbits(_RANDOM_BITS)
        self._seed_path = ""
        status = os.fstat(file.fileno())
        if directory and stat.S_ISREG(status.st_mode):  # a pipe cannot be identified later
            identity = (
                collection,
                status.st_dev,
                status.st_ino,
                status.st_size,
                status.st_mtime_ns,
            )
            name = blake2b(repr(identity).encode(), digest_size=8).hexdigest()
            self._seed_path = os.path.join(directory, f"import-{name}")
            self._load_or_save_seed(directory)
        self._keyed = blake2b(digest_size=_STEP_BITS // 8, key=self._seed.to_bytes(16, "big"))

    def ids(self, numbers: range) -> list[str]:
        """Return the ids of the documents with these numbers."""
        keyed, values = self._keyed, []
        for number in numbers:
            step = keyed.copy()
            step.update(number.to_bytes(8, "big"))
            values.append(
                self._seed + (number << _STEP_BITS) + int.from_bytes(step.digest(), "big")
            )
        return encode_ascending(values)

    def done(self) -> None:
        """Remove the seed once all documents are on disk. Another import then stores new copies."""
        if self._seed_path:
            with suppress(FileNotFoundError):
                retry_interrupted(os.unlink, self._seed_path)

    def _load_or_save_seed(self, directory: str) -> None:
        """Load the stored seed, or else store ours durably before the first document is written."""
        with suppress(FileNotFoundError), open(self._seed_path, encoding="ascii") as file:
            text = file.read()
            if re.fullmatch("[0-9a-f]{32}\n", text):  # else the power failed before the first write
                self._seed = int(text, 16)
                return
        with open(self._seed_path, "w", encoding="ascii") as file:
            # Another user may repeat the import.
            inherit_permissions(file.fileno(), retry_interrupted(os.stat, directory))
            file.write(f"{self._seed:032x}\n")
            file.flush()
            sync_file(file.fileno(), self._seed_path)
        sync_directory(directory)
