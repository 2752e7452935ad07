"""Tables of an SQLite database."""

from __future__ import annotations

import os
import sqlite3
from collections.abc import Iterator
from typing import Any
from urllib.parse import quote

from velocity.py.cli.common.errors import DamageError, InputError


def rows(path: str, table: str | None) -> Iterator[tuple[int, Any]]:
    """The rows of a table as documents, numbered as they come."""
    base = sqlite3.connect(f"file:{quote(path)}?mode=ro", uri=True)
    base.text_factory = _text
    number = 0
    try:
        (page_size,) = base.execute("PRAGMA page_size").fetchone()
        name = quoted(_table(base, table))
        if os.path.getsize(path) % page_size:  # SQLite would read the missing bytes as zeros
            raise sqlite3.DatabaseError("the file is truncated: its last page is incomplete")
        cursor = base.execute(f"SELECT * FROM {name}")
        names = [column[0] for column in cursor.description]
        for number, row in enumerate(cursor, 1):
            yield number, _document(names, row)
    except sqlite3.Error as error:
        yield number + 1, DamageError(f"SQLite: {error}")
    finally:
        base.close()


def _text(data: bytes) -> str | UnicodeDecodeError:
    try:
        return data.decode()
    except UnicodeDecodeError as error:  # raised, it would end the reading
        return error


def _document(names: list[str], row: tuple[Any, ...]) -> dict[str, Any] | InputError:
    for name, value in zip(names, row):
        if isinstance(value, UnicodeDecodeError):
            return InputError(f"column {name!r} is not UTF-8: {value.object[:40]!r}")
    return dict(zip(names, row))


def _table(base: sqlite3.Connection, wanted: str | None) -> str:
    found = base.execute("SELECT name FROM sqlite_master WHERE type IN ('table', 'view')")
    names = [name for (name,) in found if not name.startswith("sqlite_")]
    there = ", ".join(map(repr, names)) or "none"
    if wanted is None and len(names) != 1:
        raise InputError(f"which table? There is {there}: say it with --table")
    if wanted is not None and wanted not in names:
        raise InputError(f"there is no table {wanted!r}, but {there}")
    return names[0] if wanted is None else wanted


def quoted(name: str) -> str:
    """A name as SQL has it."""
    return '"' + name.replace('"', '""') + '"'
