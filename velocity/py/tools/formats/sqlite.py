"""Reads a table of an SQLite database, and writes collections as tables."""

import math
import os
import sqlite3
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from datetime import date, datetime
from decimal import Decimal
from functools import partial
from typing import Any

from velocity.py.api.dataframes.shapes import NaiveDatetime
from velocity.py.platform.temporary import temporary_sqlite_name
from velocity.py.runtime.sqlite_files import read_only_uri
from velocity.py.tools.formats.errors import CorruptInputError, InputError, not_found
from velocity.py.tools.formats.json_text import (
    decimal_of,
    load_json,
    parse_any_time,
    parse_time,
    without_decimals,
)
from velocity.py.tools.formats.limits import ENCODED_MAX, too_large
from velocity.py.tools.formats.selection import Selection, Table
from velocity.py.tools.formats.spelling import option
from velocity.py.tools.formats.tabular.cells import text_of

# Declared types with which export marks the columns whose values SQLite has no type for. The second
# word selects the affinity, and distinguishes them from the types that other programs declare.
BOOLEAN, DATETIME, JSON = "BOOLEAN INT", "DATETIME TEXT", "NATIVE_JSON TEXT"
DECIMAL, DATE, NAIVE_TIME = "DECIMAL TEXT", "DATE TEXT", "NAIVE_TIME TEXT"

_RESTORE: dict[str, Callable[[Any], Any]] = {
    BOOLEAN: {0: False, 1: True}.__getitem__,
    DATETIME: parse_time,
    JSON: load_json,
    DECIMAL: decimal_of,
    DATE: parse_any_time,
    NAIVE_TIME: parse_any_time,
    "JSON TEXT": partial(load_json, wrappers=without_decimals()),  # of earlier releases
}


def rows(path: str, table: str | None) -> Iterator[tuple[int, Any]]:
    """Yield the rows of a table as documents, each with its row number.

    Raises CorruptInputError.
    """
    try:
        with closing(sqlite3.connect(read_only_uri(path), uri=True)) as connection:
            yield from _rows(connection, os.path.getsize(path), table)
    except sqlite3.DataError:
        raise CorruptInputError(str(too_large())) from None
    except (sqlite3.Error, UnicodeError) as error:
        raise CorruptInputError(f"SQLite: {error}") from None


def _rows(
    connection: sqlite3.Connection, size: int, table: str | None
) -> Iterator[tuple[int, Any]]:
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
            with suppress(InputError, ArithmeticError, KeyError, TypeError, ValueError):
                fields[name] = restore[name](value)  # unless it is null, or was edited
    return fields


def _table(connection: sqlite3.Connection, requested: str | None) -> str:
    found = connection.execute("SELECT name FROM sqlite_master WHERE type IN ('table', 'view')")
    names = [str(name) for (name,) in found if not str(name).startswith("sqlite_")]
    if requested is None and not names:
        raise InputError("the SQLite database has no tables")
    if requested is None and len(names) > 1:
        available = ", ".join(map(repr, names))
        raise InputError(
            f"the file has more than one table ({available}). Select one with {option('table')}"
        )
    if requested is not None and requested not in names:
        raise not_found("table", requested, names)
    return names[0] if requested is None else requested


def quoted(name: str) -> str:
    """Quote an SQL identifier."""
    return '"' + name.replace('"', '""') + '"'


@contextmanager
def staged(selections: Sequence[Selection]) -> Iterator[sqlite3.Connection]:
    """Provide a temporary database with a table for each selection."""
    with closing(sqlite3.connect(temporary_sqlite_name())) as connection:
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
    if kinds - {int} == {Decimal}:
        return DECIMAL
    if kinds and kinds <= {date, NaiveDatetime}:
        return DATE if kinds == {date} else NAIVE_TIME
    if kinds and kinds <= {list, dict}:
        return JSON
    return ""


def _value(selection: Selection, id: str, name: str, value: Any, declared: str) -> Any:
    if isinstance(value, float) and math.isnan(value):
        selection.warn(name, id, "NaN becomes null")
    elif isinstance(value, bool) and not declared:
        selection.warn(name, id, "booleans among other types become 0 and 1")
    elif isinstance(value, int) and declared == DECIMAL:
        selection.warn(name, id, "integers among decimals are exported as decimals")
    elif type(value) in (Decimal, date):
        if not declared:
            selection.warn(name, id, "decimals and dates among other types become strings")
        return str(value)
    elif isinstance(value, (list, dict, datetime)):
        if not declared:
            effect = "lists, objects and datetimes among other types become strings"
            selection.warn(name, id, effect)
        return text_of(value)
    return value
