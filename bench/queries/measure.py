"""Loads the stores, and measures the queries and the memory of the indexes."""

from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import velocity
from bench.harness.command import Progress, temporary_directory
from bench.harness.data import document_id
from bench.harness.timing import Samples
from bench.harness.timing import measure as measure_cases
from bench.queries.calls import LIMIT, calls
from bench.queries.documents import AGES, INDEXES, Sqlite, open_duckdb, people, person
from bench.queries.rows import Datasets, Work
from bench.queries.scans import scans
from bench.queries.writes import writes
from velocity._core.document import order_key

# Samples by operation and case.
Rows = dict[str, dict[str, Samples]]


@dataclass
class IndexSize:
    name: str
    how: str
    key_bytes: float  # mean of a sample
    bytes_per_entry: float


@dataclass
class Results:
    count: int
    rounds: int
    lookups: Rows  # per call
    scans: Rows  # per document
    writes: Rows  # per call
    indexes: list[IndexSize]


def collection(database: Any, name: str, count: int, filled: bool, indexes: Any) -> Any:
    """Create a collection. If *filled*, the indexes are created after loading, otherwise before."""
    made = database.create_collection(name)
    if filled:
        made.put_many(people(range(count)))
    for paths in indexes:
        made.create_index(list(paths), unique=paths == ("email",))
    if not filled:
        made.put_many(people(range(count)))
    return made


def index_sizes(indexed: Any, count: int, how: str) -> Iterator[IndexSize]:
    sample = [person(number) for number in range(0, count, max(1, count // 1_000))]
    for index in indexed.indexes:
        keys = [order_key(fields[path]) for fields in sample for path in index.fields]
        size = sum(map(len, keys)) / len(sample)
        name = ", ".join(index.fields)
        yield IndexSize(name, how, size, index.bytes_per_entry)


def fill(database: Any, count: int, progress: Progress) -> Datasets:
    progress(f"queries: loading {count} documents into VelocityDB, SQLite, DuckDB and dicts")
    return Datasets(
        count,
        users=collection(database, "users", count, True, INDEXES),
        small=collection(database, "small", max(count // 10, AGES * LIMIT), True, INDEXES),
        bare=collection(database, "bare", count, True, ()),
        two=collection(database, "two", count, False, INDEXES[1:]),
        sqlite=Sqlite(count),
        duckdb=open_duckdb(count),
        plain=[fields for _, fields in people(range(count))],
    )


def check_filled(data: Datasets) -> None:
    last = data.count - 1
    for each in (data.users, data.bare, data.two):
        if len(each) != data.count or each[document_id(last)].fields != person(last):
            raise RuntimeError(f"queries: collection {each.name} was not loaded completely")


def measure(
    count: int, rounds: int, block_ms: float, parent: Path | None, progress: Progress
) -> Results:
    def run(works: Iterator[Work]) -> Rows:
        rows = {}
        for work in works:
            progress(f"queries: {work.title}")
            rows[work.title] = measure_cases(work.cases, rounds, block_ms / 1e3)
        return rows

    with temporary_directory(parent) as folder, velocity.open(str(folder)) as database:
        data = fill(database, count, progress)
        check_filled(data)
        sizes = list(index_sizes(data.users, count, "after loading"))
        sizes += index_sizes(data.two, count, "before loading")
        return Results(count, rounds, run(calls(data)), run(scans(data)), run(writes(data)), sizes)
