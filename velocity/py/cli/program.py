"""The entry point: parses the arguments, runs a command and converts errors to exit codes.

0: success. 1: document or collection not found, or problems found. 2: invalid input, including a
missing database, described in one line on stderr.
"""

from __future__ import annotations

import argparse
import os
import shlex
import signal
import sys
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from typing import NoReturn

from velocity import __version__
from velocity._core.errors import (
    HANDLES_KEEP_OPEN,
    CorruptionError,
    NotFoundError,
    StorageError,
    VelocityError,
)
from velocity.py.cli.admin import backup, cluster, maintenance, statistics, top
from velocity.py.cli.colonyos import commands as colonyos
from velocity.py.cli.common.arguments import EXIT_INPUT, Parser
from velocity.py.cli.common.console import print_notice
from velocity.py.cli.common.groups import command_list
from velocity.py.cli.common.options import add_aliases, resolve_place, warn_of_unused_flags
from velocity.py.cli.common.settings import warn_of_unread_variables
from velocity.py.cli.data import (
    collections,
    documents,
    indexes,
    queries,
    queues,
    search,
    update,
    watch,
)
from velocity.py.cli.serving import serve, token, ui, worker
from velocity.py.cli.tools import bench, completion, demo, shell, simulate
from velocity.py.cli.transfer import copying, exporting, importing
from velocity.py.console.attachment import MANIFEST
from velocity.py.formats.errors import InputError

EXIT_PROBLEM = 1
_LOCKED = (
    "Stop that process, or have it open the database with share=True. "
    f"If it is `velocity serve`, use --connect. {HANDLES_KEEP_OPEN}"
)
_TLS = "--tls-ca, --tls-cert and --tls-key"
# By error code, the replacements for remedies that name arguments of the Python API.
REMEDIES = {
    "locked": _LOCKED,
    "owner_unreachable": _LOCKED,
    "tls_expected": f"The server may require TLS. If so, pass {_TLS}",
    "tls_required": f"Pass {_TLS}, or --insecure to disable encryption and authentication",
    "credentials_in_url": f"Pass {_TLS} to authenticate, or a token",
    "node_directory": "To change data, connect to the node with --connect",
    "copy_target_differs": "Drop it there, leave it out of the copy, or pass --overwrite",
    "copy_source_differs": "Resume with that source, or pass --overwrite to replace it",
    "copy_target_written": "To discard these writes and resume, pass --overwrite",
    "copy_requires_strong": "Pass --consistency strong, or leave the collection out of the copy",
}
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
    add_aliases(commands)
    parser.add_argument_group("commands", command_list(parser.commands))
    return parser


def _parse(parser: Parser, arguments: Sequence[str] | None) -> argparse.Namespace:
    options, extra = parser.parse_known_args(arguments)
    command = parser.commands[options.command]
    if command.commands:
        command = command.commands[options.action]
    try:
        resolve_place(options)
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
    if options.data_dir is not None and "-d" not in command.visible_options:
        command.error("this command takes no data directory")
    warn_of_unused_flags(options)
    warn_of_unread_variables(options)
    return options


def main(arguments: Sequence[str] | None = None) -> int:
    """Run one command and return its exit code."""
    if sys.stderr is None:  # stderr is closed, so discard messages
        sys.stderr = open(os.devnull, "w")
    return _run(make_parser(), arguments)


def _run(parser: Parser, arguments: Sequence[str] | None) -> int:
    options = _parse(parser, arguments)
    command = f"velocity {options.command}"
    try:
        if sys.stdout is None:
            raise InputError("standard output is closed")
        with _exit_on_signals():
            code: int = options.run(options)
        sys.stdout.flush()
        return code
    except CorruptionError as error:
        directory = os.path.dirname(error.path or "")
        if not os.path.exists(os.path.join(directory, MANIFEST)):  # a backup file, for example
            return _fail(command, error, EXIT_PROBLEM)
        advice = f"Restore a backup, or recover the readable data: velocity repair {directory} NEW"
        return _fail(command, CorruptionError(f"{error}. {advice}"), EXIT_PROBLEM)
    except (NotFoundError, StorageError) as error:
        return _fail(command, error, EXIT_PROBLEM)
    except (VelocityError, InputError) as error:
        return _fail(command, error, EXIT_INPUT)
    except UnicodeEncodeError as error:
        text = (
            f"cannot encode {error.object[error.start]!a} in the output encoding {error.encoding}"
        )
        return _fail(command, InputError(f"{text}. Set PYTHONIOENCODING=utf-8"), EXIT_INPUT)
    except BrokenPipeError:  # the reader, such as head, has closed the pipe
        _discard_output()
        return 0
    except OSError as error:  # an output error; the database raises StorageError
        _discard_output()
        where = error.filename or "cannot write the output"
        return _fail(command, OSError(f"{where}: {error.strerror}"), EXIT_PROBLEM)
    except MemoryError:
        return _fail(command, MemoryError("out of memory"), EXIT_PROBLEM)
    except KeyboardInterrupt:
        return 130


@contextmanager
def _exit_on_signals() -> Iterator[None]:
    """Raise SystemExit on SIGTERM and SIGHUP, so that the command removes its temporary files."""
    signals = {signal.SIGTERM, signal.SIGHUP}
    # Leave signals alone that are handled or ignored, as under nohup.
    handled = [each for each in signals if signal.getsignal(each) is signal.SIG_DFL]
    if threading.current_thread() is not threading.main_thread():
        handled = []

    def handle(number: int, frame: object) -> NoReturn:
        signal.signal(number, signal.SIG_DFL)  # a second signal terminates at once
        raise SystemExit(128 + number)

    for each in handled:
        signal.signal(each, handle)
    try:
        yield
    finally:
        for each in handled:
            signal.signal(each, signal.SIG_DFL)


def _discard_output() -> None:
    """Discard buffered standard output, so that flushing it at exit does not fail again."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())


def _fail(command: str, error: Exception, code: int) -> int:
    if isinstance(error, VelocityError) and error.remedy and error.code in REMEDIES:
        error.amend(remedy=REMEDIES[error.code])
    text = " ".join(str(error).split())
    if isinstance(error, OSError) and error.strerror:
        text = error.strerror
    print_notice(f"{command}: {text}")
    return code
