"""The MongoDB backend compared with hand-written pymongo, on a router and two shards."""

import importlib.util
import shutil
import statistics
import sys
import time
import tracemalloc
from collections.abc import Callable
from dataclasses import asdict
from functools import partial
from pathlib import Path
from typing import Any

import velocity
from bench.harness.command import add_rounds, parser_for, progress, temporary_directory
from bench.harness.data import Uniform, age_of, document, document_id, pairs
from bench.harness.rows import ages_of
from bench.harness.tables import (
    VELOCITY,
    format_number,
    microseconds,
    quotient,
    table,
    throughput_cell,
)
from bench.harness.timing import Case, WrongAnswerError, measure
from bench.workloads.cluster import mongodb_reports
from bench.workloads.cluster.mongodb_reports import PYMONGO

DOCUMENTS_MAX = 200_000  # in a copy
CALLED = 1000  # documents that the single calls use
CALLS = 50  # in one chunk
SCANNED_MIN = 3000  # documents; enough for a scan's pages to reach their full size
TIMEOUT = 120


def is_installed() -> bool:
    programs = shutil.which("mongod") and shutil.which("mongos")
    return bool(programs and importlib.util.find_spec("pymongo"))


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
    """Return documents per second. The time of a copy includes its verification."""
    rates: dict[str, list[float]] = {VELOCITY: [], PYMONGO: []}
    with velocity.open() as source:
        source.create_collection("users").put_many(pairs(range(count)))
        for _ in range(rounds):
            begun = time.perf_counter()
            plain = sharded_collection(client, "copied")
            plain.insert_many(plain_documents(count), ordered=False)
            rates[PYMONGO].append(count / (time.perf_counter() - begun))
            plain.drop()
            with velocity.connect(f"mongodb://{address}/copied", timeout=TIMEOUT) as target:
                begun = time.perf_counter()
                velocity.copy(source, target)
                rates[VELOCITY].append(count / (time.perf_counter() - begun))
                if (copied := len(target["users"])) != count:
                    raise WrongAnswerError(f"copy: expected {count} documents, got {copied}")
            client.drop_database("copied")
    return rates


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
    """Return the samples, or nothing if MongoDB is not installed."""
    if not is_installed():
        return {}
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
                "reports": measure_reports(address, client, count, rounds),
                "copy": measure_copy(address, client, count, max(1, rounds // 3)),
                "scans": {n: scan_memory(address, n) for n in (scanned, 10 * scanned)},
            }


def mongodb_tables(results: dict[str, Any]) -> str:
    if not results:
        return "**MongoDB** is not installed."
    rows = []
    for title, samples in results["calls"].items():
        ours, theirs = samples[VELOCITY], samples[PYMONGO]
        cpu, wall = (
            [microseconds(statistics.median(each[clock])) for each in (ours, theirs)]
            for clock in ("cpu", "wall")
        )
        rows.append([f"`{title}`", *cpu, quotient(*cpu), *wall])
    head = ["Call", "Client CPU", "pymongo's CPU", "Ratio", "Latency", "pymongo's latency"]
    ours, theirs = results["copy"][VELOCITY], results["copy"][PYMONGO]
    scans = (f"{format_number(size / 2**20)} MB for {n:,}" for n, size in results["scans"].items())
    return (
        f"**Single calls in µs**\n\n{table(head, rows)}\n\n"
        f"**Reports on {results['count']:,} documents in ms**\n\n"
        f"{mongodb_reports.reports_table(results['reports'])}\n\n"
        f"`copy` stores and verifies {results['count']:,} documents at "
        f"{throughput_cell(ours)} per second, and an unordered `insert_many` stores "
        f"{throughput_cell(theirs, ours)}. A scan peaks at {' and '.join(scans)} documents."
    )


def main(arguments: list[str] | None = None) -> None:
    parser = parser_for(__spec__, __doc__, DOCUMENTS_MAX)
    add_rounds(parser, 9)
    options = parser.parse_args(arguments)
    progress(f"mongodb: {options.count} documents")
    print(mongodb_tables(measure_mongodb(options.count, options.rounds, 0.05, options.dir)))


if __name__ == "__main__":
    sys.exit(main())
