"""The commands status, stats, compact and verify."""

from __future__ import annotations

import argparse
import json
from collections.abc import Iterator, Mapping
from typing import Any

from velocity._core.engine import directory_owner
from velocity.py.backends.embedded import engine_of
from velocity.py.backup.verify import verify
from velocity.py.cli.common.database import check_exists, open_database
from velocity.py.cli.common.json_text import print_result
from velocity.py.cli.common.numbers import counted, human_size
from velocity.py.cli.common.options import (
    add_command,
    add_database,
    add_files,
    add_json,
    address_of_server,
    data_dir,
)
from velocity.py.monitoring.measured import figures, health_and_figures
from velocity.py.runtime.aliases import without_aliases


def add_commands(commands: Any) -> None:
    status = add_command(
        commands,
        "status",
        run_status,
        "run health checks",
        ["status -d shop"],
        "Also reports which process has the database open. Exits with 1 if it is unhealthy.",
    )
    stats = add_command(
        commands, "stats", run_stats, "print database statistics", ["stats -d shop --json"]
    )
    compact = add_command(
        commands,
        "compact",
        run_compact,
        "reclaim the disk space of overwritten and deleted documents",
        ["compact -d shop"],
    )
    for parser in (status, stats, compact):
        add_database(parser)
        add_json(parser)

    parser = add_command(
        commands,
        "verify",
        run_verify,
        "check a database or a backup for corruption",
        ["verify -d shop", "verify -d full.vdb"],
        "Reads every file and modifies nothing. Exits with 1 if it finds a problem.",
    )
    add_files(parser, "data directory or backup file to check")
    add_json(parser)


def run_status(options: argparse.Namespace) -> int:
    with open_database(options, read_only=True) as db:
        health, counters = health_and_figures(db)
        is_local = address_of_server(options) is None
        _, holder = directory_owner(engine_of(db)) if is_local else (None, "")
    sizes = {name: counters.get(name) for name in ("collections", "documents", "disk_usage")}
    facts = {"ok": health.ok, "checks": health.checks, "in_use": holder or None, **sizes}
    lines = [f"in use: {holder}"] if holder else []
    lines += ["ok" if health.ok else "problems found"]
    lines += [f"  {check}: {text}" for check, text in without_aliases(health.checks).items()]
    if counters:
        lines += [f"  {name}: {counters[name]:,}" for name in ("collections", "documents")]
    if sizes["disk_usage"] is not None:
        lines += [f"  disk: {human_size(sizes['disk_usage'])}"]
    print_result(options, facts, *lines)
    return 0 if health.ok else 1


def run_stats(options: argparse.Namespace) -> int:
    with open_database(options, read_only=True) as db:
        counters = figures(db.stats())
    if options.json:
        print(json.dumps(counters, default=str))
        return 0
    rows = dict(_rows(without_aliases(counters)))
    width = max(map(len, rows))
    for name, formatted in rows.items():
        print(f"{name:{width}}  {formatted:>18}")
    return 0


def _rows(counters: Mapping[str, Any], prefix: str = "") -> Iterator[tuple[str, str]]:
    """Yield the name and the formatted value of each measured figure."""
    for name, value in counters.items():
        if isinstance(value, Mapping):
            yield from _rows(value, f"{prefix}{name}.")
        elif isinstance(value, list):
            yield prefix + name, ", ".join(map(str, value))
        elif value is not None:
            yield prefix + name, f"{value:,.3f}" if isinstance(value, float) else f"{value:,}"


def run_compact(options: argparse.Namespace) -> int:
    with open_database(options) as db:
        size = db.compact()
    print_result(options, {"given_back": size}, f"{human_size(size)} given back")
    return 0


def run_verify(options: argparse.Namespace) -> int:
    path = data_dir(options)
    check_exists(path, "")
    report = verify(path)
    found = f"{'ok' if report.ok else 'problems found'}: {counted(report.records, 'records')} read"
    print_result(options, vars(report), *report.errors, found)
    return 0 if report.ok else 1
