"""Command-line options that several commands have."""

from __future__ import annotations

import argparse
from typing import Any

from velocity.py.cli.common.errors import InputError
from velocity.py.cli.common.settings import Settings, warn
from velocity.py.config.tls import TLSConfig
from velocity.py.records.enums import StorageMode

DEFAULT_MODE = StorageMode.PERSISTENT.value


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
        default=argparse.SUPPRESS,  # it may also precede the command
        help="the data directory (default: $VELOCITY_DATA_DIR)",
    )
    add_mode(parser, "--storage-mode")
    add_served(parser.add_argument_group("a served database, in place of a directory"))


def add_served(parser: Any) -> None:
    parser.add_argument("--connect", metavar="ADDRESS", help="HOST:PORT, unix:PATH or a URL")
    add_tls(parser, "who signs", "our certificate", "its key")


def add_tls(parser: Any, ca: str, cert: str, key: str) -> None:
    """Add the options for the files of a TLSConfig. The arguments are their help texts."""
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
