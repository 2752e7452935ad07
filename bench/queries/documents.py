"""The documents of the query benchmark, and the peers that store them.

A document has the five fields of data.py, with values that suit the queries. `age` has 100 values,
so each matches 1% of the documents. `priority` is nearly unique and unordered. SQLite acts as a
document store: it holds JSON text, and its results are decoded. DuckDB holds the rows as columns.
"""

import json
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


def extract(path: str) -> str:
    return f"json_extract(data, '$.{path}')"


class Sqlite:
    """SQLite in memory, with indexes on json_extract expressions."""

    def __init__(self, count: int) -> None:
        self.connection = sqlite3.connect(":memory:", isolation_level=None)
        self.execute = self.connection.execute
        # In a WITHOUT ROWID table, counting by an expression index is 25 times slower.
        self.execute("CREATE TABLE documents (id TEXT PRIMARY KEY, data TEXT)")
        self.execute("BEGIN")
        self.connection.executemany(
            "INSERT INTO documents VALUES (?, ?)",
            ((id, json.dumps(fields)) for id, fields in people(range(count))),
        )
        self.execute("COMMIT")
        for paths in INDEXES:
            unique = "UNIQUE" if paths == ("email",) else ""
            columns = ", ".join(map(extract, paths))
            self.execute(f"CREATE {unique} INDEX by_{'_'.join(paths)} ON documents ({columns})")
        self.execute("ANALYZE")

    def documents(self, rest: str, *values: Any) -> list[Fields]:
        rows = self.execute(f"SELECT data FROM documents {rest}", values)
        return [json.loads(data) for (data,) in rows]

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
