"""Recognizes the files of SQLite, which the application may have open."""

import os
import sqlite3
from contextlib import closing, suppress
from urllib.parse import quote

_JOURNAL_MAGIC = bytes.fromhex("d9d505f920a163d7")


def is_database(path: str) -> bool:
    """Only SQLite may open a database: closing it elsewhere releases this process's locks on it."""
    if not os.path.isfile(path):
        return False
    uri = f"{read_only_uri(path)}&immutable=1"
    with (
        suppress(sqlite3.Error, UnicodeError),
        closing(sqlite3.connect(uri, uri=True)) as connection,
    ):
        return bool(connection.execute("PRAGMA page_count").fetchone()[0])
    return False


def may_be_locked(path: str) -> bool:
    """Whether this is a database, even one without a commit, or the index of one's WAL."""
    database = os.path.realpath(path).removesuffix("-shm")
    return is_database(database) or _is_journal(f"{database}-journal")


def _is_journal(path: str) -> bool:
    """SQLite does not lock a rollback journal. It starts with zeros until it is synced."""
    with suppress(OSError):
        if os.path.isfile(path) and not is_database(path):
            with open(path, "rb") as file:
                return file.read(8) in (bytes(8), _JOURNAL_MAGIC)
    return False


def read_only_uri(path: str) -> str:
    return f"file:{quote(os.fsencode(os.path.abspath(path)))}?mode=ro"
