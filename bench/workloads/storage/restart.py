"""Measure the CPU time and memory of restarting a database with three indexes.

    python -m bench.workloads.storage.restart [--count N] [--stores STORE ...] [--rounds N]

The indexes are on `age`, (`state`, descending `priority`) and `email`. In each round, each store is
loaded, read, given a random workload of two reads per write, killed while writing, opened again
and compacted. Each step has a new process, whose CPU time includes all threads.
"""

import importlib
import os
import random
import signal
import subprocess
import time
from collections.abc import Callable, Container
from pathlib import Path
from typing import Any, Protocol

from bench.harness.command import (
    add_rounds,
    add_seconds,
    parser_for,
    progress,
    temporary_directory,
)
from bench.harness.data import Fields, document, document_id
from bench.harness.interpreters import call_with
from bench.harness.packing import pack, unpack
from bench.harness.page_cache import read_all
from bench.harness.rounds import Rounds, for_each
from bench.harness.sizes import disk_bytes, private_bytes
from bench.harness.tables import VELOCITY, counted, latency_cell, table
from bench.peers.sqlite import connect

CACHE_MB = 64
BATCH = 10_000
TIMED_GETS, WARM_UP_GETS = 5000, 100_000
RANDOM_GETS = 200_000


class Store(Protocol):
    def put_all(self, numbers: range) -> None: ...
    def get(self, number: int) -> Fields: ...
    def find(self, number: int) -> Fields:
        """Find a document by its email address."""

    def scan(self) -> int:
        """Read the first ten documents in id order, and return how many were found."""

    def compact(self) -> None: ...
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
        return self.users[document_id(number)].to_dict()

    def find(self, number: int) -> Fields:
        return self.users.find_one({"email": document(number)["email"]}).to_dict()

    def scan(self) -> int:
        return len(list(self.users.scan(limit=10)))

    def compact(self) -> None:
        self.database.compact()

    def close(self) -> None:
        self.database.close()


class Sqlite:
    def __init__(self, directory: Path) -> None:
        self.connection = connect(directory / "users.sqlite", cache_mb=CACHE_MB)
        self.execute = self.connection.cursor().execute
        self.execute(
            "CREATE TABLE IF NOT EXISTS users"
            " (id TEXT PRIMARY KEY, name, age, email, state, priority) WITHOUT ROWID"
        )
        for name, fields in {"a": "age", "s": "state, priority DESC", "e": "email"}.items():
            self.execute(f"CREATE INDEX IF NOT EXISTS {name} ON users ({fields})")

    def put_all(self, numbers: range) -> None:
        rows = ((document_id(number), document(number)) for number in numbers)
        self.execute("BEGIN IMMEDIATE")
        self.connection.executemany(
            "INSERT OR REPLACE INTO users VALUES (?, ?, ?, ?, ?, ?)",
            ((id, *fields.values()) for id, fields in rows),
        )
        self.execute("COMMIT")

    def _one(self, field: str, value: str) -> Fields:
        found = self.execute(f"SELECT * FROM users WHERE {field} = ?", (value,))
        _, name, age, email, state, priority = found.fetchone()
        return {"name": name, "age": age, "email": email, "state": state, "priority": priority}

    def get(self, number: int) -> Fields:
        return self._one("id", document_id(number))

    def find(self, number: int) -> Fields:
        return self._one("email", document(number)["email"])

    def scan(self) -> int:
        return len(self.execute("SELECT * FROM users ORDER BY id LIMIT 10").fetchall())

    def compact(self) -> None:
        self.execute("VACUUM")

    def close(self) -> None:
        self.connection.close()


