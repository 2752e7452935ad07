"""The top command: a live view of a database's activity."""

import argparse
import os
import shutil
import textwrap
import time
from collections.abc import Callable
from contextlib import closing, suppress
from typing import Any

from velocity._core.errors import NotFoundError, UnavailableError
from velocity.py.api.backend import unsupported
from velocity.py.api.database import VelocityDB
from velocity.py.external.backend import StorageBackend
from velocity.py.monitoring.call_stats import quantile
from velocity.py.monitoring.measured import figures, health_and_figures
from velocity.py.records.enums import StorageMode
from velocity.py.shared.owner import SOCKET
from velocity.py.tools.cli.common.database import attach
from velocity.py.tools.cli.common.numbers import human_duration, human_size
from velocity.py.tools.cli.common.options import (
    add_command,
    add_database,
    add_json,
)
from velocity.py.tools.cli.common.table import on_terminal, one_line, print_table
from velocity.py.tools.console.attachment import Attachment
from velocity.py.tools.formats.json_text import dump_json

CLEAR = "\x1b[H\x1b[J"
FIXED_LINES = 9  # screen lines other than the rows for collections, calls and slow queries
SLOW_QUERIES_SHOWN = 5
_CACHED = StorageMode.HYBRID, StorageMode.PERSISTENT  # the modes whose cache counts the reads

Sample = dict[str, Any]


def add_commands(commands: Any) -> None:
    parser = add_command(
        commands,
        "top",
        run_top,
        "show live throughput, latency and resource usage",
        ["top -d shop --interval 0.5 --count 3", "top --connect 127.0.0.1:7001"],
        "Outputs one JSON line per refresh if standard output is not a terminal.",
    )
    add_database(parser)
    parser.add_argument(
        "--interval",
        type=float,
        default=1.0,
        metavar="SECONDS",
        help="refresh interval in seconds (default: 1)",
    )
    parser.add_argument(
        "--count",
        type=int,
        metavar="N",
        help="exit after N refreshes (by default, run until Ctrl-C)",
    )
    add_json(parser, "output one JSON line per refresh, even on a terminal")


def run_top(options: argparse.Namespace) -> int:
    with closing(_Source(options)) as source, suppress(KeyboardInterrupt):
        sample, rates_of, draw = _sample, _rates, _draw
        if not source.attachment.db.capabilities.change_count:
            sample, rates_of, draw = _sample_sizes, _growth, _draw_sizes
        elif isinstance(source.attachment.db._backend, StorageBackend):
            raise unsupported("top")  # its change counts are timestamps
        before = source.read(sample)
        refreshes = 0
        while options.count is None or refreshes < options.count:
            time.sleep(max(0.0, options.interval))
            now = source.read(sample)
            rates = rates_of(before, now)
            if on_terminal() and not options.json:
                draw(now, rates)
            else:
                print(dump_json({**now, "rates": rates}), flush=True)
            before = now
            refreshes += 1
    return 0


class _Source:
    """The database. It is attached again when a process opens its directory or exits."""

    def __init__(self, options: argparse.Namespace) -> None:
        self._options, self.attachment = options, attach(options)
        self._had_socket = self._has_socket()

    def close(self) -> None:
        self.attachment.db.close()

    def _has_socket(self) -> bool:
        directory = self.attachment.directory
        return directory is not None and os.path.exists(os.path.join(directory, SOCKET))

    def read(self, sample: Callable[[Attachment], Sample]) -> Sample:
        try:
            # A call to an owner that has exited would fail only after its timeout.
            if not self.attachment.unavailable() and self._has_socket() == self._had_socket:
                return sample(self.attachment)
        except UnavailableError:
            if self.attachment.directory is None:
                raise
        with self.attachment.db:
            self.attachment = attach(self._options)
        self._had_socket = self._has_socket()
        return sample(self.attachment)


def _sample(attachment: Attachment) -> Sample:
    db = attachment.db
    stats = attachment.of_database(figures(db.stats()))
    calls = {} if attachment.follows else db.calls()
    reads = hits = stats["cache_hits"]
    if hits is not None:
        reads += stats["cache_misses"]
    has_cache = db.config.storage_mode in _CACHED or db.config.evict
    if calls and not has_cache:
        reads = calls["get"]["count"] + calls["get_many"]["count"]
    return {
        "time": time.time(),
        "ok": db.health().ok,
        "documents": stats["documents"],
        "reads": reads,
        "hits": hits,
        "hit_ratio": stats["cache_hit_ratio"] if has_cache and reads else None,
        "memory": stats["memory_usage"],
        "disk": stats["disk_usage"],
        "garbage": stats["garbage_ratio"],
        "lag": stats["lag"],
        "owner": None if attachment.follows else db.owner,
        "calls": calls,
        "slow_queries": [] if attachment.follows else db.slow_queries(),
        "collections": _collections(db),
        "unavailable": attachment.unavailable(),
    }


def _collections(db: VelocityDB) -> dict[str, dict[str, int]]:
    collections = {}
    try:
        names = db.list_collections()
    except UnavailableError:  # a cluster without a majority still reports the other values
        names = []
    for name in names:
        try:
            collection = db.collection(name)
            collections[name] = {
                "documents": collection._estimated_count(),
                "changes": collection.change_count,
            }
        except NotFoundError, UnavailableError:
            continue  # just dropped, or the cluster has lost its majority
    return collections


