"""backup, restore, repair: a database in one file, and back; what is left of a damaged one."""

from __future__ import annotations

import argparse
from typing import Any

from velocity.py.backup.repair import repair
from velocity.py.backup.restore import restore
from velocity.py.cli.admin.maintenance import human_size
from velocity.py.cli.common.console import Progress
from velocity.py.cli.common.database import open_database
from velocity.py.cli.common.json_text import print_result
from velocity.py.cli.common.options import add_command, add_database, add_json, data_dir


def add_commands(commands: Any) -> None:
    save = add_command(commands, "backup", run_backup, "write the database to one file")
    add_database(save)
    save.add_argument("file")
    save.add_argument("--since", metavar="FILE", help="an earlier backup: only what changed")

    load = add_command(commands, "restore", run_restore, "make a new database of backups")
    add_database(load)
    load.add_argument("file", nargs="+", help="a backup, then those that go on from it")

    mend = add_command(commands, "repair", run_repair, "save what can be read of a damaged one")
    mend.add_argument("source", metavar="FROM", help="the damaged data directory; stays as it is")
    mend.add_argument("target", metavar="TO", help="a new or empty directory")
    for parser in (save, load, mend):
        add_json(parser)


def run_backup(options: argparse.Namespace) -> int:
    with open_database(options, reads=True) as db:
        progress = Progress("backup", None if options.since else db.stats().documents)
        report = db.backup(options.file, options.since, progress=progress.show)
        progress.end(report.changes)
    what = "documents" if report.full else "changes"
    print_result(
        options,
        {"file": options.file, what: report.changes, "size": report.size},
        f"{options.file}: {report.changes:,} {what}, {human_size(report.size)}",
    )
    return 0


def run_restore(options: argparse.Namespace) -> int:
    path = data_dir(options)
    progress = Progress("restore")
    documents = restore(options.file, path, progress=progress.show)
    progress.end(documents)
    print_result(options, {"documents": documents}, f"{path}: {documents:,} documents")
    return 0


def run_repair(options: argparse.Namespace) -> int:
    progress = Progress("repair")
    report = repair(options.source, options.target, progress=progress.show)
    progress.end(report.documents)
    lost = [f"lost: {each}" for each in report.lost]
    print_result(options, vars(report), *lost, f"{options.target}: {report.documents:,} documents")
    return 0 if report.ok else 1
