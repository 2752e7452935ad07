"""The same operations on large orders in VelocityDB, SQLite, LMDB and MongoDB.

Each function yields a store's operations by title. No store syncs each write.
"""

from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from itertools import count
from pathlib import Path
from typing import Any

import msgspec

import velocity
from bench.harness.data import Fields
from bench.harness.packing import pack, unpack
from bench.peers.sqlite import connect

INDEXES = ("customer", "state", "at", "total", "address.city")
LOAD, GET, SET = "Load, per document", "`get`", "Nested `$set`"
FIND, PROJECT = "Find ten by index", "Find ten by index, two fields"
TOP, GROUP = "Two conditions, sorted top ten", "Sum by city, per document"
MONGOD_CACHE_MB = 256  # the smallest that it accepts
FIELDS = ["total", "address.zip"]
PIPELINE = [
    {"$project": {"address.city": 1, "total": 1}},
    {"$group": {"_id": "$address.city", "sum": {"$sum": "$total"}}},
]

Pairs = list[tuple[str, Fields]]
revisions = count()  # MongoDB skips a write that changes nothing


@dataclass
class Store:
    """LOAD takes a list of pairs, GROUP nothing, and the others an id and its order.

    A read returns the totals of the orders or groups that it has found.
    """

    operations: dict[str, Callable[..., Any]]
    server_pid: int | None = None


def new_zip() -> dict[str, Any]:
    return {"$set": {"address.zip": str(next(revisions))}}


def of_customer(order: Fields) -> Fields:
    return {"customer": order["customer"]}


def new_in_city(order: Fields) -> Fields:
    return {"address.city": order["address"]["city"], "state": "new"}


@contextmanager
def velocity_store(folder: Path, cache_mb: int) -> Iterator[Store]:
    with velocity.open(folder, storage_mode="persistent", cache_size=cache_mb) as db:
        orders = db.create_collection("orders")
        for path in INDEXES:
            orders.create_index(path)

        def find(filter: Fields, **options: Any) -> list[int]:
            return [each.to_dict()["total"] for each in orders.find(filter, **options)]

        yield Store(
            {
                LOAD: orders.put_many,
                GET: lambda id, order: [orders[id].to_dict()["total"]],
                SET: lambda id, order: orders.update(id, new_zip()),
                FIND: lambda id, order: find(of_customer(order)),
                PROJECT: lambda id, order: find(of_customer(order), fields=FIELDS),
                TOP: lambda id, order: find(new_in_city(order), sort="-at", limit=10),
                GROUP: lambda: [group["sum"] for group in orders.aggregate(PIPELINE)],
            }
        )


@contextmanager
def sqlite_store(folder: Path, cache_mb: int) -> Iterator[Store]:
    """Each indexed field has a typed column, next to the order as JSON text."""
    encode, decode = msgspec.json.Encoder().encode, msgspec.json.Decoder().decode

    def row(id: str, order: Fields) -> tuple[Any, ...]:
        indexed = order["customer"], order["state"], order["at"], order["total"]
        return id, *indexed, order["address"]["city"], encode(order).decode()

    def load(pairs: Pairs) -> None:
        db.execute("BEGIN")
        db.executemany(insert, [row(*pair) for pair in pairs])
        db.execute("COMMIT")

    def totals(statement: str, *values: Any) -> list[int]:
        return [row[0] for row in db.execute(statement, values)]

    def find(rest: str, value: Any) -> list[int]:
        rows = db.execute(f"SELECT data FROM orders {rest}", (value,))
        return [decode(data)["total"] for (data,) in rows]

    by_customer = "WHERE customer = ?"
    project = f"SELECT total, json_extract(data, '$.address.zip') FROM orders {by_customer}"
    top = "WHERE city = ? AND +state = 'new' ORDER BY at DESC LIMIT 10"
    group = "SELECT sum(total) FROM orders NOT INDEXED GROUP BY city"
    insert = "INSERT INTO orders VALUES (?, ?, ?, ?, ?, ?, ?)"
    set_zip = "UPDATE orders SET data = json_set(data, '$.address.zip', ?) WHERE id = ?"
    with closing(connect(folder / "orders.sqlite", cache_mb=cache_mb)) as db:
        if cache_mb < MONGOD_CACHE_MB:  # reads miss the cache
            db.execute(f"PRAGMA mmap_size = {2 << 30}")
        db.execute(
            "CREATE TABLE orders (id TEXT PRIMARY KEY,"
            " customer TEXT, state TEXT, at INTEGER, total INTEGER, city TEXT, data TEXT)"
        )
        for number, path in enumerate(INDEXES):
            db.execute(f"CREATE INDEX index{number} ON orders ({path.rpartition('.')[2]})")
        yield Store(
            {
                LOAD: load,
                GET: lambda id, order: find("WHERE id = ?", id),
                SET: lambda id, order: db.execute(set_zip, (str(next(revisions)), id)),
                FIND: lambda id, order: find(by_customer, order["customer"]),
                PROJECT: lambda id, order: totals(project, order["customer"]),
                TOP: lambda id, order: find(top, order["address"]["city"]),
                GROUP: lambda: totals(group),
            }
        )


@contextmanager
def lmdb_store(folder: Path, cache_mb: int) -> Iterator[Store]:
    """LMDB has no indexes, and no cache other than the operating system's."""
    import lmdb

    def load(pairs: Pairs) -> None:
        with db.begin(write=True) as transaction:
            for id, order in pairs:
                transaction.put(id.encode(), pack(order))

    def get(id: str, order: Fields) -> list[int]:
        with db.begin(buffers=True) as transaction:
            return [unpack(transaction.get(id.encode()))["total"]]

    with lmdb.open(str(folder), map_size=1 << 33, sync=False, writemap=True) as db:
        yield Store({LOAD: load, GET: get})


@contextmanager
def mongodb_store(folder: Path, cache_mb: int) -> Iterator[Store]:
    """A standalone mongod, whose cache is always MONGOD_CACHE_MB."""
    from examples.sharded.servers import Servers

    def totals(found: Any) -> list[int]:
        return [each["total"] for each in found]

    with Servers(root=str(folder)) as servers, servers.client(port := servers.mongod()) as client:
        orders = client["bench"]["orders"]
        for path in INDEXES:
            orders.create_index(path)
        yield Store(
            {
                LOAD: lambda pairs: orders.insert_many([{"_id": id, **o} for id, o in pairs]),
                GET: lambda id, order: [orders.find_one({"_id": id})["total"]],
                SET: lambda id, order: orders.update_one({"_id": id}, new_zip()),
                FIND: lambda id, order: totals(orders.find(of_customer(order))),
                PROJECT: lambda id, order: totals(orders.find(of_customer(order), FIELDS)),
                TOP: lambda id, order: totals(
                    orders.find(new_in_city(order)).sort("at", -1).limit(10)
                ),
                GROUP: lambda: [group["sum"] for group in orders.aggregate(PIPELINE)],
            },
            servers.processes[port].pid,
        )
