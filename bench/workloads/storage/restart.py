"""What a filled database takes to answer again: CPU time of a new process, and its private memory.

    python -m bench.workloads.storage.restart [--count N] [--stores STORE ...] [--kills N] [--dir DIRECTORY]

Documents of five fields have three indexes: `age`, (`state`, newest `priority` first) and `email`. Each
store is closed and opened by a new process, and then killed while it writes and opened by another.
That one then reads documents at random, and replaces one for each two that it reads.
The time of opening depends on the moment of the kill: with --kills there are further ones.
The CPU time is that of all threads of the process, in the order of the columns.
"""

import argparse
import importlib
import json
import os
import random
import signal
import statistics
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, Protocol, TypeVar

import msgpack

from bench.harness.command import ROOT, data_folder, parser_for, say
from bench.harness.data import Fields, document, document_id
from bench.harness.sizes import disk_bytes, private_bytes
from bench.harness.tables import table

CACHE_MB = 64
BATCH = 10_000
SECONDS_BEFORE_KILL = 3
STEPS = ("open", "get", "find", "scan")
COLD_GETS = 5000
RANDOM_GETS = 200_000

T = TypeVar("T")


class Store(Protocol):
    def put_all(self, numbers: range) -> None: ...
    def get(self, number: int) -> Fields: ...
    def find(self, number: int) -> Fields:
        """By its e-mail."""

    def scan(self) -> int:
        """How many of the first ten documents in the order of ids there are."""

    def close(self) -> None: ...


class Velocity:
    def __init__(self, directory: Path, mode: str) -> None:
        import velocity

        cache = {} if mode == "memory-first" else {"cache_size": CACHE_MB}
        self.database = velocity.open(str(directory), storage_mode=mode, **cache)
        if "users" in self.database.list_collections():
            self.users = self.database["users"]
        else:
            self.users = self.database.create_collection("users")
            for fields in ("age", ["state", "-priority"], "email"):
                self.users.create_index(fields)

    def put_all(self, numbers: range) -> None:
        self.users.put_many((document_id(number), document(number)) for number in numbers)

    def get(self, number: int) -> Fields:
        return self.users[document_id(number)].fields

    def find(self, number: int) -> Fields:
        return self.users.find_one({"email": document(number)["email"]}).fields

    def scan(self) -> int:
        return len(list(self.users.scan(limit=10)))

    def close(self) -> None:
        self.database.close()


class Sqlite:
    def __init__(self, directory: Path) -> None:
        import sqlite3

        self.connection = sqlite3.connect(directory / "users.sqlite", isolation_level=None)
        self.execute = self.connection.execute
        self.execute("PRAGMA journal_mode = WAL")
        self.execute("PRAGMA synchronous = NORMAL")
        self.execute(f"PRAGMA cache_size = -{CACHE_MB * 1024}")
        self.execute(
            "CREATE TABLE IF NOT EXISTS users (id TEXT PRIMARY KEY, age, state, priority, email, data)"
            " WITHOUT ROWID"
        )
        for name, fields in {"a": "age", "s": "state, priority DESC", "e": "email"}.items():
            self.execute(f"CREATE INDEX IF NOT EXISTS {name} ON users ({fields})")

    def put_all(self, numbers: range) -> None:
        rows = ((document_id(number), document(number)) for number in numbers)
        self.execute("BEGIN IMMEDIATE")
        self.connection.executemany(
            "INSERT OR REPLACE INTO users VALUES (?, ?, ?, ?, ?, ?)",
            (
                (id, d["age"], d["state"], d["priority"], d["email"], msgpack.packb(d))
                for id, d in rows
            ),
        )
        self.execute("COMMIT")

    def _one(self, field: str, value: str) -> Fields:
        found = self.execute(f"SELECT data FROM users WHERE {field} = ?", (value,)).fetchone()
        return msgpack.unpackb(found[0])

    def get(self, number: int) -> Fields:
        return self._one("id", document_id(number))

    def find(self, number: int) -> Fields:
        return self._one("email", document(number)["email"])

    def scan(self) -> int:
        return len(self.execute("SELECT data FROM users ORDER BY id LIMIT 10").fetchall())

    def close(self) -> None:
        self.connection.close()


