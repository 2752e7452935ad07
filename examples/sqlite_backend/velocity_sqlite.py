"""A VelocityDB backend that stores a database in a SQLite file, which processes can share.

velocity.connect("sqlite:///var/lib/app.db") opens an absolute path, and "sqlite://app.db" a
relative one.
"""

import os
import sqlite3
import threading
import time
import weakref
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import replace
from typing import Any
from urllib.parse import unquote_to_bytes

from velocity import ConfigError, StorageError, UnavailableError
from velocity.backend import (
    CatalogEntry,
    Change,
    ConnectOptions,
    Record,
    StorageAdmin,
    StorageBackend,
)

PAGE_RECORDS = 256
PAGE_BYTES = 4 << 20  # a page ends after this much data
END = b"\xff"  # above every id, because UTF-8 has no such byte
TIMEOUT_MAX = 2_000_000  # seconds; SQLite takes milliseconds in 32 bits, and ignores an overflow

SETUP = """
PRAGMA journal_mode = WAL;
PRAGMA synchronous = FULL;
CREATE TABLE IF NOT EXISTS velocity_collections (
    name TEXT NOT NULL UNIQUE, number INTEGER PRIMARY KEY AUTOINCREMENT, level INTEGER NOT NULL,
    metadata BLOB NOT NULL, change_count INTEGER NOT NULL DEFAULT 0,
    size INTEGER NOT NULL DEFAULT 0);
CREATE TABLE IF NOT EXISTS velocity_records (
    number INTEGER NOT NULL, id BLOB NOT NULL, stamp INTEGER NOT NULL, expires INTEGER NOT NULL,
    data BLOB NOT NULL, PRIMARY KEY (number, id));
CREATE INDEX IF NOT EXISTS velocity_expiring ON velocity_records (expires, number)
    WHERE expires > 0;
CREATE TRIGGER IF NOT EXISTS velocity_inserted AFTER INSERT ON velocity_records
    BEGIN UPDATE velocity_collections SET size = size + 1 WHERE number = new.number; END;
CREATE TRIGGER IF NOT EXISTS velocity_deleted AFTER DELETE ON velocity_records
    BEGIN UPDATE velocity_collections SET size = size - 1 WHERE number = old.number; END;
"""
ENTRIES = "SELECT name, number, level, metadata, change_count FROM velocity_collections"


class SQLiteAdmin(StorageAdmin):
    def __init__(self, backend: SQLiteBackend) -> None:
        super().__init__(backend)
        self.backend = weakref.proxy(backend)

    def compact(self) -> int:
        """Also erase deleted rows, which remain in free pages and in the write-ahead log."""
        freed = super().compact()
        self.backend.query("VACUUM")
        self.backend.query("PRAGMA wal_checkpoint(TRUNCATE)")
        return freed


