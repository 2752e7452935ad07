"""Attaches to whatever runs a database, for commands that report its activity.

Memory use, reads, calls and uptime belong to the process that owns the data directory. A process
that only follows the files has such figures too, but they describe that process.
"""

from __future__ import annotations

import argparse
from collections.abc import Mapping
from contextlib import ExitStack
from dataclasses import dataclass
from typing import Any

from velocity._core.engine import directory_owner
from velocity._core.errors import VelocityError
from velocity.py.api.database import VelocityDB
from velocity.py.cli.common.database import open_database, through_node, through_owner
from velocity.py.cli.common.options import address_of_server, data_dir, token_of
from velocity.py.cluster.offline import offline_admin
from velocity.py.embedded.backend import EmbeddedBackend, engine_of

# The statistics that are the same in every process, because they are read from the files.
STORED = frozenset((
    "collections", "documents", "disk_usage", "garbage_ratio", "live_bytes", "garbage_bytes",
    "segments", "sequence",
))  # fmt: skip
_STORED_AT_REST = STORED | {"durable_sequence", "index_progress"}
_NOT_SHARED = "it does not accept connections. Open the database with share=True, or serve it"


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
    obstacle: str = _NOT_SHARED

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


def attach(options: argparse.Namespace) -> Attachment:
    """Connect to --connect or to the owner of the data directory, or else follow its files.

    The owner applies its grants as to any other client. This writes no files.
    """
    obstacle = _NOT_SHARED
    if address_of_server(options) is None:
        path = data_dir(options)
    else:
        db = open_database(options, read_only=True)
        if not isinstance(db._backend, EmbeddedBackend):
            return Attachment(db)
        with db:  # the URL of a directory
            path = str(db.config.data_dir)
    with ExitStack() as stack:
        follower = None
        try:
            owner = through_owner(path, token_of(options))
            if owner is None:
                follower = stack.enter_context(open_database(options, read_only=True))
                admin = offline_admin(follower)
                owner = through_node(admin) if admin and admin.is_running() else None
            if owner is not None:
                return Attachment(_permitted(owner), False, path)
        except VelocityError as error:
            obstacle = str(error)
        follower = follower or open_database(options, read_only=True)
        stack.pop_all()
        return Attachment(follower, True, path, obstacle)


def _permitted(owner: VelocityDB) -> VelocityDB:
    """Close the connection and raise, unless its role covers the entire database."""
    try:
        owner.slow_queries()
    except VelocityError:
        owner.close()
        raise
    return owner
