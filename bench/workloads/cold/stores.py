"""The same operations on jobs in VelocityDB, SQLite and LMDB. Every read decodes all fields."""

from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import velocity
from bench.harness.data import Fields
from bench.harness.packing import pack, unpack
from bench.peers.sqlite import connect
from bench.workloads.cold.jobs import CHEAP_MAX, FIELDS, Pairs

SCANNED = 1_000

Stores = dict[str, Any]


def methods(stores: Stores, name: str) -> dict[str, Callable[..., Any]]:
    return {label: getattr(store, name) for label, store in stores.items() if hasattr(store, name)}


class Velocity:
    def __init__(self, folder: Path, cache_mb: int) -> None:
        self._open = partial(velocity.open, folder, storage_mode="persistent", cache_size=cache_mb)
        self.db = self._open()
        self.jobs = self.db.create_collection("jobs", if_not_exists=True)

    def reopen(self) -> None:
        self.db.close()
        self.db = self._open()
        self.jobs = self.db["jobs"]

    def close(self) -> None:
        self.db.close()

    def load(self, pairs: Pairs) -> None:
        self.jobs.put_many(pairs)

    def add_indexes(self) -> None:
        for fields in ("user", ["state", "-priority"], "created"):
            self.jobs.create_index(fields)

    def get(self, id: str) -> Fields:
        return self.jobs[id].to_dict()

    def find(self, user: str) -> list[Fields]:
        return [each.to_dict() for each in self.jobs.find({"user": user})]

    def scan(self, start: str) -> list[Fields]:
        return [each.to_dict() for each in self.jobs.scan(start=start, limit=SCANNED)]

    def count(self) -> int:
        return self.jobs.count({"cost": {"$lt": CHEAP_MAX}})

    def group(self) -> dict[int, int]:
        groups = self.jobs.aggregate([{"$group": {"_id": "$priority", "sum": {"$sum": "$cost"}}}])
        return {each["_id"]: each["sum"] for each in groups}

    def create_index(self) -> None:
        self.jobs.create_index("cost")

    def drop_index(self) -> None:
        self.jobs.drop_index("cost_1")

    def put(self, pair: tuple[str, Fields]) -> None:
        self.jobs.put(*pair)

    def update(self, id: str) -> None:
        self.jobs.update(id, {"$inc": {"cost": 1}})

    def update_where(self, user: str) -> int:
        return self.jobs.update_where({"user": user}, {"$inc": {"cost": 1}})

    def delete_where(self, user: str) -> int:
        return self.jobs.delete_where({"user": user})


class Sqlite:
    """A typed column for each field, and memory-mapped reads."""

    def __init__(self, folder: Path, cache_mb: int) -> None:
        self.db = connect(folder / "jobs.sqlite", cache_mb=cache_mb)
        self.execute, self.close = self.db.execute, self.db.close
        self.execute(f"PRAGMA mmap_size = {2 << 30}")
        self.execute(
            f"CREATE TABLE IF NOT EXISTS jobs ({', '.join(FIELDS)}, id TEXT PRIMARY KEY)"
            " WITHOUT ROWID"
        )

    def load(self, pairs: Pairs) -> None:
        rows = [(*fields.values(), id) for id, fields in pairs]
        self.execute("BEGIN")
        self.db.executemany("INSERT INTO jobs VALUES (?, ?, ?, ?, ?, ?, ?)", rows)
        self.execute("COMMIT")

    def add_indexes(self) -> None:
        for number, fields in enumerate(("user", "state, priority DESC", "created")):
            self.execute(f"CREATE INDEX index{number} ON jobs ({fields})")

    def get(self, id: str) -> Fields:
        return dict(zip(FIELDS, self.execute("SELECT * FROM jobs WHERE id = ?", (id,)).fetchone()))

    def find(self, user: str) -> list[Fields]:
        rows = self.execute("SELECT * FROM jobs WHERE user = ?", (user,))
        return [dict(zip(FIELDS, each)) for each in rows]

    def scan(self, start: str) -> list[Fields]:
        rows = self.execute("SELECT * FROM jobs WHERE id >= ? LIMIT ?", (start, SCANNED))
        return [dict(zip(FIELDS, each)) for each in rows]

    def count(self) -> int:
        return self.execute("SELECT count(*) FROM jobs WHERE cost < ?", (CHEAP_MAX,)).fetchone()[0]

    def group(self) -> dict[int, int]:
        statement = "SELECT priority, sum(cost) FROM jobs NOT INDEXED GROUP BY priority"
        return dict(self.execute(statement))

    def create_index(self) -> None:
        self.execute("CREATE INDEX by_cost ON jobs (cost)")

    def drop_index(self) -> None:
        self.execute("DROP INDEX by_cost")

    def put(self, pair: tuple[str, Fields]) -> None:
        id, fields = pair
        self.execute("REPLACE INTO jobs VALUES (?, ?, ?, ?, ?, ?, ?)", (*fields.values(), id))

    def update(self, id: str) -> None:
        self.execute("UPDATE jobs SET cost = cost + 1 WHERE id = ?", (id,))

    def update_where(self, user: str) -> int:
        return self.execute("UPDATE jobs SET cost = cost + 1 WHERE user = ?", (user,)).rowcount

    def delete_where(self, user: str) -> int:
        return self.execute("DELETE FROM jobs WHERE user = ?", (user,)).rowcount


class Lmdb:
    """LMDB has no indexes, and no cache other than the operating system's."""

    def __init__(self, folder: Path, cache_mb: int) -> None:
        import lmdb

        self.db = lmdb.open(str(folder), map_size=1 << 36, sync=False, writemap=True)
        self.close = self.db.close

    def load(self, pairs: Pairs) -> None:
        with self.db.begin(write=True) as transaction:
            packed = [(id.encode(), pack(fields)) for id, fields in pairs]
            transaction.cursor().putmulti(packed, append=True)

    def put(self, pair: tuple[str, Fields]) -> None:
        id, fields = pair
        with self.db.begin(write=True) as transaction:
            transaction.put(id.encode(), pack(fields))

    def get(self, id: str) -> Fields:
        with self.db.begin(buffers=True) as transaction:
            return unpack(transaction.get(id.encode()))

    def scan(self, start: str) -> list[Fields]:
        with self.db.begin(buffers=True) as transaction, transaction.cursor() as cursor:
            cursor.set_range(start.encode())
            values = cursor.iternext(keys=False)
            return [unpack(value) for _, value in zip(range(SCANNED), values)]
