"""Attachment: a handle on whatever runs a database, for reporting its activity.

Memory use, reads, calls and uptime belong to the process that owns the data directory. A process
that only follows the files has such figures too, but they describe that process.
"""

import os
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from velocity._core.engine import directory_owner
from velocity.py.api.database import VelocityDB
from velocity.py.embedded.backend import engine_of
from velocity.py.tools.formats.errors import InputError

MANIFEST = "MANIFEST"  # the file that marks a data directory
# The statistics that are the same in every process, because they are read from the files.
STORED = frozenset((
    "collections", "documents", "disk_usage", "garbage_ratio", "live_bytes", "garbage_bytes",
    "segments", "sequence",
))  # fmt: skip
_STORED_AT_REST = STORED | {"durable_sequence", "index_progress"}
NOT_SHARED = "it does not accept connections. Open the database with share=True, or serve it"


@dataclass(frozen=True)
class Attachment:
    """An open database, which the caller must close.

    Attributes:
        db: The database. It is writable unless `follows` is set.
        follows: Whether `db` reads the files in this process. If so, `db.calls()`,
            `db.slow_queries()` and the statistics outside STORED are not the database's.
        directory: The data directory, unless an address was given.
        obstacle: Why the owner was not reached, should there be one.
    """

    db: VelocityDB
    follows: bool = False
    directory: str | None = None
    obstacle: str = NOT_SHARED

    def holder(self) -> str:
        """Describe the other process that has the data directory open, or return ""."""
        if self.follows:
            return directory_owner(engine_of(self.db))[1]
        return "" if self.directory is None else f"the database is open in process {self.db.owner}"

    def unavailable(self) -> str | None:
        """Return why the owner's figures are unavailable, or None if they are not."""
        if not self.follows or not any(owner := directory_owner(engine_of(self.db))):
            return None
        process = "another process" if owner[0] is None else f"process {owner[0]}"
        return f"the activity of the owner ({process}) is unavailable: {self.obstacle}"

    def of_database(self, figures: Mapping[str, Any]) -> dict[str, Any]:
        """Replace this process's own statistics: by None, or by 0 if nothing has it open."""
        if not self.follows:
            return dict(figures)
        if self.unavailable():
            return {name: value if name in STORED else None for name, value in figures.items()}
        return {n: value if n in _STORED_AT_REST else 0 * value for n, value in figures.items()}


def check_exists(path: str, file: str = MANIFEST) -> None:
    """Raise InputError if the database does not exist or is not accessible.

    Pass "" as `file` for a backup, or for a database that may be corrupt.
    """
    try:
        os.stat(os.path.join(path, file) if file else path)
    except FileNotFoundError, NotADirectoryError:
        raise InputError(f"{path}: database not found") from None
    except OSError as error:
        raise InputError(f"{path}: {error.strerror}") from None
