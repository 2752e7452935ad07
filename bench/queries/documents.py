"""The documents of the query benchmark, and the peers that store them.

A document has the five fields of data.py, with values that suit the queries. `age` has 100 values,
so each matches 1% of the documents. `priority` is nearly unique and unordered. SQLite and DuckDB
have a typed column for each field.
"""

import sqlite3
from collections.abc import Iterable, Iterator
from importlib.util import find_spec
from typing import Any

from bench.harness.data import SCATTER, STATES, Fields, document_id, name_of

AGES = 100
PRIORITIES = 1_000_000

# The fields of each index, in both VelocityDB and SQLite.
INDEXES: tuple[tuple[str, ...], ...] = (("email",), ("age",), ("state", "priority"))


def email_of(number: int) -> str:
    return f"u{number}@example.org"


def age_of(number: int) -> int:
    return number * 7 % AGES


def priority_of(number: int, revision: int = 0) -> int:
    return (number + revision) * SCATTER % PRIORITIES


def person(number: int, revision: int = 0) -> Fields:
    return {
        "name": name_of(number),
        "age": age_of(number),
        "email": email_of(number),
        # number % 4 would correlate with the age.
        "state": STATES[number // AGES % 4],
        "priority": priority_of(number, revision),
    }


def people(numbers: Iterable[int]) -> Iterator[tuple[str, Fields]]:
    return ((document_id(number), person(number)) for number in numbers)


class Sqlite:
    """SQLite in memory, with typed columns."""

    def __init__(self, count: int, indexes: Iterable[tuple[str, ...]] = INDEXES) -> None:
        self.connection = sqlite3.connect(":memory:", isolation_level=None)
        self.execute = self.connection.cursor().execute
        self.execute(
            "CREATE TABLE documents (id TEXT PRIMARY KEY,"
            " name TEXT, age INTEGER, email TEXT, state TEXT, priority INTEGER)"
        )
        self.insert_missing(count)
        for paths in indexes:
            unique = "UNIQUE" if paths == ("email",) else ""
            columns = ", ".join(paths)
            self.execute(f"CREATE {unique} INDEX by_{'_'.join(paths)} ON documents ({columns})")
        self.execute("ANALYZE")

    def insert_missing(self, count: int) -> None:
        self.execute("BEGIN")
        self.connection.executemany(
            "INSERT OR IGNORE INTO documents VALUES (?, ?, ?, ?, ?, ?)",
            ((id, *fields.values()) for id, fields in people(range(count))),
        )
        self.execute("COMMIT")

    def documents(self, rest: str, *values: Any) -> list[Fields]:
        rows = self.execute(
            f"SELECT name, age, email, state, priority FROM documents {rest}", values
        )
        return [
            {"name": name, "age": age, "email": email, "state": state, "priority": priority}
            for name, age, email, state, priority in rows
        ]

    def count(self, condition: str, *values: Any) -> int:
        rows = self.execute(f"SELECT count(*) FROM documents WHERE {condition}", values)
        return int(rows.fetchone()[0])


def open_duckdb(count: int) -> Any:
    """Return an in-memory DuckDB with the rows, or None if DuckDB or pyarrow is not installed.

    It uses one thread, because the benchmark compares the CPU time of the calling thread.
    """
    if not (find_spec("duckdb") and find_spec("pyarrow")):
        return None
    import duckdb
    import pyarrow

    rows = pyarrow.Table.from_pylist([person(number) for number in range(count)])  # noqa: F841
    connection = duckdb.connect(":memory:", config={"threads": 1})
    connection.execute("CREATE TABLE people AS SELECT * FROM rows")
    return connection
