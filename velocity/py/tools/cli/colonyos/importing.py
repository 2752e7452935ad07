"""The command colonyos import."""

from __future__ import annotations

import argparse
import os
from contextlib import closing
from importlib.util import find_spec
from typing import TYPE_CHECKING, Any

from velocity.py.runtime.extras import missing_extra
from velocity.py.tools.cli.common.console import Phases, print_notice
from velocity.py.tools.cli.common.options import add_command, add_data_dir, add_json, data_dir
from velocity.py.tools.cli.common.values import print_result
from velocity.py.tools.formats.errors import InputError

if TYPE_CHECKING:
    from velocity.py.colonyos.importing.site import Report

_COMMAND = "velocity colonyos import"


def add_action(actions: Any) -> None:
    parser = add_command(
        actions,
        "import",
        run_import,
        "import a ColonyOS site from its PostgreSQL database",
        ["colonyos import postgresql://postgres@127.0.0.1/postgres -d colonies"],
        "Stop the ColonyOS servers first. Keeps ids, states, times and queue order, and compares "
        "the counts at the end. PostgreSQL is only read, and the directory becomes a database only "
        "if the import succeeds.",
    )
    add = parser.add_argument
    add(
        "url",
        metavar="POSTGRES_URL",
        help="postgresql://USER:PASSWORD@HOST:PORT/DATABASE. The password can be in $PGPASSWORD",
    )
    add_data_dir(parser, "new or empty data directory (default: $VELOCITY_DATA_DIR)")
    add(
        "--table-prefix",
        metavar="PREFIX",
        default="prod_",
        help="prefix of the table names (default: %(default)s)",
    )
    add(
        "--time-zone",
        metavar="ZONE",
        default="UTC",
        help="$TZ of the ColonyOS server, in which it stored the times of blueprint history "
        "(default: %(default)s)",
    )
    add("--live", action="store_true", help="import while ColonyOS is running, for a trial run")
    add_json(parser)
    parser.set_defaults(storage_mode=None)


def run_import(options: argparse.Namespace) -> int:
    directory = os.path.abspath(data_dir(options))
    if find_spec("psycopg") is None:
        raise InputError(missing_extra("importing a site", "psycopg", "postgres"))
    from velocity.py.colonyos.importing.site import SiteError, import_site
    from velocity.py.colonyos.importing.source import open_source

    try:
        with (
            open_source(options.url, options.table_prefix, options.time_zone) as source,
            closing(Phases()) as phases,
        ):
            report = import_site(source, directory, options.live, phases.show)
    except SiteError as error:
        for problem in error.problems:
            print_notice(f"{_COMMAND}: {problem}")
        print_notice(f"{_COMMAND}: nothing was imported: {error}")
        return 1
    for warning in report.warnings:
        print_notice(f"{_COMMAND}: warning: {warning}")
    print_result(options, {"data_dir": directory, **vars(report)}, _summary(report, directory))
    return 0


def _summary(report: Report, directory: str) -> str:
    rows = []
    for kind, count in report.counts.items():
        rows.append((kind, count))
        if kind == "processes":
            rows += [(f"  {state}", each) for state, each in report.processes.items()]
    lines = [f"{name:22}{count:>12,}" for name, count in rows]
    return "\n".join([*lines, f"imported the site to {directory}. All counts match PostgreSQL"])
