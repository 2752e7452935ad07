"""bench: how quick the database is on this machine, with settings and documents of the user."""

from __future__ import annotations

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
from velocity.py.cli.common.errors import InputError
from velocity.py.cli.common.json_text import dump_json, load_fields
from velocity.py.cli.common.options import add_command, add_json
from velocity.py.cli.common.settings import Settings
from velocity.py.config.settings import Config
from velocity.py.records.enums import StorageMode

SEED = 20_051_120
BAR = 24  # columns, for so many decades of calls a second:
SLOWEST, DECADES = 100, 5
Results = dict[str, float]  # calls a second


def add_commands(commands: Any) -> None:
    help = "measure puts, gets and compare-and-swaps in a directory of its own"
    parser = add_command(commands, "bench", run, help)
    parser.add_argument("--documents", type=int, default=100_000, metavar="N")
    modes = [mode.value for mode in StorageMode]
    parser.add_argument("--mode", dest="storage_mode", choices=modes, help="memory-first")
    parser.add_argument("--sync-writes", action="store_true", help="each write waits for the disk")
    parser.add_argument("--config", metavar="FILE", help="settings of Config, as TOML")
    parser.add_argument("--document", metavar="JSON", help="one like yours, with a field `state`")
    parser.add_argument("--dir", metavar="DIR", help="a directory on the disk to measure")
    parser.add_argument("--save", metavar="FILE", help="keep the result")
    parser.add_argument("--against", metavar="FILE", help="compare with a result that was kept")
    add_json(parser, "print calls a second as one JSON object")


def run(options: argparse.Namespace) -> int:
    count = options.documents
    if count < 1:
        raise InputError(f"--documents: {count} is below 1")
    sample = None if options.document is None else load_fields(options.document)
    before = {} if options.against is None else _kept(options.against)
    try:
        place = tempfile.TemporaryDirectory(prefix="velocity-bench-", dir=options.dir)
    except OSError as error:
        raise InputError(f"{options.dir}: {error.strerror}") from None
    results: Results = {}
    with place as directory, VelocityDB(_config(options, directory)) as db:
        for what, calls, work in _works(db, count, sample):
            start = time.perf_counter()
            work()
            results[what] = calls / (time.perf_counter() - start)
            if not options.json:
                print(_line(what, results, before), flush=True)
    if options.json:
        print(dump_json({**results, "against": before} if before else results))
    if options.save is not None:
        Path(options.save).write_text(json.dumps(results, indent=1) + "\n", encoding="utf-8")
    return 0


def _config(options: argparse.Namespace, directory: str) -> Config:
    """The user's settings, but for the place."""
    settings = Settings(options)
    settings.add_flag("sync_writes", options.sync_writes or None, "--sync-writes")
    settings.discard("data_dir", "a temporary directory (see --dir)")
    mode = StorageMode.MEMORY_ONLY if settings.get("evict") else StorageMode.MEMORY_FIRST
    return settings.config(storage_mode=mode, data_dir=directory)


def _kept(path: str) -> Results:
    try:
        results = json.loads(Path(path).read_text(encoding="utf-8"))
        return {str(what): float(speed) for what, speed in results.items()}
    except OSError as error:
        raise InputError(f"{path}: {error.strerror}") from None
    except (ValueError, TypeError, AttributeError):
        raise InputError(f"{path}: is no result of velocity bench --save") from None


def _line(what: str, results: Results, before: Results) -> str:
    speed = results[what]
    bar = "█" * max(1, round(BAR * math.log10(max(speed / SLOWEST, 1)) / DECADES))
    beside = f"{speed / before[what]:5.2f}× " if before.get(what) else ""
    return f"{what:28} {speed:>12,.0f} /s {1e6 / speed:>9.2f} µs  {beside}{bar}"


def _works(
    db: VelocityDB, count: int, sample: dict[str, Any] | None
) -> Iterator[tuple[str, int, Callable[[], object]]]:
    """What is measured: its name, the number of calls, and the calls."""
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
