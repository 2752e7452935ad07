"""Measure disk usage after overwrites and deletes, and memory per document.

    python -m bench.workloads.storage.space [--count N] [--dir DIRECTORY]

Only background compaction runs. Disk usage is sampled until it stops changing, and compared with
that of a new database into which the remaining documents were written once.
"""

import random
import sys
import time
from collections.abc import Iterable
from dataclasses import dataclass
from itertools import islice
from pathlib import Path
from typing import Any

from bench.harness.command import Progress, parser_for, progress, temporary_directory
from bench.harness.data import SEED, document, document_id, pairs
from bench.harness.isolated import isolated
from bench.harness.sizes import disk_bytes, private_bytes
from bench.harness.tables import VELOCITY, table
from bench.harness.timing import WrongAnswerError
from bench.peers.dicts import DictOfDicts, DictOfPacked
from bench.peers.loading import load
from bench.peers.velocitydb import Velocity

MODES = ("memory-first", "hybrid", "persistent")
BATCH = 1_000
OVERWRITES = 5
# Seconds for which disk usage must be constant to count as settled, and the longest wait.
QUIET, LONGEST = 3.0, 60.0


@dataclass
class Settled:
    """Disk usage immediately after the last write, and after it has settled."""

    mode: str
    work: str
    live: int
    at_once: int
    settled: int
    seconds: float


def batches(numbers: Iterable[int]) -> Iterable[list[int]]:
    rest = iter(numbers)
    while batch := list(islice(rest, BATCH)):
        yield batch


def settle(directory: Path, quiet: float) -> tuple[int, float]:
    """Return the settled disk usage, and the seconds until it was reached."""
    start = changed = time.monotonic()
    size = disk_bytes(directory)
    while (now := time.monotonic()) < min(changed + quiet, start + LONGEST):
        time.sleep(min(0.05, quiet / 4))
        if (found := disk_bytes(directory)) != size:
            size, changed = found, now
    return size, changed - start


def overwrite(peer: Velocity, count: int, shuffled: list[int]) -> int:
    for revision in range(1, OVERWRITES + 1):
        for batch in batches(shuffled):
            peer.put_batch([(document_id(n), document(n, revision)) for n in batch])
    return count


def delete(peer: Velocity, count: int, shuffled: list[int]) -> int:
    for batch in batches(shuffled[: count * 9 // 10]):
        peer.users.delete_many([document_id(n) for n in batch])
    return count - count * 9 // 10


def files_after(mode: str, work: str, count: int, quiet: float, parent: Path) -> Settled:
    folders = {name: parent / name for name in ("worked", "fresh")}
    shuffled = list(range(count))
    random.Random(SEED).shuffle(shuffled)
    peer = Velocity(folders["worked"], mode)
    load(peer, count)
    change = {"Overwritten five times": overwrite, "90% deleted": delete}[work]
    left = change(peer, count, shuffled)
    peer.flush()
    at_once = disk_bytes(folders["worked"])
    settled, seconds = settle(folders["worked"], quiet)
    if peer.count() != left:
        raise WrongAnswerError(f"{mode}: expected {left} documents, got {peer.count()}")
    peer.close()
    fresh = Velocity(folders["fresh"], mode)
    fresh.put_batch([(document_id(n), document(n)) for n in shuffled[count - left :]])
    fresh.close()
    return Settled(mode, work, disk_bytes(folders["fresh"]), at_once, settled, seconds)


def store_for(name: str, folder: Path) -> Any:
    """Return the store for a row of the memory table. The dicts share their field names."""
    if name == "dict of dicts":
        return DictOfDicts()
    return DictOfPacked() if name == "dict + msgpack" else Velocity(folder, name)


def grown(name: str, count: int, folder: Path) -> float:
    """Return the growth of the process's memory, in bytes per document."""
    before = private_bytes()
    peer = store_for(name, folder)
    load(peer, count)
    per_document = (private_bytes() - before) / count
    peer.close()
    return per_document


def bare_bytes(count: int) -> float:
    """Return the payload per document: strings as UTF-8, and eight bytes per integer."""
    numbers = range(0, count, max(1, count // 1_000))
    total = 0
    for id, fields in pairs(numbers):
        values = (id, *fields.values())
        total += sum(len(value.encode()) if isinstance(value, str) else 8 for value in values)
    return total / len(numbers)


def measure(
    count: int, parent: Path | None, progress: Progress, quiet: float = QUIET
) -> dict[str, Any]:
    results: dict[str, Any] = {"files": [], "memory": {}, "bare": bare_bytes(count)}
    for name in ("dict of dicts", "dict + msgpack", "memory-only", *MODES):
        progress(f"space: memory, {name}")
        with temporary_directory(parent) as folder:
            place = None if name == "memory-only" else folder
            results["memory"][name] = isolated(grown, name, count, place)
    for work in ("Overwritten five times", "90% deleted"):
        for mode in MODES:
            progress(f"space: files, {work}, {mode}")
            with temporary_directory(parent) as folder:
                results["files"].append(isolated(files_after, mode, work, count, quiet, folder))
    return results


def megabytes(size: float) -> str:
    return f"{size / 1e6:.1f}"


def space_tables(results: dict[str, Any]) -> str:
    files = [
        [
            row.work,
            row.mode,
            *map(megabytes, (row.live, row.at_once, row.settled)),
            f"{row.settled / row.live:.2f}×",
            f"{row.seconds:.1f}",
        ]
        for row in results["files"]
    ]
    bare = results["bare"]
    memory = [
        [name if name.startswith("dict") else f"{VELOCITY} `{name}`"]
        + [f"{size:.0f}", f"{size - bare:.0f}"]
        for name, size in results["memory"].items()
    ]
    head = ["Documents", "Storage mode", "Live data", "Immediately", "Settled", "Settled / live"]
    return (
        "**Disk usage in MB, with background compaction only**\n\n"
        f"{table([*head, 'Seconds to settle'], files, labels=2)}\n\n"
        f"**Memory in bytes per document** (the id and the values take {bare:.0f})\n\n"
        f"{table(['Store', 'Total', 'Overhead'], memory)}"
    )


def main(arguments: list[str] | None = None) -> None:
    options = parser_for(__spec__, __doc__).parse_args(arguments)
    print(space_tables(measure(options.count, options.dir, progress)))


if __name__ == "__main__":
    sys.exit(main())