class Lmdb:
    def __init__(self, directory: Path) -> None:
        import lmdb

        self.environment = lmdb.open(str(directory), map_size=64 << 30, max_dbs=3, sync=False)
        self.indexes = [self.environment.open_db(name, dupsort=True) for name in (b"a", b"s", b"e")]

    def put_all(self, numbers: range) -> None:
        with self.environment.begin(write=True) as transaction:
            for number in numbers:
                fields, id = document(number), document_id(number).encode()
                transaction.put(id, msgpack.packb(fields))
                state = f"{fields['state']}\0{9 - fields['priority']}"
                keys = (bytes([fields["age"]]), state.encode(), fields["email"].encode())
                for index, key in zip(self.indexes, keys, strict=True):
                    transaction.put(key, id, db=index)

    def get(self, number: int) -> Fields:
        with self.environment.begin() as transaction:
            return msgpack.unpackb(transaction.get(document_id(number).encode()))

    def find(self, number: int) -> Fields:
        with self.environment.begin() as transaction:
            id = transaction.get(document(number)["email"].encode(), db=self.indexes[2])
            return msgpack.unpackb(transaction.get(id))

    def scan(self) -> int:
        with self.environment.begin() as transaction, transaction.cursor() as cursor:
            cursor.set_range(document_id(0).encode())
            return sum(1 for _ in zip(range(10), cursor, strict=False))

    def close(self) -> None:
        self.environment.close()


class RocksDb:
    """Indexes are keys without a value, which end with the id."""

    def __init__(self, directory: Path) -> None:
        from rocksdict import BlockBasedOptions, Cache, Options, Rdict

        blocks = BlockBasedOptions()
        blocks.set_block_cache(Cache(CACHE_MB << 20))
        options = Options(raw_mode=True)
        options.set_block_based_table_factory(blocks)
        self.database = Rdict(str(directory), options)

    def put_all(self, numbers: range) -> None:
        from rocksdict import WriteBatch

        batch = WriteBatch(raw_mode=True)
        for number in numbers:
            fields, id = document(number), document_id(number)
            batch.put(f"d{id}".encode(), msgpack.packb(fields))
            batch.put(f"a{fields['age']}\0{id}".encode(), b"")
            batch.put(f"s{fields['state']}\0{9 - fields['priority']}\0{id}".encode(), b"")
            batch.put(f"e{fields['email']}\0{id}".encode(), b"")
        self.database.write(batch)

    def get(self, number: int) -> Fields:
        return msgpack.unpackb(self.database.get(f"d{document_id(number)}".encode()))

    def find(self, number: int) -> Fields:
        key = next(iter(self.database.keys(from_key=f"e{document(number)['email']}\0".encode())))
        return msgpack.unpackb(self.database.get(b"d" + key.rpartition(b"\0")[2]))

    def scan(self) -> int:
        return sum(1 for _ in zip(range(10), self.database.items(from_key=b"d"), strict=False))

    def close(self) -> None:
        self.database.close()


STORES: dict[str, Callable[[Path], Store]] = {
    "persistent": lambda directory: Velocity(directory, "persistent"),
    "memory-first": lambda directory: Velocity(directory, "memory-first"),
    "sqlite3": Sqlite,
    "LMDB": Lmdb,
    "RocksDB": RocksDb,
}
MODULES = {"sqlite3": "sqlite3", "LMDB": "lmdb", "RocksDB": "rocksdict"}  # of the peers


def fill(store: Store, count: int) -> dict[str, Any]:
    start, most = time.process_time(), 0
    for first in range(0, count, BATCH):
        store.put_all(range(first, min(first + BATCH, count)))
        if first % (10 * BATCH) == 0:
            most = max(most, private_bytes())
    seconds = time.process_time() - start
    store.close()
    return {"seconds": seconds, "private": most}


def write_until_killed(store: Store, count: int) -> None:
    end = time.process_time() + SECONDS_BEFORE_KILL
    while time.process_time() < end:
        for first in range(0, count, BATCH):
            store.put_all(range(first, min(first + BATCH, count)))
            if time.process_time() > end:
                break
    os.kill(os.getpid(), signal.SIGKILL)


def timed(call: Callable[..., T], *arguments: Any) -> tuple[T, float]:
    """Return the call's result and the CPU milliseconds of all threads during the call."""
    start = time.process_time()
    result = call(*arguments)
    return result, 1e3 * (time.process_time() - start)


def first_reads(store: Store, count: int) -> dict[str, Any]:
    """Return the milliseconds of the first get, find and scan, and the private memory afterwards."""
    number = count // 3
    by_id, get = timed(store.get, number)
    by_email, find = timed(store.find, number)
    scanned, scan = timed(store.scan)
    if not by_id == by_email == document(number):
        raise RuntimeError("another document came back")
    if scanned != 10:
        raise RuntimeError("documents are missing")
    return {"get": get, "find": find, "scan": scan, "private": private_bytes()}