class SQLiteBackend(StorageBackend):
    """Threads share one connection."""

    capabilities = replace(StorageBackend.capabilities, native_types=True)

    def __init__(self, url: str, options: ConnectOptions) -> None:
        super().__init__(options)
        self.admin = SQLiteAdmin(self)
        self.path = _path_of(url)
        self.lock = threading.RLock()
        self.connection: sqlite3.Connection | None = None
        with _registry_lock:
            _backends.add(self)
        self.catalog()  # reports an unusable file now

    def __str__(self) -> str:
        return f"{self.path!r}, {super().__str__()}"

    def catalog(self) -> list[CatalogEntry]:
        return [CatalogEntry(*row) for row in self.query(ENTRIES)]

    def catalog_entry(self, name: str) -> CatalogEntry | None:
        rows = self.query(f"{ENTRIES} WHERE name = ?", name)
        return CatalogEntry(*rows[0]) if rows else None

    def add_entry(self, name: str, level: int, metadata: bytes) -> bool:
        insert = """INSERT OR IGNORE INTO velocity_collections (name, level, metadata)
            VALUES (?, ?, ?)"""
        with self.write_lock() as sql:
            return sql.execute(insert, (name, level, metadata)).rowcount == 1

    def rename_entry(self, entry: CatalogEntry, name: str) -> bool:
        update = "UPDATE OR IGNORE velocity_collections SET name = ? WHERE name = ? AND number = ?"
        with self.write_lock() as sql:
            return sql.execute(update, (name, entry.name, entry.number)).rowcount == 1

    def remove_entry(self, number: int) -> bool:
        with self.write_lock() as sql:
            sql.execute("DELETE FROM velocity_records WHERE number = ?", (number,))
            delete = "DELETE FROM velocity_collections WHERE number = ?"
            return sql.execute(delete, (number,)).rowcount == 1

    def read_records(self, number: int, ids: Sequence[str]) -> list[Record]:
        marks = ",".join("?" * len(ids))
        select = f"SELECT id, data FROM velocity_records WHERE number = ? AND id IN ({marks})"
        rows = self.query(select, number, *(id.encode() for id in ids))
        return [Record.from_bytes(id.decode(), data) for id, data in rows]

    def scan_records(
        self, number: int, low: bytes, high: bytes | None, reverse: bool, limit: int
    ) -> list[Record]:
        high = END if high is None else high
        where = f"number = ? AND id >= ? AND id < ? ORDER BY id {'DESC' if reverse else 'ASC'}"
        return self.page(where, number, low, high, limit)

    def candidates(self, number: int, filter: Mapping[str, Any]) -> Iterator[Record] | None:
        """Records hold strings as UTF-8, so SQLite can skip those that lack a required one."""
        for path, value in filter.items():
            if isinstance(value, str) and value and not path.startswith(("$", "_id")):
                return self.containing(number, value.encode())
        return None

    def containing(self, number: int, text: bytes) -> Iterator[Record]:
        where, last = "number = ? AND id > ? AND instr(data, ?) ORDER BY id", ""
        while page := self.page(where, number, last.encode(), text, PAGE_RECORDS):
            yield from page
            last = page[-1].id

    def page(self, where: str, *arguments: object) -> list[Record]:
        select = f"SELECT id, data FROM velocity_records WHERE {where} LIMIT ?"
        rows, size = [], 0
        with self.connected() as sql, closing(sql.execute(select, arguments)) as cursor:
            while size < PAGE_BYTES and (row := cursor.fetchone()):
                rows.append(row)
                size += len(row[1])
        return [Record.from_bytes(id.decode(), data) for id, data in rows]

    def count_records(self, number: int, now: int) -> int:
        select = """SELECT size - (SELECT count(*) FROM velocity_records
            INDEXED BY velocity_expiring WHERE expires > 0 AND expires <= ? AND number = c.number)
            FROM velocity_collections AS c WHERE number = ?"""
        return sum(count for (count,) in self.query(select, now, number))

    def commit(self, changes: Sequence[Change]) -> bool:
        with self.write_lock() as sql:
            entries = [_entry(sql, change.number) for change in changes]
            if not all(c.holds(entry, _stamps(sql, c)) for c, entry in zip(changes, entries)):
                return False
            for change, entry in zip(changes, entries):
                _write(sql, change, entry)
            return True

    def commit_parts(self, parts: Iterable[Change], last: Change) -> bool:
        with self.write_lock() as sql:
            committed = all(self.commit([part]) for part in parts) and self.commit([last])
            if not committed:
                sql.rollback()
            return committed

    def purge(self, now: int) -> None:
        self.query("DELETE FROM velocity_records WHERE expires > 0 AND expires <= ?", now)

    def disconnect(self) -> None:
        with self.lock:
            if self.connection is not None:
                self.connection.close()
                self.connection = None

    @contextmanager
    def write_lock(self) -> Iterator[sqlite3.Connection]:
        """A write transaction. Nested uses share the outermost one."""
        with self.connected() as sql:
            if sql.in_transaction:
                yield sql
                return
            with sql:  # commits, or rolls back after an exception
                sql.execute("BEGIN IMMEDIATE")
                yield sql

    def query(self, statement: str, *arguments: object) -> list[Any]:
        with self.connected() as sql:
            return sql.execute(statement, arguments).fetchall()

    @contextmanager
    def connected(self) -> Iterator[sqlite3.Connection]:
        """Exclusive use of the connection. Translates SQLite's errors."""
        with self.lock:
            self.check_open()
            try:
                if self.connection is None:
                    self.connection = _connect(self.path, self.config.timeout)
                yield self.connection
            except sqlite3.Error as error:
                if _is_busy(error):
                    raise UnavailableError(f"{self.path}: {error}", "not-applied") from error
                raise StorageError(f"{self.path}: {error}") from error


