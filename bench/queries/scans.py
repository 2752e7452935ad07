"""Queries that read every document of a collection."""

from collections.abc import Callable, Iterator
from importlib.util import find_spec
from random import randrange

from bench.harness.timing import Case
from bench.queries.documents import AGES, age_of, people, person, priority_of
from bench.queries.rows import Datasets, Work, full_scan

FIRST, CACHED, CHANGED = "First read", "Cached", "1% changed"


def cache_states(data: Datasets, ours: Callable[[], int], expected: int) -> list[Case]:
    """Return cases for a read from cached columns, a first read, and a read after writes.

    A field is cached on its second read, so two reads precede the timed one.
    """

    def cached() -> None:
        for _ in range(2):
            ours()

    def written() -> None:
        cached()
        data.bare.put_many(people(range(randrange(100), data.count, 100)))

    return [
        full_scan(CACHED, data.count, ours, expected, cached),
        full_scan(FIRST, data.count, ours, expected, data.bare._clear_column_cache),
        full_scan(CHANGED, data.count, ours, expected, written),
    ]


def scan(data: Datasets) -> Work:
    bound = AGES // 2
    expected = sum(
        age_of(n) >= bound and person(n)["state"] == "waiting" for n in range(data.count)
    )

    def ours() -> int:
        return int(data.bare.count({"age": {"$gte": bound}, "state": "waiting"}))

    def comprehension() -> int:
        return len([d for d in data.plain if d["age"] >= bound and d["state"] == "waiting"])

    def theirs() -> int:
        # The unary + prevents SQLite from using its indexes.
        return data.sqlite.count("+age >= ? AND +state = ?", bound, "waiting")

    cases = [
        *cache_states(data, ours, expected),
        full_scan("Python loop", data.count, comprehension, expected),
        full_scan("SQLite", data.count, theirs, expected),
    ]
    return Work("`count`, two conditions", cases)


def group(data: Datasets) -> Work:
    pipeline = [{"$group": {"_id": "$state", "n": {"$count": {}}, "sum": {"$sum": "$priority"}}}]
    expected = data.count + sum(map(priority_of, range(data.count)))

    def ours() -> int:
        return sum(row["n"] + row["sum"] for row in data.bare.aggregate(pipeline))

    def python_loop() -> int:
        groups: dict[str, list[int]] = {}
        for fields in data.plain:
            totals = groups.setdefault(fields["state"], [0, 0])
            totals[0] += 1
            totals[1] += fields["priority"]
        return sum(map(sum, groups.values()))

    def theirs() -> int:
        query = "SELECT state, count(*), sum(priority) FROM people GROUP BY state"
        return sum(int(n + total) for _, n, total in data.duckdb.execute(query).fetchall())

    cases = [
        *cache_states(data, ours, expected),
        full_scan("Python loop", data.count, python_loop, expected),
    ]
    if data.duckdb is not None:
        cases.append(full_scan("DuckDB", data.count, theirs, expected))
    return Work("`aggregate`, `$group`", cases)


def columns(data: Datasets) -> Iterator[Work]:
    if find_spec("numpy") is None:
        return
    import numpy

    expected = sum(map(age_of, range(data.count)))

    def ours() -> int:
        return int(data.bare.column("age").sum())

    def theirs() -> int:
        ages = numpy.fromiter((fields["age"] for fields in data.plain), numpy.int64, data.count)
        return int(ages.sum())

    cases = [
        *cache_states(data, ours, expected),
        full_scan("`numpy.fromiter`", data.count, theirs, expected),
    ]
    yield Work("`column`", cases)
    if find_spec("pyarrow") is None:
        return
    import pyarrow

    def export() -> int:
        return int(data.bare.to_arrow().num_rows)

    def from_dicts() -> int:
        return int(pyarrow.Table.from_pylist(data.plain).num_rows)

    cases = [
        full_scan(FIRST, data.count, export, data.count),
        full_scan("`Table.from_pylist`", data.count, from_dicts, data.count),
    ]
    yield Work("`to_arrow`", cases)


def scans(data: Datasets) -> Iterator[Work]:
    yield from (scan(data), group(data))
    yield from columns(data)
