"""The commands compact and verify."""

import argparse
from typing import Any

from velocity._core.plurals import counted
from velocity.py.backup.verify import verify
from velocity.py.tools.cli.common.numbers import human_size
from velocity.py.tools.cli.common.options import (
    add_command,
    add_data_dir,
    add_database,
    add_json,
    data_dir,
)
from velocity.py.tools.cli.common.values import print_result
from velocity.py.tools.cli.common.writing import open_for_writing
from velocity.py.tools.console.attachment import check_exists


def add_commands(commands: Any) -> None:
    compact = add_command(
        commands,
        "compact",
        run_compact,
        "reclaim the disk space of overwritten and deleted documents",
        ["compact -d shop"],
    )
    add_database(compact)
    add_json(compact)

    parser = add_command(
        commands,
        "verify",
        run_verify,
        "check a database or a backup for corruption",
        ["verify -d shop", "verify -d full.vdb"],
        "Reads every file and modifies nothing. For an incremental backup, also reads the earlier "
        "backups of its chain. Exits with 1 if it finds a problem.",
    )
    add_data_dir(parser, "data directory or backup file to check (default: $VELOCITY_DATA_DIR)")
    parser.set_defaults(storage_mode=None)
    add_json(parser)


def run_compact(options: argparse.Namespace) -> int:
    with open_for_writing(options) as db:
        size = db.compact()
    print_result(options, {"given_back": size}, f"{human_size(size)} reclaimed")
    return 0


def run_verify(options: argparse.Namespace) -> int:
    path = data_dir(options)
    check_exists(path, "")
    report = verify(path)
    found = f"{'ok' if report.ok else 'problems found'}: {counted(report.records, 'records')} read"
    print_result(options, vars(report), *report.errors, found)
    return 0 if report.ok else 1
