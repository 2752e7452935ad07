"""The ui command: serves the web console for a database that another process may be running."""

from __future__ import annotations

import argparse
import errno
import os
import re
import signal
from collections.abc import Callable
from contextlib import ExitStack, suppress
from functools import partial
from typing import TYPE_CHECKING, Any
from urllib.parse import unquote

from velocity._core.errors import StorageError, VelocityError
from velocity.py.config.settings import Config
from velocity.py.shared.owner import socket_of
from velocity.py.tools.cli.common.console import print_notice
from velocity.py.tools.cli.common.database import attach, through_owner
from velocity.py.tools.cli.common.options import (
    add_command,
    add_connection,
    add_data_dir,
    add_json,
    add_place,
    address_of_server,
    token_of,
)
from velocity.py.tools.cli.common.values import print_result
from velocity.py.tools.cli.serving.access import http_token, reload_access
from velocity.py.tools.cli.serving.options import add_http_write
from velocity.py.tools.cli.serving.service import SIGNAL_POLL, page_facts, prepare_process, web_ui
from velocity.py.tools.cli.serving.signals import handling_signals
from velocity.py.tools.formats.errors import InputError
from velocity.py.wire.addresses import address_of

if TYPE_CHECKING:
    from velocity.py.tools.console.server import PageServer
    from velocity.py.tools.console.sources import Source

HOST, PORT = "127.0.0.1", 8101


def add_commands(commands: Any) -> None:
    parser = add_command(
        commands,
        "ui",
        run_ui,
        "serve the web console for a directory or a server",
        ["ui -d shop", "ui --connect 127.0.0.1:7001 --http 127.0.0.1:8080"],
        "The console is read-only without --http-write, and never becomes the owner of a "
        "directory. It runs until it receives SIGINT or SIGTERM, and reconnects if the database "
        "restarts.",
    )
    add_place(parser)
    add_data_dir(parser)
    add_json(parser, "output the ready message as one JSON object")
    add_connection(parser, "server to use instead of a data directory: HOST:PORT, unix:PATH or URL")
    web = parser.add_argument_group("web console")
    web.add_argument(
        "--http",
        metavar="HOST:PORT",
        help=f"address of the console (default: {HOST}:{PORT}, or a free port if that is in use)",
    )
    web.add_argument(
        "--http-token",
        metavar="FILE",
        help="require the bearer token in this file (default: the database's access token, else a "
        "new one in the printed URL)",
    )
    add_http_write(web)
    web.add_argument("--http-cert", metavar="FILE", help="certificate for HTTPS")
    web.add_argument("--http-key", metavar="FILE", help="private key of that certificate")
    parser.set_defaults(storage_mode=None)


def run_ui(options: argparse.Namespace) -> int:
    prepare_process()
    token = http_token(options) or _database_token(options)
    page = _listen(options, token)

    def report_ready(source: Source) -> None:
        if token is not None and options.http_token is None:
            print_notice("velocity ui: sign in with the database's access token")
        print_result(options, {"ready": True, **page_facts(page)}, f"ready {page.sign_in_url}")

    return _serve(options, page, report_ready)


def _database_token(options: argparse.Namespace) -> str | None:
    """The console must not give to every local user what the database gives to one token."""
    in_url = re.search(r"^velocity://.*[?&]token=([^&]+)", address_of_server(options) or "", re.I)
    return unquote(in_url[1]) if in_url and options.token_file is None else token_of(options)


def _listen(options: argparse.Namespace, token: str | None) -> PageServer:
    from velocity.py.tools.console.server import PageServer  # slow to import

    if (options.http_cert is None) != (options.http_key is None):
        raise InputError("--http-cert and --http-key must be used together")
    certificate = None if options.http_cert is None else (options.http_cert, options.http_key)
    address = f"{HOST}:{PORT}" if options.http is None else options.http
    try:
        return PageServer(Config(), address_of(address), token, certificate, options.http_write)
    except StorageError as error:
        if options.http is not None or error.errno != errno.EADDRINUSE:
            raise
    return PageServer(Config(), address_of(f"{HOST}:0"), token, certificate, options.http_write)


def _serve(
    options: argparse.Namespace,
    page: PageServer,
    report_ready: Callable[[Source], None],
    **target: object,
) -> int:
    """Attach to the database in the options, and serve until a signal. This closes `page`.

    `target` overrides the options that select the database.
    """
    from velocity.py.tools.console.sources import AttachedSource

    with ExitStack() as last, page:
        selected = argparse.Namespace(**vars(options) | target)
        source = AttachedSource(partial(attach, selected), address_of_server(selected))
        last.callback(source.close)
        on_hangup = signal.getsignal(signal.SIGHUP)
        signals = last.enter_context(handling_signals())
        if options.command == "ui":  # unlike a server, it exits with its terminal
            signal.signal(signal.SIGHUP, on_hangup)
        page.attach(source)
        report_ready(source)
        while not signals.shutdown:
            signals.wait_for_shutdown(SIGNAL_POLL, partial(reload_access, options, None, page))
    return 0


def can_attach(options: argparse.Namespace, config: Config) -> bool:
    """Return whether an application shares the directory, and the options need only the console."""
    of_owner = options.listen, options.slow_query, options.query_timeout, options.query_memory
    if config.cluster is not None or any(each is not None for each in of_owner):
        return False
    with suppress(VelocityError):  # a server with grants
        if (owner := through_owner(str(config.data_dir), None)) is not None:
            with owner:
                theirs = owner.config
            return theirs.share and options.storage_mode in (None, theirs.storage_mode.value)
    return False


def serve_console_only(options: argparse.Namespace, config: Config) -> int:
    """Run `serve --http` for a directory that an application shares."""
    directory = os.path.abspath(str(config.data_dir))
    page: Any = web_ui(options, config)

    def report_ready(source: Source) -> None:
        print_notice(
            f"velocity serve: an application shares {directory}, so this process serves only the "
            "web console, and never becomes the owner"
        )
        address, mode = socket_of(directory).text, source.subject.describe().mode
        facts = {"addresses": [address], **page_facts(page), "data_dir": directory}
        ready = {"ready": True, **facts, "storage_mode": mode}
        print_result(options, ready, f"ready {address} {page.sign_in_url}")

    return _serve(options, page, report_ready, data_dir=directory, config=None, storage_mode=None)
