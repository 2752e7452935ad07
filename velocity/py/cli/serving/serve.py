"""The serve command: makes a database available to other processes."""

from __future__ import annotations

import argparse
import logging
import math
import os
import resource
import signal
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from pathlib import Path
from typing import Any

from velocity.py.api.database import VelocityDB
from velocity.py.cli.common.arguments import one_of
from velocity.py.cli.common.console import print_notice
from velocity.py.cli.common.errors import InputError
from velocity.py.cli.common.json_text import print_result
from velocity.py.cli.common.options import (
    DEFAULT_MODE,
    add_command,
    add_data_dir,
    add_json,
    add_tls,
    tls_of,
)
from velocity.py.cli.common.settings import Settings, warn
from velocity.py.cli.serving.node import add_node, apply_node_flags
from velocity.py.config.settings import IN_MEMORY, Config
from velocity.py.config.tls import TLSConfig, reload_certificates
from velocity.py.records.enums import StorageMode
from velocity.py.server.serve import checked_addresses, serve
from velocity.py.shared.owner import SOCKET
from velocity.py.wire.addresses import address_of

SLOW_QUERY = 0.1  # seconds
# Seconds. A signal delivered to another thread is handled only when the main thread wakes up.
SIGNAL_POLL = 0.2
HEALTH_CHECK_INTERVAL = 30.0  # seconds between health checks
EXIT_FAILED = 1  # the node has stopped because of an error
OPEN_FILES = 65_536  # the limit that the server requests, for its connections and data files


def add_commands(commands: Any) -> None:
    parser = add_command(
        commands,
        "serve",
        run_serve,
        "run a database server or a cluster node",
        [
            "serve -d shop",
            "serve -d shop --listen 127.0.0.1:7001 --http 127.0.0.1:8080",
            "serve -d n2 --node-id n2 --listen 127.0.0.1:7002 --join 127.0.0.1:7001",
        ],
        "Runs until it receives SIGINT or SIGTERM, or until its node fails or is removed from the "
        "cluster. SIGHUP reloads the TLS certificates.",
    )
    add_data_dir(
        parser,
        "data directory, created if absent "
        "(default: data_dir in --config, else $VELOCITY_DATA_DIR)",
    )
    parser.add_argument(
        "--listen",
        metavar="ADDRESS",
        action="append",
        help=f"listen on HOST:PORT or unix:PATH; repeatable (default: unix:DIR/{SOCKET})",
    )
    parser.add_argument(
        "--config", metavar="FILE", help="read settings from a TOML file; flags override them"
    )
    modes = [mode.value for mode in StorageMode]
    parser.add_argument(
        "--storage-mode",
        metavar="MODE",
        help=f"storage mode: {', '.join(modes)} (default: from --config, else {DEFAULT_MODE})",
        **one_of(modes),
    )
    parser.add_argument(
        "--slow-query",
        metavar="SECONDS",
        type=_seconds,
        help=f"log queries at least this slow (default: from --config, else {SLOW_QUERY})",
    )
    add_json(parser, "output the ready message as one JSON object")
    tls = parser.add_argument_group("TLS")
    add_tls(
        tls,
        "CA certificate used to verify clients and other nodes",
        "server certificate",
        "private key of the server certificate",
    )
    tls.add_argument(
        "--insecure",
        action="store_true",
        help="allow non-loopback addresses without TLS, that is, without encryption or "
        "authentication",
    )
    web = parser.add_argument_group("web UI")
    web.add_argument(
        "--http", metavar="HOST:PORT", help="serve the web UI, health checks and metrics"
    )
    web.add_argument(
        "--http-token", metavar="FILE", help="require the bearer token in this file for --http"
    )
    add_node(parser)


def _seconds(text: str) -> float:
    with suppress(ValueError):
        if 0 <= (seconds := float(text)) < math.inf:
            return seconds
    raise argparse.ArgumentTypeError(f"must be a non-negative number, got {text!r:.80}")


def _config(options: argparse.Namespace) -> Config:
    settings = Settings(options)
    settings.add_flag("slow_query", options.slow_query, "--slow-query")
    apply_node_flags(options, _tls(options), settings)
    return settings.config(storage_mode=_default_mode(settings), slow_query=SLOW_QUERY)


def _default_mode(settings: Settings) -> str:
    """Return the default mode, unless a setting that was given requires another."""
    in_memory = settings.get("data_dir") == IN_MEMORY and not os.path.lexists(IN_MEMORY)
    if in_memory or settings.get("evict"):
        return StorageMode.MEMORY_ONLY.value
    return StorageMode.MEMORY_FIRST.value if settings.get("max_memory") else DEFAULT_MODE


def _tls(options: argparse.Namespace) -> TLSConfig | None:
    if options.http and options.tls_ca is None and options.tls_cert and options.tls_key:
        return None  # HTTPS for the web UI only, which requires no client certificates
    return tls_of(options)


