"""The entry point: parses the arguments and runs a command. Its exit codes:

0: success. 1: document or collection not found, or problems found. 2: invalid input, including a
missing database, described in one line on stderr.
"""

import argparse
import os
import shlex
import sys
from collections.abc import Sequence
from functools import partial

from velocity import __version__
from velocity.py.tools.cli.admin import backup, cluster, maintenance, statistics, top
from velocity.py.tools.cli.colonyos import commands as colonyos
from velocity.py.tools.cli.common.arguments import Parser
from velocity.py.tools.cli.common.groups import command_list
from velocity.py.tools.cli.common.options import check_database_flags, resolve_place
from velocity.py.tools.cli.common.running import run_command
from velocity.py.tools.cli.data import (
    collections,
    documents,
    indexes,
    queries,
    queues,
    search,
    update,
    watch,
)
from velocity.py.tools.cli.serving import serve, token, ui, worker
from velocity.py.tools.cli.transfer import copying, exporting, importing
from velocity.py.tools.cli.utilities import bench, completion, demo, shell, simulate
from velocity.py.tools.formats.errors import InputError

EPILOG = """\
Run 'velocity COMMAND --help' for the options and examples of a command.
Exit codes: 0 success; 1 document or collection not found, or problems found;
2 invalid input, or database not found."""


def make_parser() -> Parser:
    parser = Parser(
        prog="velocity",
        usage="%(prog)s [-h] [--version] [-d DIR] COMMAND ...",
        description="Query, administer and serve VelocityDB databases.",
        epilog=EPILOG,
    )
    parser.add_argument(
        "--version",
        action="version",
        version=f"velocity {__version__}",
        help="print the version and exit",
    )
    parser.add_argument(
        "-d", "--data-dir", metavar="DIR", help="data directory (default: $VELOCITY_DATA_DIR)"
    )
    commands = parser.add_commands("command", help=argparse.SUPPRESS)  # listed in groups below
    for module in (
        maintenance, collections, documents, queries, backup, importing, exporting, copying, serve,
        bench, demo, cluster, simulate, top, token, ui, colonyos, queues,
        statistics, indexes, update, search, watch, worker,
    ):  # fmt: skip
        module.add_commands(commands)
    completion.add_commands(commands, parser)
    shell.add_commands(commands, parser, partial(_run, parser))
    parser.add_argument_group("commands", command_list(parser.commands))
    return parser


def _parse(parser: Parser, arguments: Sequence[str] | None) -> argparse.Namespace:
    options, extra = parser.parse_known_args(arguments)
    command = parser.commands[options.command]
    if command.commands:
        command = command.commands[options.action]
    try:
        resolve_place(options)
        check_database_flags(options)
    except InputError as error:
        command.error(str(error))
    lacks_collection = options.command == "import" and options.collection is None
    if lacks_collection and not all(map(os.path.exists, options.file)):  # one may be its name
        extra += options.file[1:]
    if extra:
        message = f"unexpected argument {extra[0]!r:.80}"
        if options.on_database and not (options.data_dir or getattr(options, "connect", None)):
            message += f". Did you mean -d {shlex.quote(extra[0]):.80}?"
        elif lacks_collection:
            message += ". Name the collection with -c"
        command.error(message)
    if options.data_dir is not None and "-d" not in command.options:
        command.error("this command takes no data directory")
    return options


def main(arguments: Sequence[str] | None = None) -> int:
    """Run one command and return its exit code."""
    if sys.stderr is None:  # stderr is closed, so discard messages
        sys.stderr = open(os.devnull, "w")
    return _run(make_parser(), arguments)


def _run(parser: Parser, arguments: Sequence[str] | None) -> int:
    return run_command(_parse(parser, arguments))
