"""The MongoDB backend compared with hand-written pymongo, on a router and two shards."""

import importlib.util
import shutil
import sys
import time
import tracemalloc
from collections.abc import Callable
from dataclasses import asdict
from functools import cache, partial
from pathlib import Path
from typing import Any

import velocity
from bench.harness.command import add_rounds, parser_for, progress, temporary_directory
from bench.harness.data import Uniform, age_of, document, document_id, pairs
from bench.harness.machine import program_version
from bench.harness.rows import ages_of
from bench.harness.tables import (
    VELOCITY,
    format_number,
    latency_cell,
    table,
)
from bench.harness.timing import Case, WrongAnswerError, measure
from bench.workloads.cluster import mongodb_reports
from bench.workloads.cluster.mongodb_reports import PYMONGO

DOCUMENTS_MAX = 100_000  # in a copy
CALLED = 1000  # documents that the single calls use
CALLS = 50  # in one chunk
SCANNED_MIN = 3000  # documents; enough for a scan's pages to reach their full size
TIMEOUT = 120
REQUIREMENT = "requires pymongo, and a mongod and mongos that are not debug builds"


def is_installed() -> bool:
    programs = shutil.which("mongod") and shutil.which("mongos")
    return bool(programs and importlib.util.find_spec("pymongo"))


@cache
def is_debug_build() -> bool:
    from examples.sharded.servers import Servers

    with Servers() as servers, servers.client(servers.mongod()) as client:
        return bool(client.server_info()["debug"])


def is_usable() -> bool:
    """A debug build, such as conda-forge's 8.x, would overstate MongoDB's costs."""
    return is_installed() and not is_debug_build()


def version() -> str:
    skipped = is_installed() and is_debug_build()
    return "mongod skipped as a debug build" if skipped else program_version("mongod")


def velocity_calls(users: velocity.Collection) -> dict[str, Callable[[int], int]]:
    """Each call returns the age of the document, if it has succeeded."""

    def swap(n: int) -> int:
        result = users.compare_and_swap(document_id(n), {"age": age_of(n)}, change())
        return result.success and age_of(n)

    return {
        "get": lambda n: users.get(document_id(n))["age"],
        "put": lambda n: users.put(document_id(n), document(n) | change()) and age_of(n),
        "update": lambda n: users.update(document_id(n), change()) and age_of(n),
        "compare_and_swap": swap,
    }


def pymongo_calls(users: Any) -> dict[str, Callable[[int], int]]:
    """The same calls without versions, times or expiry."""

    def put(n: int) -> int:
        result = users.replace_one({"_id": document_id(n)}, document(n) | change(), upsert=True)
        return result.modified_count and age_of(n)

    def update(n: int) -> int:
        result = users.update_one({"_id": document_id(n)}, {"$set": change()})
        return result.modified_count and age_of(n)

    def swap(n: int) -> int:
        query = {"_id": document_id(n), "age": age_of(n)}
        return users.find_one_and_update(query, {"$set": change()}, return_document=True)["age"]

    return {
        "get": lambda n: users.find_one({"_id": document_id(n)})["age"],
        "put": put,
        "update": update,
        "compare_and_swap": swap,
    }


def change() -> dict[str, int]:
    """MongoDB skips a write that changes nothing."""
    return {"priority": time.perf_counter_ns()}


def sharded_collection(client: Any, name: str) -> Any:
    client.admin.command("shardCollection", f"plain.{name}", key={"_id": "hashed"})
    return client["plain"][name]


def plain_documents(count: int) -> Any:
    return ({"_id": id, **fields} for id, fields in pairs(range(count)))


def measure_calls(address: str, client: Any, rounds: int, block_s: float) -> dict[str, Any]:
    def case(name: str, call: Callable[[int], int]) -> Case:
        return Case(
            name, Uniform(CALLED), list, lambda ns: sum(map(call, ns)), ages_of, chunk=CALLS
        )

    plain = sharded_collection(client, "users")
    plain.insert_many(plain_documents(CALLED), ordered=False)
    with velocity.connect(f"mongodb://{address}/calls", timeout=TIMEOUT) as db:
        users = db.create_collection("users")
        users.put_many(pairs(range(CALLED)))
        ours, theirs = velocity_calls(users), pymongo_calls(plain)
        results = {}
        for title in ours:
            cases = [case(VELOCITY, ours[title]), case(PYMONGO, theirs[title])]
            samples = measure(cases, rounds, block_s)
            results[title] = {name: asdict(each) for name, each in samples.items()}
        return results


