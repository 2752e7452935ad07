"""Rows that exceed the memory of a stage, in a private SQLite database.

SQLite keeps 2 MB of it in memory, and the rest in a temporary file without a name.
"""

import sqlite3
from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import contextmanager
from itertools import chain
from typing import Any, overload

from velocity._core.errors import NOTHING_CHANGED, StorageError
from velocity._core.limits import check, checked, hold
from velocity.py.language.aggregate.row_codec import RowCodec
from velocity.py.platform.temporary import temporary_sqlite_name

IN_MEMORY = ":memory:"
CHECK_STEPS = 100_000  # of SQLite's virtual machine, between two checks of the call's limits
SORTED_KEY_MAX = 16 << 10  # bytes; SQLite's sorter holds one key of each 2 MB that it merges
ROW_BYTES = 24  # that SQLite adds to a row


@contextmanager
def _reporting_errors() -> Iterator[None]:
    try:
        yield
    except sqlite3.Error as error:
        raise StorageError(f"cannot use the temporary file of a pipeline: {error}").amend(
            effect=NOTHING_CHANGED, remedy="Set TMPDIR to a directory with free space"
        ) from None


class _Table:
    """Pairs of a key and a row, numbered from 1 by `rowid`. It is written once."""

    _database: sqlite3.Connection | None = None

    def __init__(
        self, pairs: Iterable[tuple[bytes, Any]], is_indexed: bool, may_spill: bool = True
    ) -> None:
        name = temporary_sqlite_name() if may_spill else IN_MEMORY
        self._codec = RowCodec()
        with _reporting_errors():
            self._database = database = sqlite3.connect(name, check_same_thread=False)
            self._execute = database.execute
            database.executescript("PRAGMA journal_mode = OFF; CREATE TABLE rows (key, row)")
            rest = _encoded(pairs, self._codec, name == IN_MEMORY)
            insert = "INSERT INTO rows VALUES (?, ?)"
            long: list[tuple[bytes, bytes]] = []
            self.count = database.executemany(insert, _before_long_key(rest, long)).rowcount
            if is_indexed:  # the rows from a long key on are added to the index one at a time
                self._index_keys()
            self.count += database.executemany(insert, chain(long, rest)).rowcount

    def __del__(self) -> None:
        if self._database is not None:
            self._database.close()

    def _index_keys(self) -> None:
        """Sort the keys, within the limits of the call."""
        assert self._database is not None
        stopped: list[BaseException] = []

        def must_stop() -> int:
            try:
                check()
            except BaseException as error:  # SQLite would discard it
                stopped.append(error)
            return len(stopped)

        self._database.set_progress_handler(must_stop, CHECK_STEPS)
        try:
            self._execute("CREATE INDEX by_key ON rows (key)")
        finally:
            self._database.set_progress_handler(None, 0)
            if stopped:
                raise stopped.pop() from None

    def select(self, clauses: str, *arguments: object) -> Iterator[Any]:
        with _reporting_errors():
            for (row,) in checked(self._execute(f"SELECT row FROM rows {clauses}", arguments)):
                yield self._codec.decode(row)


def _encoded(
    pairs: Iterable[tuple[bytes, Any]], codec: RowCodec, is_held: bool
) -> Iterator[tuple[bytes, bytes]]:
    size = 0
    for key, row in checked(pairs):
        data = codec.encode(row)
        if is_held:
            size += 2 * len(key) + len(data) + ROW_BYTES
            hold(size)
        yield key, data


def _before_long_key(
    pairs: Iterator[tuple[bytes, bytes]], long: list[tuple[bytes, bytes]]
) -> Iterator[tuple[bytes, bytes]]:
    """Yield pairs until one has a key that is too long to sort, and append that one to `long`."""
    for pair in pairs:
        if len(pair[0]) > SORTED_KEY_MAX:
            long.append(pair)
            return
        yield pair


class SpilledRows[T](Sequence[T]):
    """Rows by their positions, which must not be negative."""

    def __init__(self, rows: Iterable[T]) -> None:
        self._table = _Table(((b"", row) for row in rows), is_indexed=False)

    def __len__(self) -> int:
        return self._table.count

    def __iter__(self) -> Iterator[T]:
        return self._table.select("ORDER BY rowid")

    @overload
    def __getitem__(self, at: int) -> T: ...
    @overload
    def __getitem__(self, at: slice) -> Sequence[T]: ...
    def __getitem__(self, at: int | slice) -> T | Sequence[T]:
        start, end = at.indices(len(self))[:2] if isinstance(at, slice) else (at, at + 1)
        found = self._table.select("WHERE rowid > ? AND rowid <= ? ORDER BY rowid", start, end)
        rows: list[T] = list(found)
        return rows if isinstance(at, slice) else rows[0]


class SpilledSort[T]:
    """The first `limit` rows in the order of their keys. Equal keys keep their order."""

    def __init__(self, pairs: Iterable[tuple[bytes, T]], limit: int) -> None:
        self._table, self._limit = _Table(pairs, is_indexed=True), limit

    def __iter__(self) -> Iterator[T]:
        return self._table.select("INDEXED BY by_key ORDER BY key, rowid LIMIT ?", self._limit)


class SpilledIds:
    """The ids of documents by their join keys. They must be given in id order."""

    def __init__(self, pairs: Iterable[tuple[bytes, str]], may_spill: bool) -> None:
        self._table = _Table(pairs, is_indexed=True, may_spill=may_spill)

    def with_any(self, keys: Collection[bytes]) -> Iterable[str]:
        """Return the ids that have one of the keys, in order."""
        found = (self._table.select("WHERE key = ? ORDER BY rowid", key) for key in keys)
        return next(found) if len(keys) == 1 else sorted({id for ids in found for id in ids})
