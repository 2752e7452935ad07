"""The import command: stores export records or plain documents from a file."""

import argparse
import gc
import os
from contextlib import ExitStack
from dataclasses import asdict, astuple
from typing import Any

from velocity._core.errors import NotFoundError
from velocity.py.api.backend import Capabilities
from velocity.py.api.collection import Collection
from velocity.py.api.database import VelocityDB
from velocity.py.tools.cli.common.console import Progress, print_notice
from velocity.py.tools.cli.common.database import open_database
from velocity.py.tools.cli.common.options import (
    add_command,
    add_database,
    add_json,
    address_of_server,
    data_dir,
)
from velocity.py.tools.cli.common.settings import warn
from velocity.py.tools.cli.common.table import print_table
from velocity.py.tools.cli.common.values import print_result
from velocity.py.tools.cli.common.writing import open_for_writing
from velocity.py.tools.cli.transfer.import_options import add_arguments, import_options
from velocity.py.tools.console.attachment import MANIFEST
from velocity.py.tools.transfer.generated_ids import state_directory
from velocity.py.tools.transfer.importing import import_files
from velocity.py.tools.transfer.settings import settings_of


def add_commands(commands: Any) -> None:
    parser = add_command(
        commands,
        "import",
        run,
        "import documents from JSON, CSV, Parquet and other files",
        [
            "import -d copy shop.jsonl.gz",
            "import -d shop people.csv -c people --id-field email",
            "import -d shop people.csv -c people --auto-id --dry-run",
            "import -d bank may.csv -c entries --auto-id --types Amount=decimal",
        ],
        "Files written by other programs require --collection, and --id-field or --auto-id.",
    )
    parser.usage = "%(prog)s [-h] [-d DIR] [-c COLLECTION] [--OPTION ...] [file ...]"
    add_database(parser)
    add_json(parser)
    add_arguments(parser)


def run(options: argparse.Namespace) -> int:
    settings = settings_of(options.collection, import_options(options))
    with ExitStack() as opened:
        # The documents of a batch have no cycles, so collecting while they exist only costs time.
        opened.callback(gc.set_threshold, *gc.get_threshold())
        gc.set_threshold(100_000)
        report = import_files(options.file or ["-"], settings, _Target(options, opened))
    for note in report.notes:
        print_notice(f"velocity import: {note}")
    if report.dry_run and report.columns and not options.json:
        print_table(
            ["column", "field", "type", "from", "example"], list(map(astuple, report.columns))
        )
    print_result(options, asdict(report), str(report).partition("\n")[0])
    return int(report.invalid > 0)


class _Target:
    """The database of the command, which is created only once the input is valid."""

    def __init__(self, options: argparse.Namespace, opened: ExitStack) -> None:
        self._options, self._opened = options, opened
        self.shard = not options.unsharded
        self._db: VelocityDB | None = None
        if address_of_server(options) or os.path.exists(os.path.join(data_dir(options), MANIFEST)):
            self.open()

    def capabilities(self) -> Capabilities | None:
        return None if self._db is None else self._db.capabilities

    def find(self, name: str) -> Collection | None:
        if self._db is None:
            return None
        try:
            return self._db.collection(name)
        except NotFoundError:
            return None

    def open(self) -> VelocityDB:
        if self._db is None:
            options = self._options
            self._db = self._opened.enter_context(
                open_database(options, read_only=True)
                if options.dry_run
                else open_for_writing(options, create=True)
            )
        return self._db

    def seed_directory(self) -> str | None:
        try:
            return (
                state_directory() if address_of_server(self._options) else data_dir(self._options)
            )
        except OSError as error:
            warn(
                self._options,
                f"cannot create {error.filename}: {error.strerror}. If this import is "
                "interrupted, a second attempt generates other ids. Set XDG_STATE_HOME to a "
                "writable directory",
            )
            return None

    def progress(self, label: str, total: int | None) -> Progress:
        return Progress(label, total)

    def skipped(self, error: str) -> None:
        print_notice(f"velocity import: {error}")

    def stopped(self, error: BaseException, hint: str) -> None:
        print_notice(f"velocity import: stopped {hint}")