def measure_copy(address: str, client: Any, count: int, rounds: int) -> dict[str, list[float]]:
    """Return seconds. The time of a copy includes its verification."""
    seconds: dict[str, list[float]] = {VELOCITY: [], PYMONGO: []}
    with velocity.open() as source:
        source.create_collection("users").put_many(pairs(range(count)))
        for _ in range(rounds):
            begun = time.perf_counter()
            plain = sharded_collection(client, "copied")
            plain.insert_many(plain_documents(count), ordered=False)
            seconds[PYMONGO].append(time.perf_counter() - begun)
            plain.drop()
            with velocity.connect(f"mongodb://{address}/copied", timeout=TIMEOUT) as target:
                begun = time.perf_counter()
                velocity.copy(source, target)
                seconds[VELOCITY].append(time.perf_counter() - begun)
                if (copied := len(target["users"])) != count:
                    raise WrongAnswerError(f"copy: expected {count} documents, got {copied}")
            client.drop_database("copied")
    return seconds


def measure_reports(address: str, client: Any, count: int, rounds: int) -> dict[str, Any]:
    with velocity.connect(f"mongodb://{address}/reports", timeout=TIMEOUT) as db:
        plain = mongodb_reports.load(db, partial(sharded_collection, client), count)
        return mongodb_reports.measure(db, plain, rounds)


def scan_memory(address: str, count: int) -> int:
    """Return the peak of the memory that Python allocates during a scan, in bytes."""
    url = f"mongodb://{address}/scanned{count}"
    with velocity.open() as source, velocity.connect(url, timeout=TIMEOUT) as db:
        source.create_collection("users").put_many(pairs(range(count)))
        velocity.copy(source, db)
        tracemalloc.start()
        try:
            ages = sum(each["age"] for each in db["users"].scan())
            peak = tracemalloc.get_traced_memory()[1]
        finally:
            tracemalloc.stop()
    if ages != ages_of(list(range(count))):
        raise WrongAnswerError("scan: the sum of the ages is wrong")
    return peak


def measure_mongodb(count: int, rounds: int, block_s: float, parent: Path | None) -> dict[str, Any]:
    from pymongo import MongoClient

    from examples.sharded.servers import Servers

    count = min(count, DOCUMENTS_MAX)
    scanned = max(count // 10, SCANNED_MIN)
    with temporary_directory(parent) as folder, Servers(root=str(folder)) as servers:
        address = servers.sharded_cluster()
        with MongoClient(address, w="majority", readConcernLevel="majority") as client:
            return {
                "calls": measure_calls(address, client, rounds, block_s),
                "count": count,
                "rounds": rounds,
                "reports": measure_reports(address, client, count, rounds),
                "copy": measure_copy(address, client, count, rounds),
                "scans": {n: scan_memory(address, n) for n in (scanned, 10 * scanned)},
            }


def mongodb_tables(results: dict[str, Any]) -> str:
    clocks, rows = {"cpu": "Client CPU", "wall": "Latency"}, []
    for title, samples in results["calls"].items():
        cells = []
        for clock in clocks:
            ours, theirs = samples[VELOCITY][clock], samples[PYMONGO][clock]
            cells += [latency_cell(ours), latency_cell(theirs, ours)]
        rows.append([f"`{title}`", *cells])
    head = [f"{clock}: {side}" for clock in clocks.values() for side in (VELOCITY, PYMONGO)]
    rounds = f"{results['rounds']} rounds"
    return "\n\n".join(
        [
            f"**Single calls, in µs** ({rounds})",
            table(["Call", *head], rows),
            f"**Reports and copying, in ms** ({results['count']:,} documents, {rounds})",
            mongodb_reports.reports_table(results["reports"] | {"`copy`": results["copy"]}),
        ]
    )


def details(results: dict[str, Any]) -> str:
    scans = (f"{format_number(size / 2**20)} MB for {n:,}" for n, size in results["scans"].items())
    return f"A scan peaks at {' and '.join(scans)} documents."


def main(arguments: list[str] | None = None) -> None:
    parser = parser_for(__spec__, __doc__, DOCUMENTS_MAX)
    add_rounds(parser, 9)
    options = parser.parse_args(arguments)
    if not is_usable():
        parser.error(REQUIREMENT)
    progress(f"mongodb: {options.count} documents")
    results = measure_mongodb(options.count, options.rounds, 0.05, options.dir)
    print(mongodb_tables(results), details(results), sep="\n\n")


if __name__ == "__main__":
    sys.exit(main())