class Lmdb:
    def __init__(self, directory: Path) -> None:
        import lmdb

        self.environment = lmdb.open(
            str(directory), map_size=64 << 30, max_dbs=3, sync=False, writemap=True
        )
        self.indexes = [self.environment.open_db(name, dupsort=True) for name in (b"a", b"s", b"e")]

    def put_all(self, numbers: range) -> None:
        with self.environment.begin(write=True) as transaction:
            for number in numbers:
                fields, id = document(number), document_id(number).encode()
                transaction.put(id, pack(fields))
                state = f"{fields['state']}\0{9 - fields['priority']}"
                keys = (bytes([fields["age"]]), state.encode(), fields["email"].encode())
                for index, key in zip(self.indexes, keys, strict=True):
                    transaction.put(key, id, db=index)

    def get(self, number: int) -> Fields:
        with self.environment.begin() as transaction:
            return unpack(transaction.get(document_id(number).encode()))

    def find(self, number: int) -> Fields:
        with self.environment.begin() as transaction:
            id = transaction.get(document(number)["email"].encode(), db=self.indexes[2])
            return unpack(transaction.get(id))

    def scan(self) -> int:
        with self.environment.begin() as transaction, transaction.cursor() as cursor:
            cursor.set_range(document_id(0).encode())
            return sum(1 for _ in zip(range(10), cursor, strict=False))

    def compact(self) -> None:
        """LMDB compacts only into a copy. Close the store afterwards."""
        directory = Path(self.environment.path())
        with temporary_directory(directory) as copy:
            self.environment.copy(str(copy), compact=True)
            (copy / "data.mdb").replace(directory / "data.mdb")

    def close(self) -> None:
        self.environment.close()


class RocksDb:
    """An index entry is a key that ends with the id and has no value."""

    def __init__(self, directory: Path) -> None:
        from rocksdict import Options, Rdict

        options = Options(raw_mode=True)
        options.optimize_for_point_lookup(CACHE_MB)
        self.database = Rdict(str(directory), options)

    def put_all(self, numbers: range) -> None:
        from rocksdict import WriteBatch

        batch = WriteBatch(raw_mode=True)
        for number in numbers:
            fields, id = document(number), document_id(number)
            batch.put(f"d{id}".encode(), pack(fields))
            batch.put(f"a{fields['age']}\0{id}".encode(), b"")
            batch.put(f"s{fields['state']}\0{9 - fields['priority']}\0{id}".encode(), b"")
            batch.put(f"e{fields['email']}\0{id}".encode(), b"")
        self.database.write(batch)

    def get(self, number: int) -> Fields:
        return unpack(self.database.get(f"d{document_id(number)}".encode()))

    def find(self, number: int) -> Fields:
        key = next(iter(self.database.keys(from_key=f"e{document(number)['email']}\0".encode())))
        return unpack(self.database.get(b"d" + key.rpartition(b"\0")[2]))

    def scan(self) -> int:
        return sum(1 for _ in zip(range(10), self.database.items(from_key=b"d"), strict=False))

    def compact(self) -> None:
        self.database.compact_range(None, None)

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


def timed[T](call: Callable[..., T], *arguments: Any) -> tuple[T, float]:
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


def random_gets(store: Store, count: int) -> dict[str, float]:
    """Return the microseconds of a get right after opening, and after a warm-up."""
    chance = random.Random(4)

    def gets(amount: int) -> float:
        _, milliseconds = timed(for_each(store.get, chance.choices(range(count), k=amount)))
        return 1e3 * milliseconds / amount

    early = gets(TIMED_GETS)
    gets(min(WARM_UP_GETS, count))
    return {"early": early, "later": gets(TIMED_GETS)}


def work(store: Store, count: int) -> dict[str, Any]:
    """Return the private memory after the workload."""
    numbers = random.Random(5)
    for n in range(min(RANDOM_GETS, count)):
        store.get(numbers.randrange(count))
        if n % 2:
            number = numbers.randrange(count)
            store.put_all(range(number, number + 1))
    return {"worked": private_bytes()}