def _rates(before: Sample, now: Sample) -> dict[str, Any]:
    """Compute the rates and latencies between two samples."""
    seconds = max(now["time"] - before["time"], 1e-3)
    changed = {
        name: each["changes"] - before["collections"].get(name, {"changes": 0})["changes"]
        for name, each in now["collections"].items()
    }
    rates = {name: round(max(0, count) / seconds, 1) for name, count in changed.items()}
    if now["owner"] != before["owner"]:  # the counters of two processes are not comparable
        return {"reads": None, "changes": {}, "calls": {}}
    if None in (now["reads"], before["reads"]):
        return {"reads": None, "changes": rates, "calls": {}}
    reads = round((now["reads"] - before["reads"]) / seconds, 1)
    calls = {}
    for name, call in now["calls"].items():
        earlier = before["calls"][name]
        times = [max(0, a - b) for a, b in zip(call["times"], earlier["times"])]
        calls[name] = {
            "per_second": round((call["count"] - earlier["count"]) / seconds, 1),
            "p50": quantile(times, 0.5),
            "p99": quantile(times, 0.99),
        }
    return {"reads": reads, "changes": rates, "calls": calls}


def _print_calls(now: Sample, rates: dict[str, Any]) -> None:
    """Print the calls of the last interval, and the slowest recent queries."""
    rows = [
        [name, f"{call['per_second']:,.0f}", _duration(call["p50"]), _duration(call["p99"])]
        for name, call in rates["calls"].items()
        if call["per_second"]
    ]
    if rows:
        print_table(["call", "calls/s", "p50", "p99"], rows)
        print()
    slow = now["slow_queries"][:SLOW_QUERIES_SHOWN]
    if slow:
        shown = [[_duration(q["seconds"]), q["collection"], q["call"], q["query"]] for q in slow]
        print_table(["duration", "collection", "call", "slow query"], shown)
        print()


def _duration(seconds: float) -> str:
    return human_duration(seconds) if seconds else "-"


def _draw_heading(now: Sample) -> None:
    state = "healthy" if now["ok"] else "unhealthy: run velocity status for details"
    print(f"{CLEAR}{time.strftime('%H:%M:%S')}  {state}\n")


def _draw(now: Sample, rates: dict[str, Any]) -> None:
    changes = rates["changes"]
    hits = "-" if now["hit_ratio"] is None else f"{100 * now['hit_ratio']:.1f} %"
    _draw_heading(now)
    if now["unavailable"]:
        print(textwrap.fill(one_line(now["unavailable"]), shutil.get_terminal_size().columns), "\n")
    names = ["changes/s", "reads/s", "cache hits", "documents", "memory", "disk", "garbage"]
    row = [
        f"{sum(changes.values()):,.0f}" if changes else "-",
        "-" if rates["reads"] is None else f"{rates['reads']:,.0f}",
        hits,
        f"{now['documents']:,}",
        "-" if now["memory"] is None else human_size(now["memory"]),
        human_size(now["disk"]),
        f"{100 * now['garbage']:.0f} %",
    ]
    if (now["lag"] or 0) >= 0.01:
        names, row = [*names, "lag"], [*row, f"{now['lag']:.2f} s"]
    print_table(names, [row])
    print()
    _print_calls(now, rates)
    busiest = sorted(changes, key=lambda name: (-changes[name], name))
    used = FIXED_LINES + len(rates["calls"]) + len(now["slow_queries"][:SLOW_QUERIES_SHOWN])
    shown = busiest[: max(1, shutil.get_terminal_size().lines - used)]
    if shown:
        collections = now["collections"]
        rows = [[n, f"{changes[n]:,.0f}", f"{collections[n]['documents']:,}"] for n in shown]
        print_table(["collection", "changes/s", "documents"], rows)


# --- for a database that does not count changes, whose calls only its other clients know ---


def _sample_sizes(attachment: Attachment) -> Sample:
    """The sizes are None during an outage."""
    health, sizes = health_and_figures(attachment.db)
    return {
        "time": time.time(),
        "ok": health.ok,
        "documents": sizes.get("documents"),
        "disk": sizes.get("disk_usage"),
        "shards": sizes.get("shard_documents", {}),
    }


def _growth(before: Sample, now: Sample) -> dict[str, Any]:
    """Compute the net change of the number of documents per second."""
    if before["documents"] is None or now["documents"] is None:
        return {"growth": None}
    seconds = max(now["time"] - before["time"], 1e-3)
    return {"growth": round((now["documents"] - before["documents"]) / seconds, 1)}


def _draw_sizes(now: Sample, rates: dict[str, Any]) -> None:
    _draw_heading(now)
    row = [
        "-" if now["documents"] is None else f"{now['documents']:,}",
        "-" if rates["growth"] is None else f"{rates['growth']:+,.0f}",
        "-" if now["disk"] is None else human_size(now["disk"]),
    ]
    print_table(["documents", "growth/s", "disk"], [row])
    if now["shards"]:
        print()
        print_table(["shard", "documents"], [[n, f"{c:,}"] for n, c in now["shards"].items()])
