"""Registers commands, and the options that several commands share."""

import argparse
import os
import textwrap
from collections.abc import Sequence
from typing import Any

from velocity.py.api.connect import TOKEN_MAX
from velocity.py.config.tls import TLSConfig
from velocity.py.records.enums import StorageMode
from velocity.py.tools.cli.common.arguments import Parser, one_of
from velocity.py.tools.cli.common.settings import DATA_DIR_VARIABLE, Settings
from velocity.py.tools.console import redaction
from velocity.py.tools.copying.endpoints import is_address
from velocity.py.tools.formats.errors import InputError

DEFAULT_MODE = StorageMode.PERSISTENT.value
_DURABLE_MODES = [mode.value for mode in StorageMode if mode.durable]
HELP_WIDTH = 78
CONNECT_VARIABLE = "VELOCITY_CONNECT"
CONNECT_TIMEOUT = 5.0  # seconds
TOKEN_VARIABLE = "VELOCITY_TOKEN"
_TOKEN_FILE_MAX = 4 * TOKEN_MAX  # bytes, with space for a byte order mark and blank lines


def add_command(
    commands: Any, name: str, run: Any, summary: str, examples: Sequence[str], details: str = ""
) -> Parser:
    """Register a command.

    Args:
        commands: The result of Parser.add_commands.
        name: The command's name.
        run: A function that takes the parsed options and returns the exit code.
        summary: A verb phrase for the list of commands.
        examples: Command lines without the leading "velocity".
        details: Sentences that follow the summary in the command's own help.
    """
    lines = [f"velocity {example}" for example in examples]
    description = f"{summary[0].upper()}{summary[1:]}. {details}"
    parser: Parser = commands.add_parser(
        name,
        help=summary,
        description=textwrap.fill(description, HELP_WIDTH, break_on_hyphens=False),
        epilog="\n  ".join(["examples:", *lines]),
    )
    parser.summary, parser.examples = summary, lines
    parser.set_defaults(run=run, on_database=False)
    return parser


def add_json(parser: Parser, help: str = "output the result as one JSON object") -> None:
    parser.add_argument("--json", action="store_true", help=help)


def add_collection(parser: Parser, help: str = "collection name", nargs: str | None = None) -> None:
    """Add -c, and its short form: the name as the first positional argument."""
    parser.add_argument("-c", "--collection", metavar="NAME", default=argparse.SUPPRESS, help=help)
    parser.add_argument("collection", nargs=nargs, help="short form of -c; omit it if -c is given")


def add_data_dir(
    parser: Parser, help: str = "data directory (default: $VELOCITY_DATA_DIR)"
) -> None:
    parser.set_defaults(on_database=True)
    add_data_dir_option(parser, help)


def add_data_dir_option(parser: Parser, help: str) -> None:
    """Add only -d, for a command that does not take the other settings of a database."""
    # Without a default, so that a -d before the command is not overwritten.
    parser.add_argument("-d", "--data-dir", metavar="DIR", default=argparse.SUPPRESS, help=help)


def add_database(parser: Parser, default_mode: str = DEFAULT_MODE) -> None:
    """Add the options that select a data directory or a server."""
    add_data_dir(parser)
    add_mode(parser, "--storage-mode", default_mode)
    add_connection(parser, "server to use instead of a data directory: HOST:PORT, unix:PATH or URL")


def add_place(parser: Parser) -> None:
    """Accept the value of -d or of --connect as an argument. See `resolve_place`."""
    parser.add_argument(
        "place",
        nargs="?",
        metavar="DIR_OR_ADDRESS",
        help="data directory or server, instead of -d or --connect",
    )


def resolve_place(options: argparse.Namespace) -> None:
    """Move the argument of `add_place` to the option that it stands for."""
    if (place := getattr(options, "place", None)) is None:
        return
    if options.data_dir is not None or options.connect is not None:
        raise InputError("pass the database either as an argument or with -d or --connect")
    setattr(options, "connect" if is_address(place) else "data_dir", place)


def add_source(parser: Parser, help: str) -> None:
    """Add -d to a command that reads one database and writes another. See `source_of`."""
    add_data_dir_option(parser, "data directory to read; it is not modified")
    parser.add_argument("source", nargs="?", metavar="FROM", help=f"instead of -d, {help}")


def source_of(options: argparse.Namespace) -> str:
    """Return the database of `add_source`."""
    if (options.source is None) == (options.data_dir is None):
        raise InputError("expected either -d DIR TO, or FROM TO")
    return str(options.data_dir if options.source is None else options.source)


def comma_separated(text: str) -> list[str]:
    """Parse a list of fields or values that are separated by commas."""
    return [name.strip() for name in text.split(",")]