def work(store: Store, count: int) -> dict[str, Any]:
    """Microseconds of a get of a document that is on disk only, and private memory in the end."""
    numbers = random.Random(5)
    start = time.process_time()
    for _ in range(COLD_GETS):
        store.get(numbers.randrange(count))
    cold = (time.process_time() - start) / COLD_GETS
    for n in range(RANDOM_GETS):
        store.get(numbers.randrange(count))
        if n % 2:
            number = numbers.randrange(count)
            store.put_all(range(number, number + 1))
    return {"cold": 1e6 * cold, "worked": private_bytes()}


def run_child(action: str, name: str, directory: Path, count: int) -> dict[str, Any]:
    """Perform one action of `child` in this process."""
    importlib.import_module(MODULES.get(name, "velocity"))  # the import is not part of opening
    store, opening = timed(STORES[name], directory)
    if action == "kill":
        write_until_killed(store, count)
    if action == "fill":
        return fill(store, count)
    results = {"open": opening}
    if action == "answer":
        results |= first_reads(store, count) | work(store, count)
    store.close()
    return results


def child(action: str, name: str, directory: Path, count: int) -> dict[str, Any]:
    module = "bench.workloads.storage.restart"
    command = [sys.executable, "-m", module, "--child", action, name, str(directory)]
    ended = subprocess.run(
        [*command, "--count", str(count)], cwd=ROOT, stdout=subprocess.PIPE, text=True, check=False
    )
    if ended.returncode != (-signal.SIGKILL if action == "kill" else 0):
        raise RuntimeError(f"{name}: {action} ended with status {ended.returncode}")
    return {} if action == "kill" else json.loads(ended.stdout)


def read_all(folder: Path) -> None:
    """Have the files in the page cache: a machine may have dropped those that were written first."""
    for path in filter(Path.is_file, folder.rglob("*")):
        with path.open("rb", buffering=0) as file:
            while file.read(1 << 20):
                pass


def measure(name: str, count: int, kills: int, parent: Path | None) -> dict[str, Any]:
    with data_folder(parent) as folder:
        say(f"restart: {name} is filled")
        results = {"fill": child("fill", name, folder, count), "bytes": disk_bytes(folder)}
        read_all(folder)
        results["close"] = child("answer", name, folder, count)
        results["kills"] = []
        for action in ["answer", *["open"] * (kills - 1)]:
            say(f"restart: {name} is killed")
            child("kill", name, folder, count)
            read_all(folder)
            results["kills"].append(child(action, name, folder, count))
    return results


def restart_table(results: dict[str, dict[str, Any]], count: int) -> str:
    rows = []
    for name, all in results.items():
        for end, measured in (("close", all["close"]), ("kill", all["kills"][0])):
            steps = [f"{measured[step]:,.1f}" for step in STEPS]
            rows.append([f"{name}, after `{end}`", *steps, f"{measured['private'] / 2**20:,.0f}"])
        if len(times := [each["open"] for each in all["kills"]]) > 1:
            both = f"{statistics.median(times):,.1f}; {max(times):,.1f}"
            rows.append(
                [f"{name}, median; longest of {len(times)} kills", both, *[""] * len(STEPS)]
            )
    head = ["", "open, ms", "first get", "first find", "first scan of 10", "private MB"]
    rates = [
        [
            name,
            f"{count / all['fill']['seconds']:,.0f}",
            f"{all['fill']['private'] / 2**20:,.0f}",
            f"{all['bytes'] / count:,.0f}",
            f"{all['close']['cold']:.1f}",
            f"{all['kills'][0]['worked'] / 2**20:,.0f}",
        ]
        for name, all in results.items()
    ]
    works = ["", "loaded a second", "most private MB meanwhile", "bytes a document"]
    works += ["a cold get, µs", "private MB after random work"]
    return f"{table(head, rows)}\n\n{table(works, rates)}"


def main(arguments: list[str] | None = None) -> None:
    parser: argparse.ArgumentParser = parser_for(__spec__, __doc__)
    parser.add_argument("--stores", nargs="+", default=list(STORES), choices=STORES)
    parser.add_argument("--kills", type=int, default=1)
    parser.add_argument("--child", nargs=3, help=argparse.SUPPRESS)
    options = parser.parse_args(arguments)
    if options.child:
        action, name, directory = options.child
        print(json.dumps(run_child(action, name, Path(directory), options.count)))
        return
    results = {
        name: measure(name, options.count, options.kills, options.dir) for name in options.stores
    }
    print(restart_table(results, options.count))


if __name__ == "__main__":
    main()
