"""Measure the tail latency of puts during loading, and of reads during writes and compaction.

    python -m bench.workloads.documents.latency [--count N] [--seconds S] [--dir DIRECTORY]

Every call is timed by wall time and by the CPU time of the calling thread. CPU time excludes waits
for a CPU, the GIL or a lock. The row without a store shows the noise of the machine itself. Each
row runs in a separate process.
"""

import itertools
import sys
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from bench.harness.baselines import PACKED, PLAIN
from bench.harness.command import Progress, add_seconds, parser_for, progress, temporary_directory
from bench.harness.data import Fields, Uniform, document, document_id, pairs
from bench.harness.isolated import isolated
from bench.harness.stopwatch import TAIL_HEAD, Stopwatch, Tail
from bench.harness.tables import VELOCITY, table
from bench.harness.timing import WrongAnswerError, collector_off
from bench.peers.dicts import DictOfDicts, DictOfPacked
from bench.peers.velocitydb import Velocity

CHUNK = 1_000
MODES = ("memory-first", "persistent")
BARE = "No store"


def chunks(count: int) -> Iterator[list[tuple[str, Fields]]]:
    for start in range(0, count, CHUNK):
        yield list(pairs(range(start, min(start + CHUNK, count))))


class Nothing:
    """A store that only counts, to measure the overhead of the machine and the clocks."""

    def __init__(self) -> None:
        self.puts = itertools.count()

    def put(self, id: str, fields: Fields) -> None:
        next(self.puts)

    def count(self) -> int:
        return next(self.puts)

    def close(self) -> None:
        pass


def open_store(name: str, folder: Path) -> Any:
    if name in MODES:
        return Velocity(folder, name)
    return {BARE: Nothing, PLAIN: DictOfDicts, PACKED: DictOfPacked}[name]()


def load_one(name: str, count: int, folder: Path) -> Tail:
    """Time *count* puts of new ids into an empty store."""
    watch = Stopwatch()
    peer = open_store(name, folder)
    with collector_off():
        for documents in chunks(count):
            watch.time(peer.put, documents)
    if peer.count() != count:
        raise WrongAnswerError(f"{name}: expected {count} documents after loading")
    peer.close()
    return watch.tail()


class Overwriter:
    """A thread that continuously overwrites documents, which triggers compaction."""

    def __init__(self, peer: Any, count: int) -> None:
        self.peer = peer
        self.access = Uniform(count, seed=1)
        self.stopping = threading.Event()
        self.thread = threading.Thread(target=self._write)
        self.writes = 0

    def _write(self) -> None:
        put, revision = self.peer.put, 0
        while not self.stopping.is_set():
            revision += 1
            for number in self.access.take(CHUNK):
                put(document_id(number), document(number, revision))
            self.writes += CHUNK

    def __enter__(self) -> Overwriter:
        self.thread.start()
        return self

    def __exit__(self, *exception: object) -> None:
        self.stopping.set()
        self.thread.join()


def read_during_writes(name: str, count: int, seconds: float, folder: Path) -> Tail:
    """Time reads of one field while another thread overwrites documents."""
    watch = Stopwatch()
    peer = open_store(name, folder)
    for documents in chunks(count):
        peer.put_batch(documents)
    peer.flush()
    access, get = Uniform(count), peer.get

    def compactions() -> int:
        return peer.database.stats().compactions if name in MODES else 0

    with collector_off(), Overwriter(peer, count):
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            watch.time(lambda id: get(id)["age"], [(document_id(n),) for n in access.take(CHUNK)])
        done = compactions()
    peer.close()
    return watch.tail(done)


def measure(
    count: int, read_count: int, seconds: float, parent: Path | None, progress: Progress
) -> dict[str, dict[str, Tail]]:
    """Load *count* documents one by one, and read from *read_count* documents during writes."""
    loading, reading = {}, {}
    # No dict of dicts here: ten million documents in it take 4.5 GB.
    for name in (BARE, PACKED, *MODES):
        progress(f"latency: loading {count} documents, {name}")
        with temporary_directory(parent) as folder:
            loading[name] = isolated(load_one, name, count, folder)
    for name in (PLAIN, PACKED, *MODES):
        progress(f"latency: reads during writes, {name}")
        with temporary_directory(parent) as folder:
            reading[name] = isolated(read_during_writes, name, read_count, seconds, folder)
    return {"loading": loading, "reading": reading}


def latency_tables(tails: dict[str, dict[str, Tail]]) -> str:
    loading, reading = tails["loading"], tails["reading"]

    def label(name: str) -> str:
        return f"{VELOCITY} `{name}`" if name in MODES else name

    loads = [[label(name), *tail.cells()] for name, tail in loading.items()]
    reads = [[label(name), *tail.cells(), str(tail.compactions)] for name, tail in reading.items()]
    calls = next(iter(loading.values())).calls
    return (
        f"**Latency of `put` in µs while loading {calls:,} documents**\n\n"
        f"{table(['Store', *TAIL_HEAD], loads)}\n\n"
        "**Latency of `get` in µs during concurrent writes and compaction**\n\n"
        f"{table(['Store', *TAIL_HEAD, 'Compactions'], reads)}"
    )


def main(arguments: list[str] | None = None) -> None:
    parser = parser_for(__spec__, __doc__, count=10_000_000)
    parser.add_argument(
        "--read-count",
        type=int,
        default=1_000_000,
        help="number of documents in the read benchmark (default: %(default)s)",
    )
    add_seconds(parser, 10, "the read benchmark")
    options = parser.parse_args(arguments)
    tails = measure(options.count, options.read_count, options.seconds, options.dir, progress)
    print(latency_tables(tails))


if __name__ == "__main__":
    sys.exit(main())
