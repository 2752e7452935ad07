"""A served database or cluster node in this process, from startup to shutdown."""

import argparse
import logging
import os
import resource
import time
from collections.abc import Iterator, Sequence
from contextlib import (
    AbstractContextManager,
    ExitStack,
    contextmanager,
    nullcontext,
    suppress,
)
from dataclasses import dataclass
from functools import partial
from typing import Any

from velocity._core.errors import ConfigError, StorageError
from velocity.py.api.database import VelocityDB
from velocity.py.config.settings import Config
from velocity.py.server.serve import checked_addresses, serve
from velocity.py.server.sockets import ListeningSocket
from velocity.py.shared.owner import SOCKET, socket_of
from velocity.py.tools.cli.common.console import print_notice
from velocity.py.tools.cli.common.settings import warn
from velocity.py.tools.cli.common.values import print_result
from velocity.py.tools.cli.serving.access import http_token, reload_access
from velocity.py.tools.cli.serving.options import server_tls
from velocity.py.tools.cli.serving.signals import Signals, handling_signals
from velocity.py.tools.formats.errors import InputError
from velocity.py.wire.addresses import Address, address_of

# Seconds. A signal delivered to another thread is handled only when the main thread wakes up.
SIGNAL_POLL = 0.2
HEALTH_CHECK_INTERVAL = 30.0  # seconds between health checks
EXIT_FAILED = 1  # the node has stopped because of an error
OPEN_FILES = 65_536  # the limit that the server requests, for its connections and data files


@dataclass(frozen=True)
class Service:
    """An open database that is served at `addresses`. `page` is the server for --http, or None."""

    options: argparse.Namespace
    db: VelocityDB
    addresses: Sequence[str]
    page: Any
    signals: Signals
    node: Any = None

    def notify(self, text: str) -> None:
        print_notice(f"velocity {self.options.command}: {text}")

    def report_ready(self, *urls: str, **facts: object) -> None:
        """Print the ready message. `urls` add to its text, and `facts` to its JSON."""
        page, config = self.page, self.db.config
        if page:
            page.attach(self.db)
        mode = config.storage_mode.value
        directory = config.data_dir and os.path.abspath(config.data_dir)
        if directory is None:
            self.notify("memory-only mode: nothing is stored, all data is lost on exit")
        else:
            self.notify(f"data is stored in {directory} ({mode} mode)")
        print_result(
            self.options,
            {
                "ready": True,
                **facts,
                "addresses": list(self.addresses),
                **page_facts(page),
                "data_dir": directory,
                "storage_mode": mode,
            },
            " ".join(["ready", *urls, *self.addresses, *([page.sign_in_url] if page else [])]),
        )

    @property
    def has_ended(self) -> bool:
        """Whether the node has stopped for good."""
        return self.node is not None and bool(self.node.fatal or self.node.left)

    def wait_for_shutdown(self) -> bool:
        """Wait briefly, apply any SIGHUP, and return whether a shutdown signal has arrived."""
        reload = partial(reload_access, self.options, self.db, self.page)
        return self.signals.wait_for_shutdown(SIGNAL_POLL, reload)

    def run_until_shutdown(self) -> int:
        """Check the database's health periodically, until a signal or until the node has ended.

        Returns the exit code. The removal of a node is a success, so that a supervisor does not
        restart it. SIGHUP reloads the certificates and the grants.
        """
        page = self.page
        checked_at = time.monotonic()
        while not self.wait_for_shutdown() and not self.has_ended:
            if time.monotonic() >= checked_at + HEALTH_CHECK_INTERVAL:
                self.db.health()  # logs new warnings
                checked_at = time.monotonic()
        if page:
            page.report_stopping()
        if self.has_ended:
            self.notify(self.node.describe_outage())
        return EXIT_FAILED if self.node is not None and self.node.fatal else 0


def page_facts(page: Any) -> dict[str, str | None]:
    """Describe the server for --http, which may be None, in the JSON of a ready message."""
    return {"page": page and page.url, "page_token": page and page.generated_token}


