"""The program: parses arguments, runs a command, turns errors into exit codes.

0: done. 1: not found, or problems found. 2: bad input; one line on stderr says what.
"""

from __future__ import annotations

import argparse
import os
import signal
import sys
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import NoReturn

from velocity import __version__
from velocity._core.errors import (
    CorruptionError,
    NotFoundError,
    StorageError,
    VelocityError,
)
from velocity.py.cli.admin import backup, cluster, maintenance, top
from velocity.py.cli.common.arguments import EXIT_INPUT, Parser
from velocity.py.cli.common.console import say
from velocity.py.cli.common.database import MANIFEST
from velocity.py.cli.common.errors import InputError
from velocity.py.cli.common.options import warn_of_unused_flags
from velocity.py.cli.common.settings import warn_of_unread_variables
from velocity.py.cli.data import collections, documents, queries
from velocity.py.cli.serving import serve
from velocity.py.cli.tools import bench, completion, demo, shell, simulate
from velocity.py.cli.transfer import exporting, importing

EXIT_PROBLEM = 1
# What errors advise to programs, and what does the same here.
OPTIONS = {
    "close it there first, or open it with share=True there and here; read_only=True reads beside "
    "it": "end that one first; commands go through it if it opens the database with share=True, or "
    "is `velocity serve`",
    "tls=TLSConfig(...)": "--tls-ca, --tls-cert and --tls-key",
    "insecure=True": "--insecure",
    "open it with cluster=ClusterConfig(...)": "write through the node, with --connect",
}


def make_parser() -> argparse.ArgumentParser:
    parser = Parser(
        prog="velocity",
        description="Work with a VelocityDB data directory.",
        epilog="Exit codes: 0 done, 1 not found or problems found, 2 bad input.",
    )
    parser.add_argument("--version", action="version", version=f"velocity {__version__}")
    parser.add_argument("-d", "--data-dir", metavar="DIR", help="as after the command")
    commands = parser.add_subparsers(metavar="COMMAND", dest="command", required=True)
    for module in (
        maintenance, collections, documents, queries, backup, importing, exporting, serve, bench,
        demo, cluster, simulate, top, completion,
    ):  # fmt: skip
        module.add_commands(commands)
    shell.add_commands(commands, main)
    return parser


def _parse(arguments: Sequence[str] | None) -> argparse.Namespace:
    parser = make_parser()
    options, rest = parser.parse_known_args(arguments)
    parser.prog += f" {options.command}"
    if rest:
        hint = "" if rest[0].startswith("-") else "; the data directory goes behind -d"
        parser.error(f"{' '.join(rest)} is too much{hint}")
    if options.data_dir is not None and not options.on_database:
        parser.error("takes no data directory")
    warn_of_unused_flags(options)
    warn_of_unread_variables(options)
    return options


def main(arguments: Sequence[str] | None = None) -> int:
    """Run one command; the exit code."""
    if sys.stderr is None:  # it was closed: what would be said there goes nowhere
        sys.stderr = open(os.devnull, "w")
    options = _parse(arguments)
    command = f"velocity {options.command}"
    try:
        if sys.stdout is None:
            raise InputError("standard output is closed")
        with _ended_as_by_ctrl_c():
            code: int = options.run(options)
        sys.stdout.flush()
        return code
    except CorruptionError as error:
        directory = os.path.dirname(error.path or "")
        if not os.path.exists(os.path.join(directory, MANIFEST)):  # a backup, say
            return _fail(command, error, EXIT_PROBLEM)
        advice = f"restore a backup, or save what can be read: velocity repair {directory} NEW"
        return _fail(command, CorruptionError(f"{error}: {advice}"), EXIT_PROBLEM)
    except (NotFoundError, StorageError) as error:
        return _fail(command, error, EXIT_PROBLEM)
    except (VelocityError, InputError) as error:
        return _fail(command, error, EXIT_INPUT)
    except UnicodeEncodeError as error:
        text = f"the output is {error.encoding}, which has no {error.object[error.start]!a}"
        return _fail(command, InputError(f"{text}: set PYTHONIOENCODING=utf-8"), EXIT_INPUT)
    except BrokenPipeError:  # the reader (head, say) has what it wants
        _write_no_more()
        return 0
    except OSError as error:  # of the output; those of the database are StorageError
        _write_no_more()
        where = error.filename or "the output"
        return _fail(command, OSError(f"{where}: {error.strerror}"), EXIT_PROBLEM)
    except KeyboardInterrupt:
        return 130


@contextmanager
def _ended_as_by_ctrl_c() -> Iterator[None]:
    """Let `kill` and a closed terminal end a command like Ctrl-C, so that it removes its temporary
    files."""
    signals = {signal.SIGTERM, signal.SIGHUP}
    taken = [each for each in signals if signal.getsignal(each) is signal.SIG_DFL]  # not of nohup
    if threading.current_thread() is not threading.main_thread():
        taken = []

    def end(number: int, frame: object) -> NoReturn:
        signal.signal(number, signal.SIG_DFL)  # the next one does not wait
        raise SystemExit(128 + number)

    for each in taken:
        signal.signal(each, end)
    try:
        yield
    finally:
        for each in taken:
            signal.signal(each, signal.SIG_DFL)


def _write_no_more() -> None:
    """Drop what standard output still holds, so that writing it does not fail again at exit."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())


def _fail(command: str, error: Exception, code: int) -> int:
    text = " ".join(str(error).split())
    for argument, option in OPTIONS.items():
        text = text.replace(argument, option)
    if isinstance(error, OSError) and error.strerror:
        text = error.strerror
    say(f"{command}: {text}")
    return code
