"""Backups of a served database, written on the client side."""

from __future__ import annotations

import os
from typing import IO, TYPE_CHECKING

from velocity.py.api.methods import METHODS
from velocity.py.backup.create import BackupReport, Progress, Summary, make_backup
from velocity.py.client.pool import DedicatedConnection

if TYPE_CHECKING:
    from velocity.py.client.remote import RemoteBackend


def backup(
    backend: RemoteBackend,
    file: str | os.PathLike[str],
    since: str | os.PathLike[str] | None,
    progress: Progress | None,
) -> BackupReport:
    """Implement VelocityDB.backup for a database in another process."""

    def write(out: IO[bytes], path: str, before: Summary | None) -> Summary | None:
        connection = DedicatedConnection()
        try:
            backend.send(METHODS["backup"], None, (before,), {}, connection)
            while True:
                data, count, summary = backend.send(
                    METHODS["read_backup"], None, (), {}, connection
                )
                if not data:
                    return summary  # type: ignore[no-any-return]
                while data:  # a nearly full disk may cause a short write
                    data = data[out.write(data) :]
                if progress is not None:
                    progress(count)
        finally:
            connection.close()

    return make_backup(file, since, write)
