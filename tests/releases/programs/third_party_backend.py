"""A third-party storage backend, written against the nine primitives of 0.2.0.

The tests of stored data also use it, to open a file that it wrote with that release.
"""

import asyncio
import json
import os
import subprocess
import sys
from pathlib import Path

import velocity
from velocity.backend import (
    CatalogEntry,
    Record,
    StorageBackend,
    StorageCollection,
    register_backend,
)


class FileBackend(StorageBackend):
    """Keeps everything in one JSON file, for one process."""

    def __init__(self, url, options):
        super().__init__(options)
        self.file, self.lock = Path(url.partition("://")[2]), self.write_lock()
        self.last, stored = json.loads(self.file.read_text()) if self.file.exists() else (0, [])
        self.entries = {
            number: CatalogEntry(name, number, level, bytes.fromhex(metadata), count)
            for name, number, level, metadata, count, _ in stored
        }
        self.records = {row[1]: row[5] for row in stored}

    def catalog(self):
        with self.lock:
            self.check_open()
            return list(self.entries.values())

    def add_entry(self, name, level, metadata):
        with self.lock:
            if self.catalog_entry(name):
                return False
            self.last += 1
            self.entries[self.last], self.records[self.last] = (
                CatalogEntry(name, self.last, level, metadata, 0),
                {},
            )
            return True

    def remove_entry(self, number):
        with self.lock:
            self.records.pop(number, None)
            return self.entries.pop(number, None) is not None

    def read_records(self, number, ids):
        with self.lock:
            records = self.records.get(number, {})
            return [
                Record.from_bytes(id, bytes.fromhex(records[id])) for id in ids if id in records
            ]

    def all_records(self, number):
        with self.lock:
            return self.read_records(number, list(self.records.get(number, ())))

    def scan_records(self, number, low, high, reverse, limit):
        with self.lock:
            ids = [
                id
                for id in self.records.get(number, ())
                if low <= id.encode() and (high is None or id.encode() < high)
            ]
            return self.read_records(number, sorted(ids, reverse=reverse)[:limit])

    def count_records(self, number, now):
        return sum(record.is_live(now) for record in self.all_records(number))

    def commit(self, changes):
        with self.lock:
            for change in changes:
                stamps = {
                    record.id: record.stamp
                    for record in self.read_records(change.number, change.stamps)
                }
                if not change.holds(self.entries.get(change.number), stamps):
                    return False
            for change in changes:
                self.records[change.number].update(
                    (record.id, record.to_bytes().hex()) for record in change.puts
                )
                for id in change.deletes:
                    del self.records[change.number][id]
                self.entries[change.number] = change.applied_to(self.entries[change.number])
            return True

    def purge(self, now):
        with self.lock:
            for number, records in self.records.items():
                for record in self.all_records(number):
                    if not record.is_live(now):
                        del records[record.id]

    def disconnect(self):
        with self.lock:
            stored = [
                [name, number, level, metadata.hex(), count, self.records[number]]
                for name, number, level, metadata, count in self.entries.values()
            ]
            self.file.write_text(json.dumps([self.last, stored]))


class NativeCollection(StorageCollection):
    def __contains__(self, id):
        used.add("contains")
        return id in self.backend.records[self.number]


class FilteringBackend(FileBackend):
    collection_type = NativeCollection

    def candidates(self, number, filter):
        used.add("candidates")
        return (
            [record for record in self.all_records(number) if "age" in record.fields]
            if isinstance(filter.get("age"), int)
            else None
        )


def raises(kind, call):
    try:
        call()
    except kind:
        return True


async def read():
    async with await velocity.aio.connect("jsonfile://shop.json") as db:
        return await (await db.collection("users")).count({"age": {"$gt": 30}})


used = set()
if __name__ == "__main__":
    register_backend("jsonfile", FileBackend)
    register_backend("filtering", FilteringBackend)
    with velocity.connect("jsonfile://shop.json", timeout=60) as db:
        assert db.capabilities.atomic and db.capabilities.writable
        users = db.create_collection("users", {"fields": {"age": "int"}})
        users.create_index("age")
        users.put_many({"ada": {"age": 36}, "bob": {"age": 20}, "eve": {}})
        assert users.update("ada", {"$inc": {"age": 1}}, ttl=3600) == 2 and users.delete("eve")
        assert raises(velocity.SchemaError, lambda: users.put("x", {"age": "old"})) and raises(
            velocity.DuplicateKeyError, lambda: users.insert("ada", {})
        )
        assert db.capabilities.watch or raises(velocity.ConfigError, users.watch)
        db.run_transaction(
            lambda tx: tx.update("users", "bob", {"age": tx.get("users", "ada")["age"] + 1})
        )
        assert (
            [doc.id for doc in users.find({}, sort="-age")]
            == [doc.id for doc in users.scan(reverse=True)]
            == ["bob", "ada"]
        )
        assert users.aggregate([{"$group": {"_id": None, "sum": {"$sum": "$age"}}}]) == [
            {"_id": None, "sum": 75}
        ]
        db.create_collection("dropped")
        db.drop_collection("dropped")
        db.compact()
        assert velocity.copy(db, "copy").documents == 2
    with velocity.from_url("filtering://shop.json") as db:
        assert (
            "ada" in db["users"]
            and db["users"].find_one({"age": 37}).expires
            and used == {"contains", "candidates"}
        )
    assert asyncio.run(read()) == 2

    Path("plugin-1.dist-info").mkdir()  # as pip would install it
    Path("plugin-1.dist-info/METADATA").write_text(
        "Metadata-Version: 2.1\nName: plugin\nVersion: 1\n"
    )
    Path("plugin-1.dist-info/entry_points.txt").write_text(
        "[velocity.backends]\nplugin = plugin:FileBackend\n"
    )
    Path("plugin.py").write_text(Path(__file__).read_text())
    paths = os.pathsep.join(filter(None, [os.environ.get("PYTHONPATH"), os.getcwd()]))
    command = [
        sys.executable,
        "-m",
        "velocity",
        "get",
        "--connect",
        "plugin://shop.json",
        "users",
        "bob",
    ]
    assert json.loads(
        subprocess.check_output(command, env={**os.environ, "PYTHONPATH": paths})
    ) == {"age": 38}
