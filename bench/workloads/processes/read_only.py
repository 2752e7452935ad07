"""Processes that read beside the owner of a directory: how quick, how fresh, how large, how soon.

    python -m bench.workloads.processes.read_only [--count N] [--rounds N] [--dir DIRECTORY]

The owner is a process of its own. To compare with its own reads in turns, this process owns a second
database with the same documents. LMDB takes part where it is installed.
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
from bench.harness.command import data_folder, parser_for, say
from bench.harness.data import Access, Hot, Uniform, document, pairs
from bench.harness.isolated import isolated
from bench.harness.rows import ages_of, ids_of
from bench.harness.tables import microseconds, table, times
from bench.harness.timing import Case, measure, percentile, ratio
from bench.workloads.documents.reads import read_field

RATE = 10_000  # writes a second
SEEN = 2.0  # seconds of them
FOLLOWERS = 10
SMALL_CACHE = 20  # MB


def own(directory: str, count: int, told: Connection) -> None:
    """The process that owns the directory: fill it, then do as told."""
    with velocity.open(directory) as database:
        users = database.create_collection("users")
        users.put_many(pairs(range(count)))
        users.put("user0", document(0))  # garbage, which compaction wants
        database.compact()
        told.send("filled")
        while told.recv() == "write":
            begun = time.monotonic()
            for number in range(int(RATE * SEEN)):
                while time.monotonic() < begun + number / RATE:
                    time.sleep(0)
                users.put("clock", {"at": time.monotonic_ns()})
            told.send("written")


@contextmanager
def owner_of(directory: Path, count: int) -> Iterator[Connection]:
    ours, theirs = multiprocessing.Pipe()
    context = multiprocessing.get_context("spawn")
    process = context.Process(target=own, args=(str(directory), count, theirs))
    process.start()
    ours.recv()
    try:
        yield ours
    finally:
        ours.send("end")
        process.join()


def private_bytes() -> int:
    """Memory of this process that it shares with no other."""
    with open("/proc/self/smaps_rollup") as file:
        return sum(1024 * int(line.split()[1]) for line in file if line.startswith("Private_"))


def follow(directory: str) -> tuple[int, float]:
    """Private bytes that a follower takes, and seconds that opening it took."""
    before, begun = private_bytes(), time.perf_counter()
    with velocity.open(directory, read_only=True, cache_size=SMALL_CACHE) as database:
        seconds = time.perf_counter() - begun
        for number in range(1, len(database["users"]), 7):
            database["users"].get(f"user{number}")
        time.sleep(1)  # what opening took on top of it is given back
        return private_bytes() - before, seconds


def delays(database: velocity.VelocityDB, told: Connection) -> list[int]:
    """How long writes took to be seen, ns."""
    found, newest, get = [], 0, database["users"].get
    told.send("write")
    while not told.poll():
        clock = get("clock")
        if clock is not None and clock["at"] != newest:
            newest = clock["at"]
            found.append(time.monotonic_ns() - newest)
        time.sleep(0)
    told.recv()
    return found


def cases(count: int, access: Access, readers: dict[str, Any]) -> list[Case]:
    return [Case(name, access, ids_of, run, ages_of) for name, run in readers.items()]


def measure_reads(
    count: int, rounds: int, block_s: float, folder: Path, follower: velocity.VelocityDB
) -> dict[str, dict[str, float]]:
    """By order of access: CPU ns of a get by who reads, and the others' times over the follower's."""
    with ExitStack() as stack:
        own = stack.enter_context(velocity.open(str(folder / "own")))
        users = own.create_collection("users")
        users.put_many(pairs(range(count)))
        readers = {"follower": read_field(follower["users"]), "owner": read_field(users)}
        try:
            from bench.peers.lmdb import Lmdb
        except ImportError:
            say("followers: LMDB is not installed")
        else:
            peer = Lmdb(folder / "lmdb", sync=False)
            stack.callback(peer.close)
            peer.put_batch(list(pairs(range(count))))
            readers["LMDB"] = read_field(peer)
        results = {}
        for title, access in (("uniform", Uniform(count)), ("64 hot", Hot(count))):
            samples = measure(cases(count, access, readers), rounds, block_s)
            ours = samples["follower"].cpu
            results[title] = {name: statistics.median(each.cpu) for name, each in samples.items()}
            results[title] |= {
                f"{name} over follower": ratio(each.cpu, ours) for name, each in samples.items()
            }
        return results


def measure_followers(
    count: int, rounds: int, block_s: float, parent: Path | None
) -> dict[str, Any]:
    with data_folder(parent) as folder, owner_of(folder / "data", count) as told:
        sizes = [isolated(follow, str(folder / "data")) for _ in range(3)]
        with velocity.open(str(folder / "data"), read_only=True) as follower:
            seen = delays(follower, told)
            for id, _ in pairs(range(count)):
                follower["users"].get(id)
            reads = measure_reads(count, rounds, block_s, folder, follower)
    return {
        "reads": reads,
        "seen": {share: percentile(seen, share) for share in (0.5, 0.99)},
        "private": statistics.median(size for size, _ in sizes),
        "open": statistics.median(seconds for _, seconds in sizes),
    }


def followers_table(results: dict[str, Any], count: int) -> str:
    rows = []
    for title, found in results["reads"].items():
        for name in ("follower", "owner", "LMDB"):
            if name in found:
                over = times(found[f"{name} over follower"])
                rows.append([f"get, one field, {title}", name, microseconds(found[name]), over])
    head = ["operation", "who", "µs", "over the follower's"]
    seen = results["seen"]
    return (
        f"**Reading beside the owner** ({count:,} compacted documents; CPU time)\n\n"
        f"{table(head, rows)}\n\n"
        f"At {RATE:,} writes/s a write is seen after {seen[0.5] / 1e6:.1f} ms, p99 "
        f"{seen[0.99] / 1e6:.1f} ms. Opening takes {results['open']:.2f} s. {FOLLOWERS} followers with "
        f"`cache_size={SMALL_CACHE}` have {FOLLOWERS * results['private'] / 2**20:.0f} MB of private memory."
    )


def main(arguments: list[str] | None = None) -> None:
    parser = parser_for("workloads.processes.read_only", __doc__)
    parser.add_argument("--rounds", type=int, default=9)
    options = parser.parse_args(arguments)
    say(f"followers: {options.count} documents")
    results = measure_followers(options.count, options.rounds, 0.02, options.dir)
    print(followers_table(results, options.count))


if __name__ == "__main__":
    sys.exit(main())
