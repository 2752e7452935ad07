"""The commands backup, restore and repair."""

import argparse
from typing import Any

from velocity._core.plurals import counted
from velocity.py.backup.repair import repair
from velocity.py.backup.restore import restore
from velocity.py.tools.cli.common.console import Progress, print_notice
from velocity.py.tools.cli.common.database import open_database
from velocity.py.tools.cli.common.numbers import human_size
from velocity.py.tools.cli.common.options import (
    add_command,
    add_data_dir,
    add_database,
    add_json,
    add_source,
    data_dir,
    source_of,
)
from velocity.py.tools.cli.common.skipping import SkipReport, add_skip_entry
from velocity.py.tools.cli.common.values import print_result


def add_commands(commands: Any) -> None:
    parser = add_command(
        commands,
        "backup",
        run_backup,
        "write a full or incremental backup to a file",
        ["backup -d shop full.vdb", "backup -d shop incremental.vdb --since full.vdb"],
        "The database can be in use during the backup. The backup of a cluster node's directory "
        "includes the entries of its Raft log that the node has not applied.",
    )
    add_database(parser)
    parser.add_argument("file", help="backup file to write")
    parser.add_argument(
        "--since", metavar="FILE", help="write only the changes since this earlier backup"
    )
    add_skip_entry(parser)
    add_json(parser)

    parser = add_command(
        commands,
        "restore",
        run_restore,
        "restore a database from backups",
        ["restore -d restored full.vdb incremental.vdb"],
    )
    add_data_dir(parser, "new or empty directory to restore into (default: $VELOCITY_DATA_DIR)")
    parser.set_defaults(storage_mode=None)
    parser.add_argument(
        "file", nargs="+", help="a full backup, then its incremental backups from oldest to newest"
    )
    add_json(parser)

    parser = add_command(
        commands,
        "repair",
        run_repair,
        "recover readable data from a corrupt database",
        ["repair -d shop repaired"],
        "Lists the data that could not be recovered, and exits with 1 if there is any.",
    )
    add_source(parser, "the corrupt data directory")
    parser.add_argument("target", metavar="TO", help="new or empty directory for the result")
    add_json(parser)


def run_backup(options: argparse.Namespace) -> int:
    skips = SkipReport(options)
    with open_database(options, read_only=True) as db:
        skips.attach(db)
        progress = Progress("backup", None if options.since else db.stats().documents)
        report = db.backup(options.file, options.since, progress=progress.show)
        progress.end(report.changes)
    if options.since and report.full:
        print_notice(
            f"velocity backup: {options.file} is a full backup and starts a new chain, because the "
            f"changes since {options.since} are not in the recorded history of the database"
        )
    unit, count = ("documents", report.documents) if report.full else ("changes", report.changes)
    skipped = {"skipped": skips.rows} if skips.rows else {}
    print_result(
        options,
        {"file": options.file, unit: count, "size": report.size, **skipped},
        f"{options.file}: {counted(count, unit)}, {human_size(report.size)}",
    )
    return skips.exit_code


def run_restore(options: argparse.Namespace) -> int:
    path = data_dir(options)
    progress = Progress("restore")
    documents = restore(options.file, path, progress=progress.show)
    progress.end(documents)
    print_result(options, {"documents": documents}, f"{path}: {counted(documents, 'documents')}")
    return 0


def run_repair(options: argparse.Namespace) -> int:
    progress = Progress("repair")
    report = repair(source_of(options), options.target, progress=progress.show)
    progress.end(report.documents)
    lost = [f"lost: {each}" for each in report.lost]
    print_result(
        options, vars(report), *lost, f"{options.target}: {counted(report.documents, 'documents')}"
    )
    return 0 if report.ok else 1
