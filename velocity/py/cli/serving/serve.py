"""serve: lets other processes use a database."""

from __future__ import annotations

import argparse
import logging
import os
import signal
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from pathlib import Path
from typing import Any

from velocity.py.api.database import VelocityDB
from velocity.py.cli.common.console import say
from velocity.py.cli.common.errors import InputError
from velocity.py.cli.common.json_text import print_result
from velocity.py.cli.common.options import DEFAULT_MODE, add_command, add_json, add_tls, tls_of
from velocity.py.cli.common.settings import Settings, warn
from velocity.py.cli.serving.node import add_node, apply_node_flags
from velocity.py.config.settings import IN_MEMORY, Config
from velocity.py.config.tls import TLSConfig
from velocity.py.records.enums import StorageMode
from velocity.py.server.serve import checked_addresses, serve
from velocity.py.shared.owner import SOCKET
from velocity.py.wire.addresses import address_of

SLOW_QUERY = 0.1  # seconds
WAKE = 0.2  # seconds: a signal that another thread has got is handled when the main one runs
LOOK = 30.0  # seconds between two looks at the health


def add_commands(commands: Any) -> None:
    parser = add_command(commands, "serve", run_serve, "let other processes use a database")
    parser.set_defaults(on_database=True)
    parser.add_argument(
        "-d",
        "--data-dir",
        metavar="DIR",
        default=argparse.SUPPRESS,  # it may stand before the command, too
        help="the data directory, created if absent "
        "(default: data_dir in --config, else $VELOCITY_DATA_DIR)",
    )
    parser.add_argument(
        "--listen",
        metavar="ADDRESS",
        action="append",
        help=f"HOST:PORT or unix:PATH; may be repeated (default: unix:DIR/{SOCKET})",
    )
    parser.add_argument("--config", metavar="FILE", help="TOML settings, which flags override")
    modes = [mode.value for mode in StorageMode]
    parser.add_argument(
        "--storage-mode",
        metavar="MODE",
        choices=modes,
        help=f"{', '.join(modes)} (default: that of the config, else {DEFAULT_MODE})",
    )
    parser.add_argument(
        "--slow-query",
        metavar="SECONDS",
        type=_seconds,
        help=f"log queries that take as long (default: that of the config, else {SLOW_QUERY})",
    )
    add_tls(
        parser,
        "certificates of those who may sign, for HOST:PORT",
        "the server's certificate; clients show one, too",
        "the key of the certificate",
    )
    parser.add_argument(
        "--insecure",
        action="store_true",
        help="listen beyond this machine without TLS: everybody on the way can do everything",
    )
    parser.add_argument(
        "--http", metavar="HOST:PORT", help="a page to look at the database, its health and metrics"
    )
    parser.add_argument(
        "--http-token", metavar="FILE", help="its text is needed to read the data of --http"
    )
    add_json(parser, "say in one JSON object that it is ready")
    add_node(parser)


def _seconds(text: str) -> float:
    seconds = float(text)
    if not 0 <= seconds < float("inf"):
        raise ValueError
    return seconds


def _config(options: argparse.Namespace) -> Config:
    settings = Settings(options)
    settings.add_flag("slow_query", options.slow_query, "--slow-query")
    apply_node_flags(options, _tls(options), settings)
    return settings.config(storage_mode=_default_mode(settings), slow_query=SLOW_QUERY)


def _default_mode(settings: Settings) -> str:
    """The default mode, unless a setting that was given requires another."""
    in_memory = settings.get("data_dir") == IN_MEMORY and not os.path.lexists(IN_MEMORY)
    if in_memory or settings.get("evict"):
        return StorageMode.MEMORY_ONLY.value
    return StorageMode.MEMORY_FIRST.value if settings.get("max_memory") else DEFAULT_MODE


def _tls(options: argparse.Namespace) -> TLSConfig | None:
    if options.http and options.tls_ca is None and options.tls_cert and options.tls_key:
        return None  # the page shows its certificate and asks for none
    return tls_of(options)


def _page(options: argparse.Namespace, db: VelocityDB) -> AbstractContextManager[Any]:
    """The server of --http; its result has the address of the page, if there is one."""
    if options.http is None:
        if options.http_token is not None:
            warn(options, "--http-token has no effect without --http")
        return nullcontext()
    from velocity.py.cli.web.server import PageServer  # it needs much that others do without

    token = None
    if options.http_token is not None:
        try:
            token = Path(options.http_token).read_text(encoding="utf-8").strip()
        except OSError as error:
            raise InputError(f"{options.http_token}: {error.strerror}") from None
        if not token:
            raise InputError(f"{options.http_token}: holds no token")
    certificate = (options.tls_cert, options.tls_key) if options.tls_cert else None
    return PageServer(db, address_of(options.http), token, certificate)


def run_serve(options: argparse.Namespace) -> int:
    config = _config(options)
    logging.basicConfig(format="%(asctime)s %(message)s")  # slow queries, alarms, whom it refuses
    if config.cluster is not None:
        with _until_ended() as ended, VelocityDB(config) as db:
            _wait(options, db, [config.cluster.listen], ended)
        return 0
    addresses = options.listen
    if not addresses:
        if config.data_dir is None:
            raise InputError("no address given: use --listen HOST:PORT or --listen unix:PATH")
        addresses = [f"unix:{os.path.join(config.data_dir, SOCKET)}"]
    tls = _tls(options)
    checked = checked_addresses(addresses, tls, options.insecure)  # before anything is made
    if tls and options.http is None and all(each.path is not None for each in checked):
        warn(options, "--tls-ca, --tls-cert and --tls-key have no effect on unix sockets")
    with _until_ended() as ended, VelocityDB(config) as db:
        with serve(db, *addresses, tls=tls, insecure=options.insecure) as server:
            _wait(options, db, server.addresses, ended)
    return 0


def _wait(
    options: argparse.Namespace, db: VelocityDB, addresses: Sequence[str], ended: threading.Event
) -> None:
    """Say that the database can be used, until a signal comes."""
    with _page(options, db) as page:
        url = page.url if page else None
        mode = db.config.storage_mode.value
        directory = db.config.data_dir and os.path.abspath(db.config.data_dir)
        if directory is None:
            say("velocity serve: memory-only mode: nothing is stored, all data is lost on exit")
        else:
            say(f"velocity serve: data is stored in {directory} ({mode} mode)")
        print_result(
            options,
            {
                "ready": True,
                "addresses": list(addresses),
                "page": url,
                "data_dir": directory,
                "storage_mode": mode,
            },
            " ".join(["ready", *addresses, *([url] if url else [])]),
        )
        looked = time.monotonic()
        while not ended.wait(WAKE):
            if time.monotonic() >= looked + LOOK:
                db.health()  # which logs alarms
                looked = time.monotonic()


@contextmanager
def _until_ended() -> Iterator[threading.Event]:
    """An event that a signal to end sets. A second signal does not wait."""
    ended = threading.Event()

    def end(number: int, frame: object) -> None:
        signal.signal(number, signal.SIG_DFL)
        ended.set()

    before = {each: signal.signal(each, end) for each in (signal.SIGTERM, signal.SIGINT)}
    try:
        yield ended
    finally:
        for each, handler in before.items():
            signal.signal(each, handler)
