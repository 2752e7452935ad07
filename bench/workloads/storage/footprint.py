"""Measure the import time, the size of the wheel and an empty database.

    python -m bench.workloads.storage.footprint [--rounds N] [--dir DIRECTORY]

The wheel is the newest in dist/, where `make bench` puts one.
"""

import resource
import subprocess
import sys
from functools import partial
from pathlib import Path
from typing import Any

import velocity
from bench.harness.command import ROOT, add_rounds, parser_for, progress, temporary_directory
from bench.harness.data import pairs
from bench.harness.rounds import Rounds, interleaved
from bench.harness.sizes import disk_bytes
from bench.harness.tables import latency_cell, table

ROUNDS, COUNT = 21, 20_000
BARE, FIRST_USE = "Interpreter", "Import, open, `get`, `find_one` and close"
STANDARD = "Import `typing`, `dataclasses` and `logging`"
PROGRAMS = {
    BARE: "pass",
    FIRST_USE: "import sys, velocity; db = velocity.open(sys.argv[1], storage_mode='persistent');"
    "assert db['users']['user5'] == db['users'].find_one({'email': 'u5@example.org'}); db.close()",
    STANDARD: "import typing, dataclasses, logging",
}


def children_cpu_ns() -> int:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return round((usage.ru_utime + usage.ru_stime) * 1e9)


def import_times(rounds: int, parent: Path | None) -> Rounds:
    """Return the CPU time that each program adds to the startup of the interpreter.

    The .pth files are not processed, because that of an editable install imports `re`, `enum` and
    other standard modules, which an installed wheel does not.
    """
    run = partial(subprocess.run, cwd=ROOT, check=True)
    with temporary_directory(parent) as folder:
        with velocity.open(folder, storage_mode="persistent") as database:
            users = database.create_collection("users")
            users.put_many(pairs(range(COUNT)))
            users.create_index("email")
        commands = {
            name: [sys.executable, "-S", "-c", f"import site; {code}", folder]
            for name, code in PROGRAMS.items()
        }
        runs = {name: partial(run, command) for name, command in commands.items()}
        times = interleaved(runs, rounds, clock=children_cpu_ns)
    return {
        name: [each - bare for each, bare in zip(times[name], times[BARE], strict=True)]
        for name in (FIRST_USE, STANDARD)
    }


def wheel_bytes() -> int | None:
    wheels = sorted((ROOT / "dist").glob("velocitydb-*.whl"), key=lambda path: path.stat().st_mtime)
    return wheels[-1].stat().st_size if wheels else None


def empty_bytes(mode: str, parent: Path | None) -> dict[str, int]:
    """Return the disk usage of a database with one empty collection, open and closed."""
    with temporary_directory(parent) as folder:
        place = folder / "data"
        with velocity.open(str(place), storage_mode=mode) as database:
            database.create_collection("users")
            database.flush()
            opened = disk_bytes(place)
        return {"open": opened, "closed": disk_bytes(place)}


def measure(rounds: int, parent: Path | None) -> dict[str, Any]:
    modes = ("memory-first", "hybrid", "persistent")
    return {
        "import": import_times(rounds, parent),
        "wheel": wheel_bytes(),
        "empty": {mode: empty_bytes(mode, parent) for mode in modes},
    }


def kib(size: int) -> str:
    return f"{size / 1024:,.0f} KiB"


def footprint_table(results: dict[str, Any]) -> str:
    taken, wheel = results["import"], results["wheel"]
    rows = [
        [f"{FIRST_USE}, CPU ms", "persistent", latency_cell(taken[FIRST_USE], unit=1e6)],
        [f"{STANDARD}, CPU ms", "", latency_cell(taken[STANDARD], taken[FIRST_USE], unit=1e6)],
        ["Wheel", "", kib(wheel) if wheel else "none in dist/"],
    ]
    for mode, sizes in results["empty"].items():
        rows.append(["Empty database, open", mode, kib(sizes["open"])])
        rows.append(["Empty database, closed", mode, kib(sizes["closed"])])
    return f"**Footprint**\n\n{table(['Item', 'Storage mode', 'Cost'], rows, labels=2)}"


def main(arguments: list[str] | None = None) -> None:
    parser = parser_for(__spec__, __doc__, count=None)
    add_rounds(parser, ROUNDS)
    options = parser.parse_args(arguments)
    progress("footprint")
    print(footprint_table(measure(options.rounds, options.dir)))


if __name__ == "__main__":
    sys.exit(main())
