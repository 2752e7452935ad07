"""The bench command: measures basic operations on this machine."""

import argparse
import json
import math
import random
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from velocity.py.api.database import VelocityDB
from velocity.py.config.settings import Config
from velocity.py.records.enums import StorageMode
from velocity.py.tools.cli.common.arguments import one_of
from velocity.py.tools.cli.common.options import add_command, add_json, check_minimum
from velocity.py.tools.cli.common.settings import Settings
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.json_text import dump_json, load_fields

SEED = 20_051_120
# The bars are logarithmic: BAR columns span DECADES powers of ten, from SLOWEST ops/s.
BAR, DECADES, SLOWEST = 24, 5, 100
Results = dict[str, float]  # ops/s by operation


def add_commands(commands: Any) -> None:
    parser = add_command(
        commands,
        "bench",
        run,
        "measure read and write performance on this machine",
        [
            "bench --documents 1000 --save before.json",
            "bench --documents 1000 --mode persistent --against before.json",
        ],
        "Uses a temporary database.",
    )
    parser.add_argument(
        "--documents",
        type=int,
        default=100_000,
        metavar="N",
        help="number of documents (default: 100,000)",
    )
    modes = [mode.value for mode in StorageMode]
    parser.add_argument(
        "--mode",
        dest="storage_mode",
        metavar="MODE",
        help=f"storage mode: {', '.join(modes)} (by default from --config, else memory-first)",
        **one_of(modes),
    )
    parser.add_argument("--sync-writes", action="store_true", help="wait for fsync on every write")
    parser.add_argument("--config", metavar="FILE", help="read settings from a TOML file")
    parser.add_argument(
        "--document",
        metavar="JSON",
        help="document to store; its field 'state' is overwritten (default: four small fields)",
    )
    parser.add_argument(
        "--dir",
        metavar="DIR",
        help="directory on the disk to measure (default: the system's temporary directory)",
    )
    parser.add_argument("--save", metavar="FILE", help="save the results to a file")
    parser.add_argument("--against", metavar="FILE", help="compare with results from --save")
    add_json(parser, "output the operations per second as one JSON object")


def run(options: argparse.Namespace) -> int:
    count = options.documents
    check_minimum("--documents", count, 1)
    sample = None if options.document is None else load_fields(options.document, "--document")
    baseline = {} if options.against is None else _load_results(options.against)
    try:
        temporary = tempfile.TemporaryDirectory(prefix="velocity-bench-", dir=options.dir)
    except OSError as error:
        raise InputError(f"{options.dir}: {error.strerror}") from None
    results: Results = {}
    with temporary as directory, VelocityDB(_config(options, directory)) as db:
        for name, calls, benchmark in _benchmarks(db, count, sample):
            start = time.perf_counter()
            benchmark()
            results[name] = calls / (time.perf_counter() - start)
            if not options.json:
                print(_line(name, results, baseline), flush=True)
    if options.json:
        print(dump_json({**results, "against": baseline} if baseline else results))
    if options.save is not None:
        Path(options.save).write_text(json.dumps(results, indent=1) + "\n", encoding="utf-8")
    return 0


def _config(options: argparse.Namespace, directory: str) -> Config:
    """Return the user's settings, with the data directory replaced."""
    settings = Settings(options)
    settings.add_flag("sync_writes", options.sync_writes or None, "--sync-writes")
    settings.discard("data_dir")
    mode = {"storage_mode": StorageMode.MEMORY_ONLY} if settings.get("evict") else {}
    return settings.config(data_dir=directory, **mode)


def _load_results(path: str) -> Results:
    try:
        results = json.loads(Path(path).read_text(encoding="utf-8"))
        return {str(name): float(speed) for name, speed in results.items()}
    except OSError as error:
        raise InputError(f"{path}: {error.strerror}") from None
    except ValueError, TypeError, AttributeError:
        raise InputError(f"{path}: not a results file written by velocity bench --save") from None


def _line(name: str, results: Results, baseline: Results) -> str:
    speed = results[name]
    bar = "█" * max(1, round(BAR * math.log10(max(speed / SLOWEST, 1)) / DECADES))
    ratio = f"{speed / baseline[name]:5.2f}× " if baseline.get(name) else ""
    return f"{name:28} {speed:>12,.0f} ops/s {1e6 / speed:>9.2f} µs  {ratio}{bar}"


def _benchmarks(
    db: VelocityDB, count: int, sample: dict[str, Any] | None
) -> Iterator[tuple[str, int, Callable[[], object]]]:
    """Yield each benchmark's name, its number of operations and the function that runs it."""
    users = db.create_collection("users")
    ids = [f"user{number}" for number in range(count)]
    documents = [
        {"name": f"User {number}", "age": number % 90, "state": "waiting", "score": number * 1.5}
        if sample is None
        else {**sample, "state": "waiting"}
        for number in range(count)
    ]
    shuffled = random.Random(SEED).sample(ids, count)

    def put() -> None:
        for id, document in zip(ids, documents):
            users.put(id, document)

    def get() -> None:
        for id in shuffled:
            users.get(id)

    def get_field() -> None:
        for id in shuffled:
            users[id]["state"]

    def swap() -> None:
        expected, value = {"state": "waiting"}, {"state": "running"}
        for id in shuffled:
            users.compare_and_swap(id, expected, value)

    def get_many() -> None:
        for at in range(0, count, 1000):
            users.get_many(shuffled[at : at + 1000])

    yield "put", count, put
    yield "get", count, get
    yield "get and read a field", count, get_field
    yield "get_many, 1,000 ids a call", count, get_many
    yield "compare-and-swap", count, swap
    yield "scan in id order", count, lambda: sum(1 for _ in users.scan())
