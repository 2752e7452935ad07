"""Measure the CPU time and memory of restarting a database with three indexes.

    python -m bench.workloads.storage.restart [--count N] [--stores STORE ...] [--kills N]

The indexes are on `age`, (`state`, descending `priority`) and `email`. Each store is loaded and
closed. A new process opens it and runs a random workload of two reads per write. Then a writing
process is killed, and another one opens the store. This is repeated --kills times, because the
recovery time depends on the moment of the kill. CPU time includes all threads of the process.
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
from collections.abc import Callable, Container
from importlib.util import find_spec
from pathlib import Path
from typing import Any, Protocol, TypeVar

import msgpack

from bench.harness.command import ROOT, add_seconds, parser_for, progress, temporary_directory
from bench.harness.data import Fields, document, document_id
from bench.harness.sizes import disk_bytes, private_bytes
from bench.harness.tables import VELOCITY, counted, format_number, table

CACHE_MB = 64
BATCH = 10_000
COLD_GETS = 5000
RANDOM_GETS = 200_000

T = TypeVar("T")


class Store(Protocol):
    def put_all(self, numbers: range) -> None: ...
    def get(self, number: int) -> Fields: ...
    def find(self, number: int) -> Fields:
        """Find a document by its email address."""

    def scan(self) -> int:
        """Read the first ten documents in id order, and return how many were found."""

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
            "CREATE TABLE IF NOT EXISTS users"
            " (id TEXT PRIMARY KEY, age, state, priority, email, data) WITHOUT ROWID"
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
    """An index entry is a key that ends with the id and has no value."""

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
    "SQLite": Sqlite,
    "LMDB": Lmdb,
    "RocksDB": RocksDb,
}
PEER_MODULES = {"SQLite": "sqlite3", "LMDB": "lmdb", "RocksDB": "rocksdict"}


def fill(store: Store, count: int) -> dict[str, Any]:
    start, peak = time.process_time(), 0
    for first in range(0, count, BATCH):
        store.put_all(range(first, min(first + BATCH, count)))
        if first % (10 * BATCH) == 0:
            peak = max(peak, private_bytes())
    seconds = time.process_time() - start
    store.close()
    return {"seconds": seconds, "private": peak}


def write_until_killed(store: Store, count: int, seconds: float) -> None:
    end = time.process_time() + seconds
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
    """Return the milliseconds of the first get, find and scan, and the private memory then."""
    number = count // 3
    by_id, get = timed(store.get, number)
    by_email, find = timed(store.find, number)
    scanned, scan = timed(store.scan)
    if not by_id == by_email == document(number):
        raise RuntimeError("a read returned the wrong document")
    if scanned != 10:
        raise RuntimeError("documents are missing")
    return {"get": get, "find": find, "scan": scan, "private": private_bytes()}


def work(store: Store, count: int) -> dict[str, Any]:
    """Return the microseconds of an uncached get, and the private memory after the workload."""
    numbers = random.Random(5)
    start = time.process_time()
    for _ in range(COLD_GETS):
        store.get(numbers.randrange(count))
    cold = (time.process_time() - start) / COLD_GETS
    for n in range(min(RANDOM_GETS, count)):
        store.get(numbers.randrange(count))
        if n % 2:
            number = numbers.randrange(count)
            store.put_all(range(number, number + 1))
    return {"cold": 1e6 * cold, "worked": private_bytes()}


def run_child(action: str, name: str, directory: Path, count: int, seconds: float) -> Any:
    """Perform one action of `child` in this process."""
    importlib.import_module(PEER_MODULES.get(name, "velocity"))  # not part of the opening time
    store, opening = timed(STORES[name], directory)
    if action == "kill":
        write_until_killed(store, count, seconds)
    if action == "fill":
        return fill(store, count)
    results = {"open": opening} | first_reads(store, count)
    if action == "work":
        results |= work(store, count)
    store.close()
    return results


def child(action: str, name: str, directory: Path, count: int, seconds: float = 0) -> Any:
    """Run the action "fill", "open", "work" or "kill" in a new process, and return its result."""
    command = [sys.executable, "-m", "bench.workloads.storage.restart", "--count", str(count)]
    command += ["--seconds", str(seconds), "--child", action, name, str(directory)]
    done = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, text=True, check=False)
    if done.returncode != (-signal.SIGKILL if action == "kill" else 0):
        raise RuntimeError(f"{name}: {action} exited with status {done.returncode}")
    return None if action == "kill" else json.loads(done.stdout)


def read_all(folder: Path) -> None:
    """Load all files into the page cache, from which the oldest may have been evicted."""
    for path in filter(Path.is_file, folder.rglob("*")):
        with path.open("rb", buffering=0) as file:
            while file.read(1 << 20):
                pass


def measure_store(name: str, count: int, kills: int, seconds: float, folder: Path) -> Any:
    progress(f"restart: loading {name}")
    results = {"fill": child("fill", name, folder, count), "bytes": disk_bytes(folder), "kills": []}
    read_all(folder)
    results["close"] = child("work", name, folder, count)
    for _ in range(kills):
        progress(f"restart: killing {name}")
        child("kill", name, folder, count, seconds)
        read_all(folder)
        results["kills"].append(child("open", name, folder, count))
    return results


def measure(
    stores: Container[str], count: int, kills: int, seconds: float, parent: Path | None
) -> dict[str, Any]:
    """Measure those of the *stores* that are installed. VelocityDB runs in two storage modes."""
    results = {}
    for name in STORES:
        is_peer = name in PEER_MODULES
        if (name in stores and find_spec(PEER_MODULES[name])) if is_peer else VELOCITY in stores:
            with temporary_directory(parent) as folder:
                label = name if is_peer else f"{VELOCITY} `{name}`"
                results[label] = measure_store(name, count, kills, seconds, folder)
    return results


def restart_tables(results: dict[str, Any], count: int, seconds: float) -> str:
    times, sizes, kills = [], [], 0
    for label, result in results.items():
        close, fill = result["close"], result["fill"]
        recoveries = [each["open"] for each in result["kills"]]
        kills = len(recoveries)
        figures = [close[step] for step in ("open", "get", "find", "scan")]
        figures += [statistics.median(recoveries), max(recoveries)]
        times.append([label, *map(format_number, figures)])
        memory = (fill["private"], close["private"], close["worked"])
        sizes.append(
            [
                label,
                f"{count / fill['seconds']:,.0f}",
                f"{result['bytes'] / count:,.0f}",
                format_number(close["cold"]),
                " / ".join(f"{size / 2**20:,.0f}" for size in memory),
            ]
        )
    firsts = (f"First `{call}`" for call in ("get", "find", "scan"))
    size_head = ["Store", "Loaded per CPU second", "Disk, bytes per document", "Cold `get`, µs"]
    return "\n\n".join(
        [
            f"**Opening, CPU time in ms** ({count:,} documents, three indexes; "
            f"{counted(kills, 'kill')},{' each' if kills > 1 else ''} after {seconds:g} s of "
            "writes)",
            table(["Store", "Open", *firsts, "Open after kill, p50", "max"], times),
            f"**Loading, disk space and private memory** ({CACHE_MB} MB caches)",
            table([*size_head, "MiB: loading / opened / after use"], sizes),
        ]
    )


def main(arguments: list[str] | None = None) -> None:
    parser = parser_for(__spec__, __doc__)
    names = [VELOCITY, *PEER_MODULES]
    parser.add_argument(
        "--stores",
        nargs="+",
        default=names,
        choices=names,
        help="measure only these stores (default: all installed)",
    )
    parser.add_argument(
        "--kills", type=int, default=1, help="times to kill each store (default: %(default)s)"
    )
    add_seconds(parser, 3, "the writes before a kill, in CPU time")
    parser.add_argument("--child", nargs=3, help=argparse.SUPPRESS)
    options = parser.parse_args(arguments)
    if options.child:
        action, name, directory = options.child
        print(json.dumps(run_child(action, name, Path(directory), options.count, options.seconds)))
        return
    results = measure(options.stores, options.count, options.kills, options.seconds, options.dir)
    print(restart_tables(results, options.count, options.seconds))


if __name__ == "__main__":
    main()
