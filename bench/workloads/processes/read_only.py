"""Read-only processes on an owned directory: read speed, lag, memory and time to open.

    python -m bench.workloads.processes.read_only [--count N] [--rounds N] [--dir DIRECTORY]

The owner is a separate process. To interleave an owner's reads with the read-only ones, this
process owns a second database with the same documents. LMDB is included if it is installed.
"""

import multiprocessing
import statistics
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Any

import velocity
from bench.harness.command import add_rounds, parser_for, progress, temporary_directory
from bench.harness.data import Access, Hot, Uniform, document, pairs
from bench.harness.isolated import isolated
from bench.harness.rows import ages_of, ids_of
from bench.harness.tables import microseconds, quotient, table
from bench.harness.timing import Case, measure, percentile
from bench.workloads.documents.reads import read_dict, read_field

RATE = 10_000  # writes per second
WRITE_SECONDS = 2.0
READERS = 10
SMALL_CACHE = 20  # MB


def run_owner(directory: str, count: int, pipe: Connection) -> None:
    """Own the directory: fill it, then follow the commands from the pipe."""
    with velocity.open(directory) as database:
        users = database.create_collection("users")
        users.put_many(pairs(range(count)))
        users.put("user0", document(0))  # gives the compaction something to reclaim
        database.compact()
        pipe.send("filled")
        while pipe.recv() == "write":
            started = time.monotonic()
            for number in range(int(RATE * WRITE_SECONDS)):
                while time.monotonic() < started + number / RATE:
                    time.sleep(0)
                users.put("clock", {"at": time.monotonic_ns()})
            pipe.send("written")


@contextmanager
def owner_of(directory: Path, count: int) -> Iterator[Connection]:
    parent_end, child_end = multiprocessing.Pipe()
    context = multiprocessing.get_context("spawn")
    process = context.Process(target=run_owner, args=(str(directory), count, child_end))
    process.start()
    parent_end.recv()
    try:
        yield parent_end
    finally:
        parent_end.send("end")
        process.join()


def private_bytes() -> int:
    """Return the memory that this process shares with no other."""
    with open("/proc/self/smaps_rollup") as file:
        return sum(1024 * int(line.split()[1]) for line in file if line.startswith("Private_"))


def open_read_only(directory: str) -> tuple[int, float]:
    """Return the private bytes of a read-only database, and the seconds that opening took."""
    before, started = private_bytes(), time.perf_counter()
    with velocity.open(directory, read_only=True, cache_size=SMALL_CACHE) as database:
        seconds = time.perf_counter() - started
        for number in range(1, len(database["users"]), 7):
            database["users"].get(f"user{number}")
        time.sleep(1)  # lets the temporary memory of opening be freed
        return private_bytes() - before, seconds


def visibility_delays(database: velocity.VelocityDB, pipe: Connection) -> list[int]:
    """Return the nanoseconds that each write took to become visible."""
    found, newest, get = [], 0, database["users"].get
    pipe.send("write")
    while not pipe.poll():
        clock = get("clock")
        if clock is not None and clock["at"] != newest:
            newest = clock["at"]
            found.append(time.monotonic_ns() - newest)
        time.sleep(0)
    pipe.recv()
    return found


def cases(count: int, access: Access, readers: dict[str, Any]) -> list[Case]:
    return [Case(name, access, ids_of, run, ages_of) for name, run in readers.items()]


def measure_reads(
    count: int, rounds: int, block_s: float, folder: Path, reader: velocity.VelocityDB
) -> dict[str, dict[str, float]]:
    """Return, per access pattern, each reader's CPU ns per get."""
    with ExitStack() as stack:
        owned = stack.enter_context(velocity.open(str(folder / "own")))
        users = owned.create_collection("users")
        users.put_many(pairs(range(count)))
        readers = {"read-only": read_dict(reader["users"]), "owner": read_dict(users)}
        try:
            from bench.peers.lmdb import Lmdb
        except ImportError:
            progress("read-only processes: LMDB is not installed")
        else:
            peer = Lmdb(folder / "lmdb", sync=False)
            stack.callback(peer.close)
            peer.put_batch(list(pairs(range(count))))
            readers["LMDB"] = read_field(peer)  # its `get` returns a dict
        results = {}
        for title, access in (("uniform", Uniform(count)), ("64 hot", Hot(count))):
            samples = measure(cases(count, access, readers), rounds, block_s)
            results[title] = {name: statistics.median(each.cpu) for name, each in samples.items()}
        return results


def measure_readers(count: int, rounds: int, block_s: float, parent: Path | None) -> dict[str, Any]:
    with temporary_directory(parent) as folder, owner_of(folder / "data", count) as pipe:
        sizes = [isolated(open_read_only, str(folder / "data")) for _ in range(3)]
        with velocity.open(str(folder / "data"), read_only=True) as reader:
            seen = visibility_delays(reader, pipe)
            for id, _ in pairs(range(count)):
                reader["users"].get(id)
            reads = measure_reads(count, rounds, block_s, folder, reader)
    return {
        "reads": reads,
        "seen": {share: percentile(seen, share) for share in (0.5, 0.99)},
        "private": statistics.median(size for size, _ in sizes),
        "open": statistics.median(seconds for _, seconds in sizes),
    }


def readers_table(results: dict[str, Any], count: int) -> str:
    rows = []
    for title, found in results["reads"].items():
        for name in ("read-only", "owner", "LMDB"):
            if name in found:
                over = quotient(microseconds(found[name]), microseconds(found["read-only"]))
                rows.append([f"`get`, {title}", name, microseconds(found[name]), over])
    head = ["Operation", "Reader", "CPU time, µs", "Relative to read-only"]
    seen = results["seen"]
    return (
        f"**Read-only processes** ({count:,} compacted documents)\n\n"
        f"{table(head, rows, labels=2)}\n\n"
        f"At {RATE:,} writes/s, a write is visible after {seen[0.5] / 1e6:.1f} ms (p50) and "
        f"{seen[0.99] / 1e6:.1f} ms (p99). Opening takes {results['open']:.2f} s. "
        f"{READERS} read-only processes with `cache_size={SMALL_CACHE}` use "
        f"{READERS * results['private'] / 2**20:.0f} MB of private memory."
    )


def main(arguments: list[str] | None = None) -> None:
    parser = parser_for(__spec__, __doc__)
    add_rounds(parser, 9)
    options = parser.parse_args(arguments)
    progress(f"read-only processes: {options.count} documents")
    results = measure_readers(options.count, options.rounds, 0.02, options.dir)
    print(readers_table(results, options.count))


if __name__ == "__main__":
    sys.exit(main())
