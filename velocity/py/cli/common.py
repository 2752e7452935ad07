"""Shared by all commands: options, opening a directory, progress."""

from __future__ import annotations

import argparse
import os
import sys
from typing import IO, Any, TextIO

from tqdm import tqdm

from velocity._core.errors import DatabaseLockedError, NotFoundError
from velocity.py.api.database import VelocityDB
from velocity.py.cli.settings import Settings, warn
from velocity.py.client.connect import connect
from velocity.py.client.connection import connected_to
from velocity.py.config.tls import TLSConfig
from velocity.py.embedded.collection import Collection
from velocity.py.records.enums import StorageMode
from velocity.py.shared.owner import SOCKET
from velocity.py.wire.addresses import address_of

MANIFEST = "MANIFEST"  # what makes a directory a data directory
DEFAULT_MODE = StorageMode.PERSISTENT.value
NAMES_SHOWN = 10
PATIENCE = 10.0  # seconds that an owner has to answer


class InputError(Exception):
    """Bad input: one line that says what."""


class DamageError(InputError):
    """The same, and nothing behind it can be read."""


def add_command(commands: Any, name: str, run: Any, help: str) -> argparse.ArgumentParser:
    parser: argparse.ArgumentParser = commands.add_parser(name, help=help, description=help)
    parser.set_defaults(run=run, on_database=False)
    return parser


def add_json(parser: argparse.ArgumentParser, help: str = "print one JSON object") -> None:
    parser.add_argument("--json", action="store_true", help=help)


def add_database(parser: argparse.ArgumentParser) -> None:
    parser.set_defaults(on_database=True)
    parser.add_argument(
        "-d",
        "--data-dir",
        metavar="DIR",
        default=argparse.SUPPRESS,  # it may stand before the command, too
        help="the data directory (default: $VELOCITY_DATA_DIR)",
    )
    add_mode(parser, "--storage-mode")
    add_served(parser.add_argument_group("a served database, in place of a directory"))


def add_served(parser: Any) -> None:
    parser.add_argument("--connect", metavar="ADDRESS", help="HOST:PORT or unix:PATH")
    add_tls(parser, "who signs", "our certificate", "its key")


def add_tls(parser: Any, ca: str, cert: str, key: str) -> None:
    """Options for the files of a TLSConfig, each with its help."""
    for name, help in (("ca", ca), ("cert", cert), ("key", key)):
        parser.add_argument(f"--tls-{name}", metavar="FILE", help=help)


def tls_of(options: argparse.Namespace) -> TLSConfig | None:
    files = [options.tls_ca, options.tls_cert, options.tls_key]
    if any(files) and not all(files):
        raise InputError("--tls-ca, --tls-cert and --tls-key belong together: give all three")
    return TLSConfig(*files) if all(files) else None


def add_mode(parser: argparse.ArgumentParser, option: str) -> None:
    modes = [mode.value for mode in StorageMode if mode.durable]
    parser.add_argument(
        option,
        dest="storage_mode",
        metavar="MODE",
        choices=modes,
        help=f"{', '.join(modes)} (default: {DEFAULT_MODE})",
    )


def data_dir(options: argparse.Namespace) -> str:
    if getattr(options, "connect", None) is not None:
        raise InputError("works on files: run it where they are, with --data-dir")
    return str(Settings(options).data_dir())


def warn_of_unused_flags(options: argparse.Namespace) -> None:
    """Warn of the flags of add_database that do not apply to this invocation."""
    if not options.on_database or "connect" not in options:
        return
    if options.connect is None and (options.tls_ca or options.tls_cert or options.tls_key):
        warn(options, "--tls-ca, --tls-cert and --tls-key have no effect without --connect")
    if options.storage_mode and options.connect is not None:
        warn(options, "--storage-mode has no effect with --connect")
    elif options.storage_mode and options.command in ("verify", "restore"):
        warn(options, "--storage-mode has no effect on this command")


def check_there(path: str, file: str = MANIFEST) -> None:
    """Raise InputError if there is no database, or one that may not be read. file: "" for one that
    may be damaged, or a backup."""
    try:
        os.stat(os.path.join(path, file) if file else path)
    except (FileNotFoundError, NotADirectoryError):
        raise InputError(f"{path}: there is no database") from None
    except OSError as error:
        raise InputError(f"{path}: {error.strerror}") from None


def open_database(
    options: argparse.Namespace, make: bool = False, reads: bool = False
) -> VelocityDB:
    """Open the directory of the arguments, or use it through an owner that shares it. `make`:
    create a database if there is none. `reads`: write no file, so that nobody else's database gets
    files of ours. With --connect: connect."""
    if options.connect is not None:
        return connect_to(options)
    path = data_dir(options)
    if not make:
        check_there(path)
    try:
        return VelocityDB(Settings(options).config(storage_mode=DEFAULT_MODE, read_only=reads))
    except DatabaseLockedError:
        db = through_owner(path)
        if db is None:
            raise
        if options.storage_mode not in (None, mode := db.config.storage_mode.value):
            warn(options, f"--storage-mode has no effect: {path} is already open in {mode} mode")
        return db


def through_owner(path: str) -> VelocityDB | None:
    """The database of a directory through the process that owns it; None: that serves nobody."""
    address = address_of(f"unix:{os.path.join(path, SOCKET)}")
    try:
        connected_to(address, PATIENCE).close()
    except OSError:
        return None
    return connect(address.text, timeout=PATIENCE)


def connect_to(options: argparse.Namespace) -> VelocityDB:
    if options.connect is None:
        raise InputError("no address given: use --connect HOST:PORT")
    if options.data_dir is not None:
        raise InputError("--connect and --data-dir name two databases: give one")
    return connect(options.connect, tls=tls_of(options))


def standard_input() -> TextIO:
    if sys.stdin is None:
        raise InputError("standard input is closed")
    return sys.stdin


def collection_of(db: VelocityDB, name: str) -> Collection:
    """The collection. Raises NotFoundError, which lists the collections that exist."""
    if name not in db:
        names = db.list_collections()
        there = ", ".join(names[:NAMES_SHOWN]) + (", ..." if len(names) > NAMES_SHOWN else "")
        raise NotFoundError(f"there is no collection {name!r}; there is {there or 'none'}")
    return db.collection(name)


def open_stream(path: str, mode: str, named: str | None = None) -> IO[bytes]:
    """Open a file, or standard input or output for "-". named: another name for error texts."""
    if path == "-":
        stream = standard_input() if "r" in mode else sys.stdout
        return os.fdopen(os.dup(stream.fileno()), mode)
    try:
        return open(path, mode)
    except OSError as error:
        raise InputError(f"{named or path}: {error.strerror}") from None


def say(text: str) -> None:
    """Print a line on stderr, above the progress that is shown there."""
    tqdm.write(text, file=sys.stderr)


class Progress:
    """One line on stderr that counts, when stderr is a terminal. It goes when an error ends the
    work."""

    def __init__(self, what: str, total: int | None = None) -> None:
        tqdm.monitor_interval = 0  # no thread of its own
        self._bar = tqdm(
            desc=what,
            total=total,
            unit="",
            leave=False,
            disable=None,
            file=sys.stderr,
            dynamic_ncols=True,
        )

    def show(self, count: int) -> None:
        self._bar.update(count - self._bar.n)

    def end(self, count: int) -> None:
        self.show(count)
        self._bar.leave = True
        self._bar.close()