def run_child(action: str, name: str, directory: Path, count: int, seconds: float) -> Any:
    """Perform one action of `child` in this process."""
    importlib.import_module(PEER_MODULES.get(name, "velocity"))  # not part of the opening time
    store, opening = timed(STORES[name], directory)
    if action == "kill":
        write_until_killed(store, count, seconds)
    if action == "fill":
        return fill(store, count)
    results = {"open": opening} | first_reads(store, count)
    if action == "read":
        results |= random_gets(store, count)
    if action == "compact":
        store.compact()
    if action == "work":
        results |= work(store, count)
    store.close()
    return results


def child(action: str, name: str, directory: Path, count: int, seconds: float = 0) -> Any:
    """Run "fill", "read", "work", "kill" or "compact" in a new process."""
    try:
        return call_with(PEER_MODULES.get(name), run_child, action, name, directory, count, seconds)
    except subprocess.CalledProcessError as error:
        if action != "kill" or error.returncode != -signal.SIGKILL:
            raise


def run_round(name: str, count: int, seconds: float, folder: Path) -> dict[str, float]:
    """Return the figure of each row. Lower is better in all of them."""
    progress(f"restart: {name}")
    filled, size = child("fill", name, folder, count), disk_bytes(folder)
    read_all(folder)
    read, worked = (child(action, name, folder, count) for action in ("read", "work"))
    child("kill", name, folder, count, seconds)
    read_all(folder)
    recovered = child("compact", name, folder, count)
    return {
        "Open, ms": read["open"],
        "Open after a kill, ms": recovered["open"],
        **{f"First `{call}`, ms": read[call] for call in ("get", "find", "scan")},
        "Early `get`, µs": read["early"],
        "Warm `get`, µs": read["later"],
        "Load, µs per document": 1e6 * filled["seconds"] / count,
        "Bytes, loaded": size / count,
        "Bytes, compacted": disk_bytes(folder) / count,
        "MiB, loading": filled["private"] / 2**20,
        "MiB, opened": read["private"] / 2**20,
        "MiB, in use": worked["worked"] / 2**20,
    }


def measure(
    stores: Container[str], count: int, rounds: int, seconds: float, parent: Path | None
) -> dict[str, Rounds]:
    """Measure those of the *stores* that are installed. VelocityDB runs in two storage modes."""
    from bench.peers.registry import UNAVAILABLE  # its imports would add to the children's memory

    names = [name for name in STORES if name not in PEER_MODULES and VELOCITY in stores]
    names += [name for name in PEER_MODULES if name in stores and name not in UNAVAILABLE]
    results: dict[str, Rounds] = {}
    for name in rounds * names:
        with temporary_directory(parent) as folder:
            for title, figure in run_round(name, count, seconds, folder).items():
                results.setdefault(title, {}).setdefault(name, []).append(figure)
    return results


def restart_table(results: dict[str, Rounds], count: int, rounds: int, seconds: float) -> str:
    def cell(name: str, row: Rounds) -> str:
        return latency_cell(row[name], row.get("persistent") if name in PEER_MODULES else None, 1)

    names = next(iter(results.values()), {})
    head = ["Measure", *(name if name in PEER_MODULES else f"`{name}`" for name in names)]
    rows = [[title, *(cell(name, row) for name in names)] for title, row in results.items()]
    return (
        f"**Three indexes, CPU time, disk bytes per document, and private memory** ({count:,} "
        f"documents, {CACHE_MB} MB caches, {counted(rounds, 'round')}; a kill follows "
        f"{seconds:g} s of writes; speedups are those of `persistent`)\n\n{table(head, rows)}"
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
    add_rounds(parser, 5)
    add_seconds(parser, 3, "the writes before a kill, in CPU time")
    options = parser.parse_args(arguments)
    results = measure(options.stores, options.count, options.rounds, options.seconds, options.dir)
    print(restart_table(results, options.count, options.rounds, options.seconds))


if __name__ == "__main__":
    main()
