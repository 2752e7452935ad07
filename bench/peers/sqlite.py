"""SQLite through the standard library: msgpack bytes by id."""

import sqlite3
from pathlib import Path

from bench.harness.data import Fields
from bench.harness.packing import pack, unpack
from bench.peers.interface import CACHE_MB, PackedPeer, Tuning, Variant

MAP_SIZE = 1 << 30
STANDARD = Tuning()
GET = "SELECT data FROM documents WHERE id = ?"
PUT = "INSERT INTO documents VALUES (?, ?) ON CONFLICT (id) DO UPDATE SET data = excluded.data"
DELETE = "DELETE FROM documents WHERE id = ?"
SCAN = "SELECT data FROM documents WHERE id >= ? ORDER BY id LIMIT ?"


def connect(
    path: Path | str, synchronous: str = "OFF", cache_mb: int = CACHE_MB
) -> sqlite3.Connection:
    """Open a database that one process owns, as it does a VelocityDB directory."""
    # isolation_level=None: a statement is its own transaction, unless BEGIN opens one.
    connection = sqlite3.connect(path, isolation_level=None)
    connection.executescript(
        "PRAGMA locking_mode = EXCLUSIVE; PRAGMA journal_mode = WAL;"
        f"PRAGMA synchronous = {synchronous}; PRAGMA cache_size = -{cache_mb * 1024}"
    )
    levels = ("OFF", "NORMAL", "FULL", "EXTRA")
    in_force = levels[connection.execute("PRAGMA synchronous").fetchone()[0]]
    if in_force != synchronous:
        raise RuntimeError(f"SQLite must use synchronous={synchronous}, got {in_force}")
    return connection


class Sqlite(PackedPeer):
    def __init__(self, path: str, synchronous: str, tuning: Tuning = STANDARD) -> None:
        self.connection = connect(path, synchronous, tuning.cache_mb)
        self.execute = self.connection.cursor().execute
        create = "CREATE TABLE IF NOT EXISTS documents (id TEXT PRIMARY KEY, data BLOB)"
        if tuning.large_documents:  # they would overflow the pages of a table clustered by id
            self.execute(f"PRAGMA mmap_size = {MAP_SIZE}")
            self.execute(create)
        else:
            self.execute(f"{create} WITHOUT ROWID")

    def get(self, id: str) -> Fields | None:
        row = self.execute(GET, (id,)).fetchone()
        return None if row is None else unpack(row[0])

    def put(self, id: str, fields: Fields) -> None:
        self.execute(PUT, (id, pack(fields)))

    def put_batch(self, pairs: list[tuple[str, Fields]]) -> None:
        self.execute("BEGIN IMMEDIATE")
        self.connection.executemany(PUT, ((id, pack(fields)) for id, fields in pairs))
        self.execute("COMMIT")

    def delete(self, id: str) -> None:
        self.execute(DELETE, (id,))

    def scan(self, start: str, limit: int) -> list[Fields]:
        return [unpack(packed) for (packed,) in self.execute(SCAN, (start, limit))]

    def count(self) -> int:
        return self.execute("SELECT count(*) FROM documents").fetchone()[0]

    def close(self) -> None:
        self.connection.close()


def _file(directory: Path) -> str:
    return str(directory / "documents.sqlite")


VARIANTS = [
    Variant("SQLite", "none", ":memory:", lambda _: Sqlite(":memory:", "OFF"), persistent=False),
    Variant(
        "SQLite",
        "os",
        "synchronous=OFF",
        lambda path: Sqlite(_file(path), "OFF"),
        open_tuned=lambda path, tuning: Sqlite(_file(path), "OFF", tuning),
    ),
    Variant("SQLite", "fsync", "synchronous=FULL", lambda path: Sqlite(_file(path), "FULL")),
]
