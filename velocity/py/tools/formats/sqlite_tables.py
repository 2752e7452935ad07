"""Replaces tables of an SQLite database, and preserves everything else in it."""

import re
import sqlite3
from collections.abc import Iterator
from contextlib import closing

from velocity.py.tools.formats.sqlite import quoted

LOCK_TIMEOUT = 10.0  # seconds
_MISSING_COLUMN = re.compile("no such column|has no column named")


def replace_tables(source: sqlite3.Connection, path: str) -> list[str]:
    """Copy all tables of `source` into the database at `path` in one transaction.

    Returns:
        A warning for each index, trigger, view and foreign key that does not fit the new tables.

    Raises:
        sqlite3.Error: The copy failed, and the database is unchanged.
    """
    tables = dict(source.execute("SELECT name, sql FROM sqlite_master WHERE type = 'table'"))
    target = sqlite3.connect(path, timeout=LOCK_TIMEOUT, isolation_level=None)
    with closing(target), target:
        target.execute("PRAGMA foreign_keys = OFF")  # DROP TABLE would cascade to other tables
        target.execute("BEGIN EXCLUSIVE")  # waits for readers once, instead of at each cache spill
        invalid_before = set(_invalid_dependents(target))
        warnings: list[str] = []
        for name, definition in tables.items():
            warnings += _replace(source, target, name, definition)
            warnings += _rebuild_text_indexes(target, name)
        warnings += (each for each in _invalid_dependents(target) if each not in invalid_before)
        for name in tables:
            warnings += _violated_foreign_keys(target, name)
    return warnings


def _replace(
    source: sqlite3.Connection, target: sqlite3.Connection, table: str, definition: str
) -> list[str]:
    _check_name(target, table)
    attached = target.execute(
        "SELECT type, name, sql FROM sqlite_master WHERE tbl_name = ? COLLATE NOCASE "
        "AND type IN ('index', 'trigger') AND sql IS NOT NULL",
        (table,),
    ).fetchall()
    indexed = {name: _indexed_columns(target, name) for _, name, _ in attached}
    target.execute(f"DROP TABLE IF EXISTS {quoted(table)}")
    target.execute(definition)
    rows = source.execute(f"SELECT * FROM {quoted(table)}")
    columns = [each[0] for each in rows.description]
    target.executemany(f"INSERT INTO {quoted(table)} VALUES ({','.join('?' * len(columns))})", rows)
    warnings = []
    for kind, name, sql in attached:  # after the rows, so that no trigger changes another table
        try:
            target.execute(sql)
            _compile_writes(target, table, indexed[name] if kind == "index" else columns)
        except sqlite3.Error as error:
            if isinstance(error, sqlite3.IntegrityError) or _MISSING_COLUMN.search(str(error)):
                target.execute(f"DROP {kind} IF EXISTS {quoted(name)}")
                warnings.append(f"{kind} {name!r} was dropped ({error}). Its definition: {sql}")
            else:
                raise
    return warnings


def _rebuild_text_indexes(target: sqlite3.Connection, table: str) -> list[str]:
    """Rebuild the FTS tables with this external content, whose row ids now refer to other rows."""
    spellings = [table, f"[{table}]", *(q + table.replace(q, 2 * q) + q for q in "'\"`")]
    content = "|".join(map(re.escape, spellings))
    pattern = rf"(?is)\bUSING\W+fts[45]\b.*\bcontent\s*=\s*({content})\s*[,)]"
    found = target.execute("SELECT name, sql FROM sqlite_master WHERE type = 'table'")
    warnings = []
    for name in [name for name, sql in found if re.search(pattern, sql)]:
        try:
            target.execute(f"INSERT INTO {quoted(name)} ({quoted(name)}) VALUES ('rebuild')")
        except sqlite3.OperationalError as error:  # such as a missing column or tokenizer
            if not target.in_transaction:
                raise
            warnings.append(f"full-text index {name!r} is outdated ({error}). Rebuild it")
    return warnings


def _check_name(target: sqlite3.Connection, table: str) -> None:
    """Raise unless the name is free, or is exactly that of an ordinary table."""
    found = target.execute(
        "SELECT type, name, rootpage FROM sqlite_master "
        "WHERE name = ? COLLATE NOCASE AND type != 'trigger'",
        (table,),
    )
    for kind, name, page in found.fetchall():
        listed = target.execute(f"PRAGMA table_list({quoted(name)})").fetchall()  # SQLite 3.37
        if kind == "table" and (not page or any(each[2] == "shadow" for each in listed)):
            kind = "virtual table"
        if (kind, name) != ("table", table):
            raise sqlite3.IntegrityError(
                f"the name of collection {table!r} conflicts with the {kind} {name!r}. Rename one "
                "of them, or export to another file"
            )


def _indexed_columns(target: sqlite3.Connection, index: str) -> list[str]:
    found = target.execute("SELECT name FROM pragma_index_info(?) WHERE name NOT NULL", (index,))
    return [name for (name,) in found]


def _writable_columns(target: sqlite3.Connection, table: str) -> list[str]:
    return [name for (name,) in target.execute("SELECT name FROM pragma_table_info(?)", (table,))]


def _compile_writes(target: sqlite3.Connection, table: str, columns: list[str]) -> None:
    """Raise if one of the columns, or one that a trigger of the table uses, does not exist.

    CREATE TRIGGER checks no columns, and CREATE INDEX reads an unknown quoted name as a string.
    """
    name, values = quoted(table), ",".join(map(quoted, _writable_columns(target, table)))
    writes = [f"INSERT INTO {name} SELECT {values} FROM {name}", f"DELETE FROM {name}"]
    if columns:
        writes.append(f"UPDATE {name} SET " + ",".join(f"{quoted(c)} = NULL" for c in columns))
    for write in writes:
        try:
            target.execute(f"{write} WHERE 0")
        except sqlite3.OperationalError as error:
            if "no such function" not in str(error):  # the application may define it
                raise


def _invalid_dependents(target: sqlite3.Connection) -> Iterator[str]:
    """Describe the views that cannot be read, and the tables whose triggers cannot run."""
    found = target.execute(
        "SELECT type, name FROM sqlite_master WHERE type = 'view' OR type = 'table' AND "
        "name COLLATE NOCASE IN (SELECT tbl_name FROM sqlite_master WHERE type = 'trigger')"
    )
    for kind, name in found.fetchall():
        try:
            if kind == "view":
                target.execute(f"SELECT * FROM {quoted(name)} LIMIT 0")
            else:
                _compile_writes(target, name, _writable_columns(target, name))
        except sqlite3.OperationalError as error:
            if not target.in_transaction:  # an I/O error has rolled it back
                raise
            subject = "view" if kind == "view" else "a trigger of table"
            yield f"{subject} {name!r} does not fit the exported tables: {error}"


def _violated_foreign_keys(target: sqlite3.Connection, table: str) -> Iterator[str]:
    children = target.execute(
        "SELECT DISTINCT name FROM sqlite_master, pragma_foreign_key_list(name) "
        "WHERE type = 'table' AND \"table\" = ? COLLATE NOCASE",
        (table,),
    )
    for (child,) in children.fetchall():
        try:
            violations = target.execute(f"PRAGMA foreign_key_check({quoted(child)})")
            if count := sum(each[2].lower() == table.lower() for each in violations):
                yield f"table {child!r} refers to rows that are not in {table!r} ({count:,} found)"
        except sqlite3.OperationalError as error:
            if not target.in_transaction:
                raise
            yield f"table {child!r} does not fit the exported tables: {error}"
