"""Compare pipelines, `$expr`, `$regex` and `to_arrow` with Python loops and DuckDB.

    python -m bench.workloads.everyday.pipelines [--count N] [--rounds N]

The loops read a list of dicts. DuckDB reads its own table, with one thread.
"""

import math
import re
from collections import defaultdict
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from importlib.util import find_spec
from typing import Any

import velocity
from bench.harness.command import add_rounds, parser_for, progress
from bench.harness.data import Fields
from bench.harness.rounds import Rounds, interleaved, verify
from bench.harness.tables import latency_cell, quotient, table
from bench.workloads.everyday.orders import customers, small_orders

COUNT_MAX = 100_000
FIRST, CACHED, LOOP, DUCKDB = "First read", "Cached", "Python", "DuckDB"
AMOUNT = {"$multiply": ["$qty", "$price"]}
PATTERN = "w17 .*w2"


@dataclass
class Query:
    """Each implementation returns a count, or the sum of each group in any order."""

    ours: Callable[[], Any]
    loop: Callable[[], Any]
    sql: str | None = None


def sums(orders: list[Fields], key: Callable[[Fields], Any], value: Callable[[Fields], Any]) -> Any:
    def loop() -> Iterable[float]:
        totals: dict[Any, float] = defaultdict(float)
        for order in orders:
            totals[key(order)] += value(order)
        return totals.values()

    return loop


def group_queries(
    stored: velocity.Collection, orders: list[Fields], people: dict[str, Fields]
) -> dict[str, Query]:
    def grouped(key: Any, value: Any, *before: Any) -> Callable[[], list[float]]:
        pipeline = [*before, {"$group": {"_id": key, "sum": {"$sum": value}}}]
        return lambda: [group["sum"] for group in stored.aggregate(pipeline)]

    def unwound() -> Iterable[int]:
        totals: dict[str, int] = defaultdict(int)
        for order in orders:
            for item in order["items"]:
                totals[item["sku"]] += item["n"]
        return totals.values()

    join = {"from": "customers", "localField": "customer", "foreignField": "_id", "as": "p"}
    return {
        "Sum of a product": Query(
            grouped("$address.city", AMOUNT),
            sums(orders, lambda d: d["address"]["city"], lambda d: d["qty"] * d["price"]),
            "SELECT sum(qty * price) FROM orders GROUP BY address.city",
        ),
        "Conditional count": Query(
            grouped("$address.city", {"$cond": [{"$eq": ["$state", "done"]}, 1, 0]}),
            sums(orders, lambda d: d["address"]["city"], lambda d: d["state"] == "done"),
            "SELECT sum((state = 'done')::int) FROM orders GROUP BY address.city",
        ),
        "Sum by day": Query(
            grouped({"$dateTrunc": {"date": "$at", "unit": "day"}}, "$price"),
            sums(orders, lambda d: d["at"].date(), lambda d: d["price"]),
            'SELECT sum(price) FROM orders GROUP BY "at"::timestamp::date',
        ),
        "`$unwind`, `$group`": Query(
            grouped("$items.sku", "$items.n", {"$unwind": "$items"}),
            unwound,
            "SELECT sum(i.n) FROM (SELECT unnest(items) i FROM orders) GROUP BY i.sku",
        ),
        "`$lookup`, `$group`": Query(
            grouped("$p.country", "$price", {"$lookup": join}, {"$unwind": "$p"}),
            sums(orders, lambda d: people[d["customer"]]["country"], lambda d: d["price"]),
            "SELECT sum(price) FROM orders JOIN customers ON id = customer GROUP BY country",
        ),
    }


