"""Recognizes the files of SQLite, which the application may have open."""

from __future__ import annotations

import os
import sqlite3
from contextlib import closing, suppress
from urllib.parse import quote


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


def read_only_uri(path: str) -> str:
    return f"file:{quote(os.fsencode(os.path.abspath(path)))}?mode=ro"