def _web_ui(options: argparse.Namespace, config: Config) -> AbstractContextManager[Any]:
    """Return a context manager that yields the server for --http, or None without that option."""
    if options.http is None:
        if options.http_token is not None:
            warn(options, "--http-token has no effect without --http")
        return nullcontext()
    from velocity.py.cli.web.server import PageServer  # slow to import

    token = None
    if options.http_token is not None:
        try:
            token = Path(options.http_token).read_text(encoding="utf-8").strip()
        except OSError as error:
            raise InputError(f"{options.http_token}: {error.strerror}") from None
        if not token:
            raise InputError(f"{options.http_token}: the token file is empty")
    certificate = (options.tls_cert, options.tls_key) if options.tls_cert else None
    return PageServer(config, address_of(options.http), token, certificate)


def run_serve(options: argparse.Namespace) -> int:
    config = _config(options)
    logging.basicConfig(format="%(asctime)s %(message)s")  # slow queries, alerts, rejected clients
    _raise_open_files_limit()
    if config.cluster is not None:
        return _run_node(options, config, config.cluster.listen)
    addresses = options.listen
    if not addresses:
        if config.data_dir is None:
            raise InputError("no address given. Use --listen HOST:PORT or --listen unix:PATH")
        addresses = [f"unix:{os.path.join(config.data_dir, SOCKET)}"]
    tls = _tls(options)
    checked = checked_addresses(addresses, tls, options.insecure)  # before any file is created
    if tls and options.http is None and all(each.path is not None for each in checked):
        warn(options, "--tls-ca, --tls-cert and --tls-key have no effect on unix sockets")
    with _handling_signals() as signals, _web_ui(options, config) as page, VelocityDB(config) as db:
        with serve(db, *addresses, tls=tls, insecure=options.insecure) as server:
            _report_ready(options, db, page, server.addresses)
            _run_until_shutdown(db, page, signals)
    return 0


def _run_node(options: argparse.Namespace, config: Config, address: str) -> int:
    """Run a node until a signal, or until it has stopped for good.

    Its removal is a success, so that a supervisor does not restart it.
    """
    logging.getLogger("velocity").setLevel(logging.INFO)  # includes each new leader
    with _handling_signals() as signals, _web_ui(options, config) as page:
        with signals.exiting():  # joining a cluster can take long
            db = VelocityDB(config)
        backend: Any = db._backend
        node = backend.node
        try:
            _report_ready(options, db, page, [address])
            _run_until_shutdown(db, page, signals, lambda: node.fatal or node.left)
            if node.fatal or node.left:
                print_notice(f"velocity serve: {node.describe_outage()}")
        finally:
            db.close()
    return EXIT_FAILED if node.fatal else 0


def _raise_open_files_limit() -> None:
    """The usual soft limit of 1,024 would allow far fewer connections than the server supports."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    wanted = OPEN_FILES if hard == resource.RLIM_INFINITY else min(OPEN_FILES, hard)
    if soft != resource.RLIM_INFINITY and soft < wanted:
        with suppress(ValueError, OSError):  # macOS has a further limit for each process
            resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))


def _report_ready(
    options: argparse.Namespace, db: VelocityDB, page: Any, addresses: Sequence[str]
) -> None:
    if page:
        page.attach(db)
    url = page.url if page else None
    mode = db.config.storage_mode.value
    directory = db.config.data_dir and os.path.abspath(db.config.data_dir)
    if directory is None:
        print_notice(
            "velocity serve: memory-only mode: nothing is stored, all data is lost on exit"
        )
    else:
        print_notice(f"velocity serve: data is stored in {directory} ({mode} mode)")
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


def _run_until_shutdown(
    db: VelocityDB, page: Any, signals: _Signals, has_ended: Callable[[], bool] = bool
) -> None:
    """Check the database's health periodically, until a signal or until `has_ended`."""
    checked_at = time.monotonic()
    while not signals.shutdown.wait(SIGNAL_POLL) and not has_ended():
        if signals.reload:
            signals.reload = False
            reload_certificates()
            if page and page.certificate:
                page.certificate.reload()
        if time.monotonic() >= checked_at + HEALTH_CHECK_INTERVAL:
            db.health()  # logs new warnings
            checked_at = time.monotonic()
    if page:
        page.report_stopping()


class _Signals:
    """The signals that the main thread has yet to act on."""

    def __init__(self) -> None:
        self.shutdown = threading.Event()
        self.reload = False
        self._exits = False

    @contextmanager
    def exiting(self) -> Iterator[None]:
        """Let a shutdown signal interrupt the block with SystemExit."""
        self._exits = True
        try:
            yield
        finally:
            self._exits = False

    def handle(self, number: int, frame: object) -> None:
        if number == signal.SIGHUP:
            self.reload = True
        else:
            signal.signal(number, signal.SIG_DFL)  # a second signal terminates at once
            self.shutdown.set()
            if self._exits:
                raise SystemExit(0)


@contextmanager
def _handling_signals() -> Iterator[_Signals]:
    signals = _Signals()
    handled = signal.SIGTERM, signal.SIGINT, signal.SIGHUP
    before = {each: signal.signal(each, signals.handle) for each in handled}
    try:
        yield signals
    finally:
        for each, handler in before.items():
            signal.signal(each, handler)
