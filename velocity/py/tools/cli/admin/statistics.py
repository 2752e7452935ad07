"""The commands status and stats."""

import argparse
import json
from collections.abc import Iterator, Mapping
from typing import Any

from velocity.py.monitoring.measured import figures, health_and_figures
from velocity.py.tools.cli.common.console import print_notice
from velocity.py.tools.cli.common.database import attach
from velocity.py.tools.cli.common.numbers import human_duration, human_size
from velocity.py.tools.cli.common.options import add_command, add_database, add_json
from velocity.py.tools.cli.common.table import on_terminal, one_line
from velocity.py.tools.cli.common.values import print_result

UNAVAILABLE = "unavailable"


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
        commands,
        "stats",
        run_stats,
        "print database statistics",
        ["stats -d shop", "stats -d shop --json"],
        "Values are rounded and have units. --json prints exact bytes, seconds and fractions.",
    )
    for parser in (status, stats):
        add_database(parser)
        add_json(parser)


def run_status(options: argparse.Namespace) -> int:
    attachment = attach(options)
    with attachment.db as db:
        health, counters = health_and_figures(db)
        holder, unavailable = attachment.holder(), attachment.unavailable()
    sizes = {name: counters.get(name) for name in ("collections", "documents", "disk_usage")}
    facts = {"ok": health.ok, "checks": health.checks, "in_use": holder or None, **sizes}
    lines = [f"in use: {holder}"] if holder else []
    lines += ["ok" if health.ok else "problems found"]
    lines += [f"  {check}: {text}" for check, text in health.checks.items()]
    if counters:
        lines += [f"  {name}: {counters[name]:,}" for name in ("collections", "documents")]
    if sizes["disk_usage"] is not None:
        lines += [f"  disk: {human_size(sizes['disk_usage'])}"]
    if unavailable:
        facts[UNAVAILABLE] = unavailable
        lines += [f"these checks cover only the files, because {unavailable}"]
    print_result(options, facts, *lines)
    return 0 if health.ok else 1


def run_stats(options: argparse.Namespace) -> int:
    attachment = attach(options)
    with attachment.db as db:
        counters = attachment.of_database(figures(db.stats()))
        unavailable = attachment.unavailable()
    if unavailable:
        print_notice(f"velocity stats: {unavailable}")
    if options.json:
        print(json.dumps(counters, default=str))
        return 0
    if attachment.follows and not unavailable and on_terminal():
        print_notice("no process has the database open, so it uses no memory and has no activity")
    rows = {
        one_line(name): UNAVAILABLE if value is None else _with_unit(name, value)
        for name, value in _flattened(counters)
        if value is not None or unavailable
    }
    width = max(map(len, rows))
    for name, text in rows.items():
        print(f"{name:{width}}  {one_line(text):>18}")
    return 0


def _flattened(counters: Mapping[str, Any], prefix: str = "") -> Iterator[tuple[str, Any]]:
    for name, value in counters.items():
        if isinstance(value, Mapping):
            yield from _flattened(value, f"{prefix}{name}.")
        else:
            yield prefix + name, value


def _exact(name: str, value: Any) -> str:
    if isinstance(value, list):
        return ", ".join(map(str, value))
    return f"{value:,.3f}" if isinstance(value, float) else f"{value:,}"


def _with_unit(name: str, value: Any) -> str:
    figure = name.partition(".")[0]
    if figure.endswith(("_bytes", "_memory", "_usage", "_overhead")):
        return human_size(value)
    if figure.endswith(("_ratio", "_progress")):
        return f"{100 * value:.1f} %"
    return human_duration(value) if figure in ("uptime", "lag") else _exact(name, value)