def open_service(options: argparse.Namespace, config: Config) -> AbstractContextManager[Service]:
    """Return a context manager that opens the database, serves it and handles signals."""
    prepare_process()
    if config.cluster is not None:
        return _open_node(options, config, config.cluster.listen)
    return _open_server(options, config)


@contextmanager
def _open_server(options: argparse.Namespace, config: Config) -> Iterator[Service]:
    addresses = options.listen
    if not addresses:
        if config.data_dir is None:
            raise InputError("no address given. Use --listen HOST:PORT or --listen unix:PATH")
        addresses = [f"unix:{os.path.join(config.data_dir, SOCKET)}"]
    tls = server_tls(options)
    checked = checked_addresses(addresses, tls, options.insecure)  # before any file is created
    if tls and options.http is None and all(each.path is not None for each in checked):
        raise InputError(
            "--tls-ca, --tls-cert and --tls-key do not apply to unix sockets. Pass --listen "
            "HOST:PORT, or omit them"
        )
    with handling_signals() as signals, web_ui(options, config) as page, VelocityDB(config) as db:
        with serve(db, *addresses, tls=tls, insecure=options.insecure) as server:
            if not (config.read_only or config.share):  # a shared directory has its socket
                serve_directory(options, db, checked)
            yield Service(options, db, server.addresses, page, signals)


@contextmanager
def _open_node(options: argparse.Namespace, config: Config, address: str) -> Iterator[Service]:
    logging.getLogger("velocity").setLevel(logging.INFO)  # includes each new leader
    with handling_signals() as signals, web_ui(options, config) as page:
        with signals.exiting():  # joining a cluster can take long
            db = VelocityDB(config)
        backend: Any = db._backend
        with db, node_serving_directory(options, db):
            yield Service(options, db, [address], page, signals, backend.node)


def web_ui(options: argparse.Namespace, config: Config) -> AbstractContextManager[Any]:
    """Return a context manager that yields the server for --http, or None without that option."""
    if options.http is None:
        if options.http_token is not None or options.http_write:
            raise InputError("--http-token and --http-write require --http HOST:PORT")
        return nullcontext()
    from velocity.py.tools.console.server import PageServer  # slow to import

    certificate = (options.tls_cert, options.tls_key) if options.tls_cert else None
    address, token = address_of(options.http), http_token(options)
    return PageServer(config, address, token, certificate, options.http_write, options.tls_ca)


def prepare_process() -> None:
    """Set up the log output and the limits of a server."""
    logging.basicConfig(format="%(asctime)s %(message)s")  # slow queries, alerts, rejected clients
    _raise_open_files_limit()


def _raise_open_files_limit() -> None:
    """The usual soft limit of 1,024 would allow far fewer connections than the server supports."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    wanted = OPEN_FILES if hard == resource.RLIM_INFINITY else min(OPEN_FILES, hard)
    if soft != resource.RLIM_INFINITY and soft < wanted:
        with suppress(ValueError, OSError):  # macOS has a further limit for each process
            resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))


def serve_directory(options: argparse.Namespace, db: VelocityDB, served: Sequence[Address]) -> None:
    """Listen on the socket until `db` is closed, unless it is among the `served` addresses."""
    if db.config.data_dir is None:
        return
    address = socket_of(str(db.config.data_dir))
    paths = {os.path.realpath(each.path) for each in served if each.path is not None}
    if os.path.realpath(str(address.path)) not in paths:
        with _optional(options):
            serve(db, address.text)


@contextmanager
def node_serving_directory(options: argparse.Namespace, db: VelocityDB) -> Iterator[None]:
    """Listen on the socket during the block, if commands cannot use the node's own address."""
    backend: Any = db._backend
    cluster: Any = db.config.cluster
    with ExitStack() as stack:
        if cluster.tls is not None or not address_of(cluster.address).is_local:
            with _optional(options):
                listener = ListeningSocket(socket_of(str(db.config.data_dir)))
                stack.enter_context(backend.serve_clients(listener))
        yield


@contextmanager
def _optional(options: argparse.Namespace) -> Iterator[None]:
    """A server also runs on a file system without sockets."""
    try:
        yield
    except (ConfigError, StorageError) as error:
        warn(options, f"{error}. Commands that write require --connect")
