"""Measures each database with one client, and then with eight workers that assign processes.

The clock is wall time, because PostgreSQL works in other processes. Each round measures every
database once. PostgreSQL is skipped if it is not installed.
"""

from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from bench.colonyos.interface import WORKERS
from bench.colonyos.threads import ThreadWorkers
from bench.colonyos.times import Client, Times, measure_clients
from bench.colonyos.velocitydb import Velocity
from bench.harness.command import Progress
from bench.harness.timing import collector_off
from velocity import Config
from velocity.colonyos import ColonyOSAdapter

try:
    from bench.colonyos import postgres, server

    VERSION = server.version()
except ImportError:
    VERSION = ""

MEMORY_FIRST, ON_DISK, POSTGRES = "memory-first", "persistent, sync_writes", "PostgreSQL"
SHARE_LOADED = 10  # the comparison uses a tenth of the longest queue
SHARE_SHORT = 100  # the short queue is a hundredth of the longest
LONGEST_MIN = 20_000  # with fewer processes, the short queue would run out
CALLS = 1_000  # per client or worker in a round
CALLS_ON_DISK = 50


@dataclass
class Results:
    """The times of one client, of the workers, and of VelocityDB at two queue lengths."""

    loaded: int
    client: dict[str, dict[str, Times]]  # by operation, side
    workers: dict[str, Times]  # by side
    lengths: dict[str, dict[str, Times]]  # by operation, length of the queue


def measure(folder: Path, longest: int, rounds: int, progress: Progress) -> Results:
    """*longest* is the number of waiting processes in the longest queue."""
    longest = max(longest, LONGEST_MIN)
    loaded = longest // SHARE_LOADED
    with collector_off(), ExitStack() as opened:
        progress(f"colonyos: adding {loaded:,} processes to each database")
        sides, workers = open_sides(folder, loaded, opened)
        # No queue may run out: half of it is for the clients, half for the workers.
        most = max(1, loaded // (2 * (rounds + 1) * WORKERS))
        calls = {
            name: min(most, CALLS if name == MEMORY_FIRST else CALLS_ON_DISK) for name in sides
        }
        progress("colonyos: one client")
        clients = {name: Client(side, loaded) for name, side in sides.items()}
        by_client = measure_clients(clients, calls, rounds)
        progress(f"colonyos: {WORKERS} workers")
        by_workers = {name: Times() for name in sides}
        for number in range(rounds + 1):
            for name, times in by_workers.items():
                seconds, each = workers[name].run(calls[name])
                if number:
                    times.add(seconds, each)
    return Results(
        loaded, by_client, by_workers, measure_lengths(folder, longest, rounds, progress)
    )


def open_sides(
    folder: Path, loaded: int, opened: ExitStack
) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return the loaded databases and their workers, by name. *opened* closes them."""
    sides: dict[str, Any] = {}
    with ExitStack() as loading:  # loading with sync_writes would take minutes
        adapter_in(folder / "disk", loading, storage_mode="persistent").load(range(loaded))
    sides[MEMORY_FIRST] = adapter_in(folder / "memory", opened, storage_mode="memory-first")
    sides[MEMORY_FIRST].load(range(loaded))
    sides[ON_DISK] = adapter_in(
        folder / "disk", opened, storage_mode="persistent", sync_writes=True
    )
    workers: dict[str, Any] = {name: ThreadWorkers(side) for name, side in sides.items()}
    if VERSION:
        where = opened.enter_context(server.running(folder))
        postgres.make_tables(where)
        sides[POSTGRES] = postgres.Postgres(where)
        opened.callback(sides[POSTGRES].close)
        sides[POSTGRES].load(range(loaded))
        sides[POSTGRES].vacuum()
        workers[POSTGRES] = postgres.ProcessWorkers(where)
        opened.callback(workers[POSTGRES].close)
    return sides, workers


def adapter_in(directory: Path, opened: ExitStack, **settings: Any) -> Velocity:
    adapter = ColonyOSAdapter(Config(data_dir=str(directory), **settings))
    return Velocity(opened.enter_context(adapter))


def measure_lengths(
    folder: Path, longest: int, rounds: int, progress: Progress
) -> dict[str, dict[str, Times]]:
    """Measure the same calls on a short queue and on a long one."""
    with collector_off(), ExitStack() as opened:
        clients = {}
        shortest = longest // SHARE_SHORT
        for length in (shortest, longest):
            progress(f"colonyos: a queue of {length:,}")
            side = adapter_in(folder / f"queue-{length}", opened, storage_mode="memory-first")
            side.load(range(length))
            clients[f"{length:,}"] = Client(side, length)
        calls = min(CALLS, max(1, shortest // (2 * (rounds + 1))))
        return measure_clients(clients, dict.fromkeys(clients, calls), rounds)
