"""IdTable: the ids that a cursor sorts in the client, in bounded memory."""

import sqlite3
from collections.abc import Iterator
from contextlib import closing, contextmanager

from velocity._core.errors import StorageError
from velocity.py.platform.temporary import temporary_sqlite_name


class IdTable:
    """Ids with their sort keys."""

    def __init__(self, database: sqlite3.Connection) -> None:
        self._execute = database.execute
        database.executescript(
            "PRAGMA journal_mode = OFF;"
            "CREATE TABLE waiting (key BLOB, id BLOB, PRIMARY KEY (key, id)) WITHOUT ROWID;"
        )

    def add(self, key: bytes, id: str) -> None:
        self._execute("INSERT INTO waiting VALUES (?, ?)", [key, id.encode()])

    def in_order(self) -> Iterator[str]:
        return (id.decode() for (id,) in self._execute("SELECT id FROM waiting ORDER BY key, id"))


@contextmanager
def id_table() -> Iterator[IdTable]:
    """SQLite keeps 2 MB of an unnamed database in memory, and the rest in a temporary file."""
    try:
        with closing(sqlite3.connect(temporary_sqlite_name(), check_same_thread=False)) as database:
            yield IdTable(database)
    except sqlite3.OperationalError as error:
        raise StorageError(f"cannot write the ids of a cursor to a temporary file: {error}").amend(
            remedy="Set TMPDIR to a directory with free space"
        ) from None
