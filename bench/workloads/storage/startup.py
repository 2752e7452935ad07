"""Measures the time to import each store's package, and to run a short program."""

import os
import resource
import subprocess
from functools import partial
from pathlib import Path

import velocity
from bench.harness.command import ROOT, temporary_directory
from bench.harness.data import pairs
from bench.harness.interpreters import python_for, search_path
from bench.harness.rounds import Rounds, interleaved
from bench.harness.tables import VELOCITY, latency_cell, table
from bench.peers.registry import UNAVAILABLE

COUNT = 20_000
FIRST_USE = "Import, open, `get`, `find_one` and close"
PEER_MODULES = {"SQLite": "sqlite3", "LMDB": "lmdb", "RocksDB": "rocksdict"}
PROGRAMS = {
    FIRST_USE: "import sys, velocity; db = velocity.open(sys.argv[1], storage_mode='persistent');"
    "assert db['users']['user5'] == db['users'].find_one({'email': 'u5@example.org'}); db.close()",
    VELOCITY: "import velocity",
    **{
        store: f"import {module}"
        for store, module in PEER_MODULES.items()
        if store not in UNAVAILABLE
    },
}


def children_cpu_ns() -> int:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return round((usage.ru_utime + usage.ru_stime) * 1e9)


def run(package: str | None, code: str, folder: Path) -> None:
    """Run a program in the interpreter of a package.

    The .pth files are not processed, because that of an editable install imports `re`, `enum` and
    other standard modules, which an installed wheel does not.
    """
    environment = os.environ | {"PYTHONPATH": os.pathsep.join(search_path(package))}
    environment.pop("PYTHONDONTWRITEBYTECODE", None)
    command = [python_for(package), "-S", "-c", f"import site; {code}", folder]
    subprocess.run(command, cwd=ROOT, env=environment, check=True)


def measure(rounds: int, parent: Path | None) -> Rounds:
    """Return the CPU time that each program adds to the startup of its interpreter."""
    with temporary_directory(parent) as folder:
        with velocity.open(folder, storage_mode="persistent") as database:
            users = database.create_collection("users")
            users.put_many(pairs(range(COUNT)))
            users.create_index("email")
        runs = {}
        for name, code in PROGRAMS.items():
            package = PEER_MODULES.get(name)
            runs[python_for(package)] = partial(run, package, "pass", folder)
            runs[name] = partial(run, package, code, folder)
        times = interleaved(runs, rounds, clock=children_cpu_ns)
    bare = {name: min(times[python_for(PEER_MODULES.get(name))]) for name in PROGRAMS}
    return {name: [each - bare[name] for each in times[name]] for name in PROGRAMS}


def startup_table(times: Rounds, rounds: int) -> str:
    peers = [store for store in PEER_MODULES if store in times]
    imports = [latency_cell(times[store], times[VELOCITY], unit=1e6) for store in peers]
    rows = [
        ["Import", latency_cell(times[VELOCITY], unit=1e6), *imports],
        [FIRST_USE, latency_cell(times[FIRST_USE], unit=1e6), *[""] * len(peers)],
    ]
    return (
        f"**Startup, CPU time in ms beyond that of the interpreter** ({rounds} rounds)\n\n"
        f"{table(['Program', VELOCITY, *peers], rows)}"
    )