def _path_of(url: str) -> str:
    """The path is absolute, so that a reconnect after chdir opens the same file."""
    rest = url.partition("://")[2]
    path = os.fsdecode(unquote_to_bytes(os.fsencode(rest)))
    if not path or "\0" in path or "@" in rest.partition("/")[0] or "?" in rest:
        raise ConfigError("a sqlite URL must have only a path, such as sqlite:///data/app.db")
    if path.lstrip("/") == ":memory:":
        raise ConfigError("a sqlite URL must specify a file. Use velocity.open() for memory")
    return os.path.abspath(os.path.expanduser(path))


def _entry(sql: sqlite3.Connection, number: int) -> CatalogEntry | None:
    row = sql.execute(f"{ENTRIES} WHERE number = ?", (number,)).fetchone()
    return None if row is None else CatalogEntry(*row)


def _stamps(sql: sqlite3.Connection, change: Change) -> dict[str, int]:
    select = "SELECT stamp FROM velocity_records WHERE number = ? AND id = ?"
    rows = {
        id: sql.execute(select, (change.number, id.encode())).fetchone() for id in change.stamps
    }
    return {id: row[0] for id, row in rows.items() if row is not None}


def _write(sql: sqlite3.Connection, change: Change, entry: CatalogEntry) -> None:
    number = change.number
    sql.executemany(
        """INSERT INTO velocity_records VALUES (?, ?, ?, ?, ?) ON CONFLICT (number, id) DO UPDATE
        SET stamp = excluded.stamp, expires = excluded.expires, data = excluded.data""",
        ((number, r.id.encode(), r.stamp, r.expires, r.to_bytes()) for r in change.puts),
    )
    deletes = ((number, id.encode()) for id in change.deletes)
    sql.executemany("DELETE FROM velocity_records WHERE number = ? AND id = ?", deletes)
    if (new := change.applied_to(entry)) != entry:
        update = "UPDATE velocity_collections SET metadata = ?, change_count = ? WHERE number = ?"
        sql.execute(update, (new.metadata, new.change_count, number))


def _connect(path: str, timeout: float) -> sqlite3.Connection:
    timeout = min(timeout, TIMEOUT_MAX)
    deadline = time.monotonic() + timeout
    while True:
        sql = sqlite3.connect(path, timeout=timeout, isolation_level=None, check_same_thread=False)
        try:
            sql.executescript(SETUP)
            return sql
        except sqlite3.Error as error:
            sql.close()
            # SQLite does not wait when two connections switch a new file to WAL at once.
            if not _is_busy(error) or time.monotonic() > deadline:
                raise


def _is_busy(error: sqlite3.Error) -> bool:
    return "database is locked" in str(error)


# A SQLite connection must not cross a fork. Both processes reconnect on their next call.
_backends: weakref.WeakSet[SQLiteBackend] = weakref.WeakSet()
_registry_lock = threading.Lock()
_held = ExitStack()


def _before_fork() -> None:
    _registry_lock.acquire()
    for backend in list(_backends):
        _held.enter_context(backend.lock)
        backend.disconnect()


def _after_fork() -> None:
    _held.close()
    _registry_lock.release()


os.register_at_fork(before=_before_fork, after_in_parent=_after_fork, after_in_child=_after_fork)