def add_connection(parser: Parser, help: str) -> None:
    """Add --connect, with the given help, and a client's credentials."""
    group = parser.add_argument_group("connection")
    parser.set_defaults(connects=True)
    group.add_argument(
        "--connect", metavar="ADDRESS", help=f"{help} (default: ${CONNECT_VARIABLE})"
    )
    group.add_argument(
        "--timeout",
        type=float,
        metavar="SECONDS",
        help=f"time to wait for the server to respond (default: {CONNECT_TIMEOUT:g})",
    )
    add_tls(
        group,
        "CA certificate used to verify the server",
        "client certificate",
        "private key of the client certificate",
    )
    group.add_argument(
        "--token-file",
        metavar="FILE",
        help=f"file that contains the access token (default: ${TOKEN_VARIABLE})",
    )


def add_tls(parser: Any, ca: str, cert: str, key: str) -> None:
    """Add the options for the files of a TLSConfig. The arguments are their help texts."""
    for name, help in (("ca", ca), ("cert", cert), ("key", key)):
        parser.add_argument(f"--tls-{name}", metavar="FILE", help=help)


def add_unsharded(parser: Parser) -> None:
    parser.add_argument(
        "--unsharded",
        action="store_true",
        help="on a sharded MongoDB, keep a new collection on one shard, which suits queues",
    )


def add_retired(parser: Parser) -> None:
    """Accept the option that has no effect, since every new collection has these types."""
    parser.add_argument("--native-types", action="store_true", help=argparse.SUPPRESS)


def address_of_server(options: argparse.Namespace) -> str | None:
    """Return the address in --connect, or else in the environment unless -d is given."""
    address: str | None = getattr(options, "connect", None)
    if address is not None or options.data_dir is not None or "connects" not in options:
        return address
    address = os.environ.get(CONNECT_VARIABLE, "").strip()
    if not address:
        return None
    redaction.register([address])
    if options.on_database and os.environ.get(DATA_DIR_VARIABLE):
        raise InputError(
            f"{CONNECT_VARIABLE} and {DATA_DIR_VARIABLE} are both set. Unset one, or use --connect "
            "or --data-dir"
        )
    return address


def tls_of(options: argparse.Namespace) -> TLSConfig | None:
    files = [options.tls_ca, options.tls_cert, options.tls_key]
    if any(files) and not all(files):
        raise InputError("--tls-ca, --tls-cert and --tls-key must be used together")
    return TLSConfig(*files) if all(files) else None


def token_of(options: argparse.Namespace) -> str | None:
    """Return the token in --token-file or else in the environment, without surrounding space."""
    path = getattr(options, "token_file", None)
    if path is None:
        return os.environ.get(TOKEN_VARIABLE, "").strip() or None
    return read_token("--token-file", path)


def read_token(option: str, path: str) -> str:
    """Return the token in the file that an option names, without surrounding space."""
    try:
        with open(path, "rb") as file:
            data = file.read(_TOKEN_FILE_MAX + 1)
        if len(data) > _TOKEN_FILE_MAX:
            raise InputError(f"{option}: {path} must be at most {_TOKEN_FILE_MAX:,} bytes")
        token = data.decode("utf-8-sig").strip()
    except OSError as error:
        raise InputError(f"{option}: cannot read {path}: {error.strerror}") from None
    except UnicodeDecodeError:
        raise InputError(f"{option}: {path} must be UTF-8 text") from None
    if not token:
        raise InputError(f"{option}: {path} is empty")
    if any(each in token for each in "\r\n\0"):
        raise InputError(f"{option}: {path} must contain only the token, as one line of UTF-8 text")
    return token


def add_mode(parser: Parser, option: str, default: str = DEFAULT_MODE) -> None:
    parser.add_argument(
        option,
        dest="storage_mode",
        metavar="MODE",
        help=f"storage mode: {', '.join(_DURABLE_MODES)} (default: {default})",
        **one_of(_DURABLE_MODES),
    )


def data_dir(options: argparse.Namespace) -> str:
    """Return the data directory for an operation that needs its files."""
    return str(Settings(options).data_dir())


def check_minimum(option: str, value: int, minimum: int) -> None:
    if value < minimum:
        raise InputError(f"{option} must be at least {minimum}, got {value}")


def check_database_flags(options: argparse.Namespace) -> None:
    """Raise InputError for a flag of add_database that cannot apply to this invocation."""
    if not options.on_database or "connect" not in options:
        return
    is_remote = options.connect is not None or (
        options.data_dir is None and "connects" in options and os.environ.get(CONNECT_VARIABLE)
    )
    if not is_remote and (options.tls_ca or options.tls_cert or options.tls_key):
        raise InputError("--tls-ca, --tls-cert and --tls-key require --connect")
    if not is_remote and getattr(options, "timeout", None) is not None:
        raise InputError("--timeout requires --connect. Omit it for a data directory")
    if options.storage_mode and is_remote:
        raise InputError("--storage-mode requires --data-dir. Omit it with --connect")
