"""Generates ids for documents that are imported without one.

Repeating an interrupted import must not store documents twice. The ids of a file are therefore
derived from a seed, which stays on disk until the import is complete. A second attempt gives the
same documents the same ids.
"""

import os
import re
import secrets
import stat
import sys
import time
from contextlib import suppress
from hashlib import blake2b

from velocity.py.runtime.files import (
    inherit_permissions,
    retry_interrupted,
    sync_directory,
    sync_file,
)
from velocity.py.tools.formats.arrow.parquet_folders import parts_of
from velocity.py.tools.formats.options import ReadOptions
from velocity.py.tools.transfer.summary import InputDocument
from velocity.py.values.ids import encode_ascending

_RANDOM_BITS = 80
_STEP_BITS = 32  # a random gap between ids, so that one does not predict the next
# The options that decide which row has which number.
_LAYOUT = "format encoding table member separator quote escape header header_row range guess"


def state_directory() -> str:
    """Create the directory for the seeds of imports into a server. Raises OSError."""
    state = os.environ.get("XDG_STATE_HOME") or os.path.expanduser("~/.local/state")
    directory = os.path.join(state, "velocity")
    os.makedirs(directory, 0o700, exist_ok=True)
    return directory


def identity_of(path: str, options: ReadOptions) -> object:
    """Return a value that identifies the rows at a path, or None for a pipe or a missing file."""
    if path != "-" and os.path.isdir(path):
        return [identity_of(each.path, options) for each in parts_of(path)]
    try:
        status = os.stat(sys.stdin.fileno() if path == "-" and sys.stdin else path)
    except OSError:
        return None
    if not stat.S_ISREG(status.st_mode):
        return None
    layout = [getattr(options, name) for name in _LAYOUT.split()]
    return status.st_dev, status.st_ino, status.st_size, status.st_mtime_ns, layout


class IdGenerator:
    """Derives ascending ids from the positions of the documents in the input."""

    def __init__(self, directory: str | None, identity: object) -> None:
        self._seed = time.time_ns() // 1_000_000 << _RANDOM_BITS | secrets.randbits(_RANDOM_BITS)
        self._seed_path, self._is_saved = "", False
        if directory:
            name = blake2b(repr(identity).encode(), digest_size=8).hexdigest()
            self._seed_path = os.path.join(directory, f"import-{name}")
            self._load_seed()
        self._keyed = blake2b(digest_size=_STEP_BITS // 8, key=self._seed.to_bytes(16, "big"))

    def assigned(self, batch: list[InputDocument]) -> list[InputDocument]:
        """Return the documents of one collection with their ids."""
        keyed, values = self._keyed, []
        positions, collections, _, rows, _ = zip(*batch)
        for number, _, _, _ in positions:
            step = keyed.copy()
            step.update(number.to_bytes(8, "big"))
            values.append(
                self._seed + (number << _STEP_BITS) + int.from_bytes(step.digest(), "big")
            )
        return InputDocument.of_rows(positions, collections[0], encode_ascending(values), rows)

    def done(self) -> None:
        """Remove the seed once all documents are on disk. Another import then stores new copies."""
        if self._seed_path:
            with suppress(FileNotFoundError):
                retry_interrupted(os.unlink, self._seed_path)

    def _load_seed(self) -> None:
        with (
            suppress(FileNotFoundError, NotADirectoryError),
            open(self._seed_path, encoding="ascii") as file,
        ):
            text = file.read()
            if re.fullmatch("[0-9a-f]{32}\n", text):  # else the power failed before the first write
                self._seed, self._is_saved = int(text, 16), True

    def save_seed(self) -> None:
        """Make the seed durable before the first document is written."""
        if self._is_saved or not self._seed_path:
            return
        directory = os.path.dirname(self._seed_path)
        with open(self._seed_path, "w", encoding="ascii") as file:
            # Another user may repeat the import.
            inherit_permissions(file.fileno(), retry_interrupted(os.stat, directory))
            file.write(f"{self._seed:032x}\n")
            file.flush()
            sync_file(file.fileno(), self._seed_path)
        sync_directory(directory)
