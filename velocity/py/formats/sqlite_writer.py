"""Writes collections as SQLite tables."""

from __future__ import annotations

import math
import sqlite3
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from datetime import datetime
from typing import Any

from velocity.py.formats.errors import InputError
from velocity.py.formats.selection import Selection, Table
from velocity.py.formats.sqlite import BOOLEAN, DATETIME, JSON, quoted
from velocity.py.formats.tabular.cells import text_of


@contextmanager
def staged(selections: Sequence[Selection]) -> Iterator[sqlite3.Connection]:
    """Provide a temporary database with a table for each selection."""
    with closing(sqlite3.connect("")) as connection:  # on disk, and removed even after a kill
        for selection in selections:
            try:
                with selection.table() as table, connection:
                    _create(connection, selection, table)
            except (sqlite3.Error, sqlite3.Warning, ValueError) as error:  # as for a NUL
                name = selection.collection.name
                raise InputError(f"SQLite cannot store collection {name!r}: {error}") from None
        yield connection


def _create(connection: sqlite3.Connection, selection: Selection, table: Table) -> None:
    types = {name: _declared_type(shape.kinds) for name, shape in table.columns.items()}
    name, key = quoted(selection.collection.name), quoted(selection.id_field)
    columns = ", ".join(f"{quoted(column)} {kind}".strip() for column, kind in types.items())
    connection.execute(f"CREATE TABLE {name} ({columns}, PRIMARY KEY ({key}))")
    connection.executemany(
        f"INSERT INTO {name} VALUES ({', '.join('?' * len(types))})",
        (
            [_value(selection, id, column, fields.get(column), t) for column, t in types.items()]
            for id, fields in table.rows()
        ),
    )


def _declared_type(kinds: set[type]) -> str:
    """Return the type from which import restores a column's values. "" keeps SQLite's own types."""
    if kinds == {bool}:
        return BOOLEAN
    if kinds == {datetime}:
        return DATETIME
    return JSON if kinds and kinds <= {list, dict} else ""


def _value(selection: Selection, id: str, name: str, value: Any, declared: str) -> Any:
    if isinstance(value, float) and math.isnan(value):
        selection.warn(name, id, "NaN becomes null")
    elif isinstance(value, bool) and not declared:
        selection.warn(name, id, "booleans among other types become 0 and 1")
    elif isinstance(value, (list, dict, datetime)):
        if not declared:
            effect = "lists, objects and datetimes among other types become strings"
            selection.warn(name, id, effect)
        return text_of(value)
    return value
