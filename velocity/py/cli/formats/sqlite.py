"""Reads a table of an SQLite database."""

from __future__ import annotations

import os
import sqlite3
from collections.abc import Iterator
from typing import Any
from urllib.parse import quote

from velocity.py.cli.common.errors import CorruptInputError, InputError
from velocity.py.cli.formats.tables import not_found


def rows(path: str, table: str | None) -> Iterator[tuple[int, Any]]:
    """Yield the rows of a table as documents, each with its row number."""
    connection = sqlite3.connect(f"file:{quote(path)}?mode=ro", uri=True)
    connection.text_factory = _decode
    number = 0
    try:
        (page_size,) = connection.execute("PRAGMA page_size").fetchone()
        name = quoted(_table(connection, table))
        if os.path.getsize(path) % page_size:  # SQLite would read the missing bytes as zeros
            raise sqlite3.DatabaseError("the file is truncated: its last page is incomplete")
        cursor = connection.execute(f"SELECT * FROM {name}")
        names = [column[0] for column in cursor.description]
        for number, row in enumerate(cursor, 1):
            yield number, _document(names, row)
    except sqlite3.Error as error:
        yield number + 1, CorruptInputError(f"SQLite: {error}")
    finally:
        connection.close()


def _decode(data: bytes) -> str | UnicodeDecodeError:
    try:
        return data.decode()
    except UnicodeDecodeError as error:  # raising it would abort the whole query
        return error


def _document(names: list[str], row: tuple[Any, ...]) -> dict[str, Any] | InputError:
    for name, value in zip(names, row):
        if isinstance(value, UnicodeDecodeError):
            return InputError(f"column {name!r} is not valid UTF-8: {value.object[:40]!r}")
    return dict(zip(names, row))


def _table(connection: sqlite3.Connection, requested: str | None) -> str:
    found = connection.execute("SELECT name FROM sqlite_master WHERE type IN ('table', 'view')")
    names = [name for (name,) in found if not name.startswith("sqlite_")]
    if requested is None and not names:
        raise InputError("the SQLite database has no tables")
    if requested is None and len(names) > 1:
        available = ", ".join(map(repr, names))
        raise InputError(f"the file has more than one table ({available}). Select one with --table")
    if requested is not None and requested not in names:
        raise not_found("table", requested, names)
    return names[0] if requested is None else requested


def quoted(name: str) -> str:
    """Quote an SQL identifier."""
    return '"' + name.replace('"', '""') + '"'