def scan_queries(stored: velocity.Collection, orders: list[Fields]) -> dict[str, Query]:
    search = re.compile(PATTERN).search
    queries = {
        "`count` by `$expr`": Query(
            lambda: [stored.count({"$expr": {"$gt": [AMOUNT, 500]}})],
            lambda: [sum(d["qty"] * d["price"] > 500 for d in orders)],
            "SELECT count(*) FROM orders WHERE qty * price > 500",
        ),
        "`count` by `$regex`": Query(
            lambda: [stored.count({"note": {"$regex": PATTERN}})],
            lambda: [sum(1 for d in orders if search(d["note"]))],
            f"SELECT count(*) FROM orders WHERE regexp_matches(note, '{PATTERN}')",
        ),
    }
    if find_spec("pyarrow"):
        from pyarrow import Table

        queries["`to_arrow`; `Table.from_pylist`"] = Query(
            lambda: [len(stored.to_arrow()["items"].combine_chunks().values)],
            lambda: [len(Table.from_pylist(orders)["items"].combine_chunks().values)],
        )
    return queries


def duckdb_of(orders: list[Fields], people: dict[str, Fields]) -> Any:
    """Return a connection with both tables, or None if DuckDB is not installed."""
    if not (find_spec("duckdb") and find_spec("pyarrow")):
        return None
    import duckdb
    from pyarrow import Table

    connection = duckdb.connect()
    connection.execute("SET threads = 1; SET timezone = 'UTC'")
    rows = {"orders": orders, "customers": [{"id": id, **each} for id, each in people.items()]}
    for name, each in rows.items():
        connection.from_arrow(Table.from_pylist(each)).create(name)
    return connection


def measure_query(
    title: str, query: Query, stored: velocity.Collection, duckdb: Any, rounds: int
) -> Rounds:
    def before(name: str) -> None:
        if name == FIRST:
            stored._clear_column_cache()
        elif name == CACHED:  # a field is cached on its second read
            query.ours()

    runs = {FIRST: query.ours, CACHED: query.ours, LOOP: query.loop}
    if duckdb and query.sql:
        runs[DUCKDB] = lambda: [value for (value,) in duckdb.execute(query.sql).fetchall()]
    expected = sorted(query.loop())
    for name, run in runs.items():
        before(name)
        pairs = zip(sorted(run()), expected, strict=True)
        verify(f"{title}, {name}", [pair for pair in pairs if not math.isclose(*pair)], [])
    return interleaved(runs, rounds, before=before)


def measure(count: int, rounds: int) -> dict[str, Rounds]:
    documents, people = small_orders(count), customers(count)
    orders = list(documents.values())
    duckdb = duckdb_of(orders, people)
    with velocity.open() as db:
        stored = db.create_collection("orders")
        stored.put_many(documents.items())
        db.create_collection("customers").put_many(people.items())
        queries = group_queries(stored, orders, people) | scan_queries(stored, orders)
        return {
            title: measure_query(title, query, stored, duckdb, rounds)
            for title, query in queries.items()
        }


def duckdb_cell(times: Rounds) -> str:
    theirs, *ours = (latency_cell(times[name], unit=1e6) for name in (DUCKDB, FIRST, CACHED))
    return f"{theirs} ({', '.join(quotient(theirs, each) for each in ours)})"


def pipelines_table(results: dict[str, Rounds], count: int, rounds: int) -> str:
    rows = [
        [
            title,
            latency_cell(times[FIRST], unit=1e6),
            latency_cell(times[LOOP], times[FIRST], unit=1e6),
            latency_cell(times[CACHED], unit=1e6),
            duckdb_cell(times) if DUCKDB in times else "",
        ]
        for title, times in results.items()
    ]
    return (
        f"**CPU time in ms per call** (`memory-only`, {count:,} orders, {rounds} rounds; DuckDB "
        "is compared with the first read, then with cached columns)"
        f"\n\n{table(['Query', FIRST, LOOP, CACHED, DUCKDB], rows)}"
    )


def main(arguments: list[str] | None = None) -> None:
    parser = parser_for(__spec__, __doc__, COUNT_MAX)
    add_rounds(parser, 5)
    options = parser.parse_args(arguments)
    progress("pipelines")
    print(pipelines_table(measure(options.count, options.rounds), options.count, options.rounds))


if __name__ == "__main__":
    main()
