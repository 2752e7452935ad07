"""Reads a table of an SQLite database."""

from __future__ import annotations

import os
import sqlite3
import sys
from collections.abc import Callable, Iterator
from contextlib import closing, suppress
from typing import Any
from urllib.parse import quote

from velocity.py.formats.errors import CorruptInputError, InputError
from velocity.py.formats.json_text import load_json, parse_time
from velocity.py.formats.limits import ENCODED_MAX, too_large
from velocity.py.formats.tables import not_found

# Declared types with which export marks the columns whose values SQLite has no type for. The second
# word selects the affinity, and distinguishes them from the types that other programs declare.
BOOLEAN, DATETIME, JSON = "BOOLEAN INT", "DATETIME TEXT", "JSON TEXT"

_RESTORE: dict[str, Callable[[Any], Any]] = {
    BOOLEAN: {0: False, 1: True}.__getitem__,
    DATETIME: parse_time,
    JSON: load_json,
}


def rows(path: str, table: str | None) -> Iterator[tuple[int, Any]]:
    """Yield the rows of a table as documents, each with its row number.

    Raises CorruptInputError.
    """
    try:
        uri = f"file:{quote(os.fsencode(os.path.abspath(path)))}?mode=ro"
        with closing(sqlite3.connect(uri, uri=True)) as connection:
            yield from _rows(connection, os.path.getsize(path), table)
    except sqlite3.DataError:
        raise CorruptInputError(str(too_large())) from None
    except (sqlite3.Error, UnicodeError) as error:
        raise CorruptInputError(f"SQLite: {error}") from None


def _rows(
    connection: sqlite3.Connection, size: int, table: str | None
) -> Iterator[tuple[int, Any]]:
    if sys.version_info >= (3, 11):
        connection.setlimit(sqlite3.SQLITE_LIMIT_LENGTH, ENCODED_MAX)
    (page_size,) = connection.execute("PRAGMA page_size").fetchone()
    name = quoted(_table(connection, table))
    if size % page_size:  # SQLite would read the missing bytes as zeros
        raise sqlite3.DatabaseError("the file is truncated: its last page is incomplete")
    declared = {each[1]: each[2] for each in connection.execute(f"PRAGMA table_info({name})")}
    restore = {column: _RESTORE[kind] for column, kind in declared.items() if kind in _RESTORE}
    connection.text_factory = _decode
    cursor = connection.execute(f"SELECT * FROM {name}")
    names = [column[0] for column in cursor.description]
    for number, row in enumerate(cursor, 1):
        yield number, _document(dict(zip(names, row)), restore)


def _decode(data: bytes) -> str | UnicodeDecodeError:
    try:
        return data.decode()
    except UnicodeDecodeError as error:  # raising it would abort the whole query
        return error


def _document(
    fields: dict[str, Any], restore: dict[str, Callable[[Any], Any]]
) -> dict[str, Any] | InputError:
    for name, value in fields.items():
        if isinstance(value, UnicodeDecodeError):
            return InputError(f"column {name!r} is not valid UTF-8: {value.object[:40]!r}")
        if name in restore:
            with suppress(InputError, KeyError, TypeError, ValueError):  # null, or edited since
                fields[name] = restore[name](value)
    return fields


def _table(connection: sqlite3.Connection, requested: str | None) -> str:
    found = connection.execute("SELECT name FROM sqlite_master WHERE type IN ('table', 'view')")
    names = [str(name) for (name,) in found if not str(name).startswith("sqlite_")]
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
