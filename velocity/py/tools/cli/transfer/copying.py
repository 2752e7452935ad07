"""The command copy."""

import argparse
import logging
import os
import signal
import threading
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from typing import Any

from velocity._core.errors import ConfigError, ConflictError, DatabaseLockedError, NotFoundError
from velocity._core.plurals import counted
from velocity.py.api.database import VelocityDB
from velocity.py.api.schemes import is_mongodb
from velocity.py.records.copying import CopyProgress, CopyReport
from velocity.py.records.enums import Consistency
from velocity.py.runtime.stop_signals import StopRequests
from velocity.py.tools.cli.common.arguments import one_of
from velocity.py.tools.cli.common.console import Phases, print_notice
from velocity.py.tools.cli.common.database import MONGODB, connect_with, through_owner
from velocity.py.tools.cli.common.options import (
    TOKEN_VARIABLE,
    add_command,
    add_json,
    add_source,
    add_tls,
    source_of,
    token_of,
)
from velocity.py.tools.cli.common.values import print_result
from velocity.py.tools.console.attachment import check_exists
from velocity.py.tools.console.redaction import redacted
from velocity.py.tools.copying import endpoints
from velocity.py.tools.copying.copy import copy
from velocity.py.tools.copying.job import STOP_WRITES, STOP_WRITES_OR_FOLLOW
from velocity.py.tools.copying.options import PARALLEL

_TLS = "tls_ca", "tls_cert", "tls_key"
_PLACES = "data directory, HOST:PORT, unix:PATH or URL"
_UNFINISHED = (
    "velocity copy: the copy is unfinished. Do not start programs on the target until a copy has "
    "exited with code 0. To resume, run the same command again"
)


def add_commands(commands: Any) -> None:
    parser = add_command(
        commands,
        "copy",
        run_copy,
        "copy a database to a directory, a server, a cluster or MongoDB",
        [
            "copy -d shop shop-copy",
            "copy -d shop mongodb://127.0.0.1/shop --unsharded jobs --follow",
        ],
        "Keeps schemas, indexes, versions, times and expiry, and verifies the result. To resume an "
        "interrupted copy, run the same command again. To move a live database, use --follow: once "
        "the copy has caught up, stop the writers, press Ctrl-C, and wait for exit code 0.",
    )
    add = parser.add_argument
    add_source(parser, f"the database to read: {_PLACES}")
    add("target", metavar="TO", help=f"database to write: {_PLACES}")
    names: dict[str, Any] = {"action": "append", "metavar": "NAME"}
    add("-c", "--collection", help="copy only this collection (repeatable)", **names)
    add("--unsharded", help="keep this collection on one shard of MongoDB (repeatable)", **names)
    add(
        "--consistency",
        metavar="LEVEL",
        help="consistency level of the copied collections (default: unchanged, but strong for a "
        "local collection that is copied to a cluster)",
        **one_of([level.value for level in Consistency]),
    )
    add("--overwrite", action="store_true", help="replace existing collections of the same names")
    add("--follow", action="store_true", help="keep applying changes until Ctrl-C or SIGTERM")
    add(
        "--parallel",
        type=int,
        default=PARALLEL,
        metavar="N",
        help=f"number of id ranges to copy at a time (default: {PARALLEL})",
    )
    _add_connection(parser.add_argument_group("connection"))
    add_json(parser)


def _add_connection(group: Any) -> None:
    group.add_argument(
        "--timeout",
        type=float,
        metavar="SECONDS",
        help=f"time to wait for a server to respond (default: {endpoints.TIMEOUT:g})",
    )
    tls = "CA certificate", "client certificate", "private key"
    add_tls(group, *(f"{each} for VelocityDB servers" for each in tls))
    group.add_argument(
        "--token-file",
        metavar="FILE",
        help=f"file that contains the access token (default: ${TOKEN_VARIABLE})",
    )
    for name in (*_TLS, "token_file"):
        flag = name.replace("_", "-")
        group.add_argument(f"--to-{flag}", metavar="FILE", help=f"replace --{flag} for the target")


def run_copy(options: argparse.Namespace) -> int:
    places = [os.path.expanduser(each) for each in (source_of(options), options.target)]
    endpoints.check_paths(*places)
    with ExitStack() as stack:
        source = stack.enter_context(_open("source", places[0], options))
        target = stack.enter_context(_open("target", places[1], _for_target(options)))
        stack.enter_context(_printing_warnings())
        ends = f"from {_name(places[0], source)} to {_name(places[1], target)}"
        stop = stack.enter_context(_stop_on_signals()) if options.follow else None
        try:
            report = _copy(source, target, options, stop)
        except ConflictError as error:
            if error.remedy == STOP_WRITES_OR_FOLLOW:
                error.amend(remedy=f"{STOP_WRITES}, or pass --follow")
            print_notice(f"velocity copy: {error}")
            return 1
        except BrokenPipeError:  # of stderr. Other commands end with 0 when their reader leaves
            return 1
    print_result(options, vars(report), _summary(report, ends))
    return 0


def _copy(
    source: VelocityDB,
    target: VelocityDB,
    options: argparse.Namespace,
    stop: threading.Event | None,
) -> CopyReport:
    """Run the copy. Print a warning if it ends early, unless it is rejected at the start."""
    display = _Display()
    try:
        with closing(display):
            return copy(
                source,
                target,
                collections=options.collection,
                unsharded=options.unsharded or (),
                consistency=options.consistency,
                overwrite=options.overwrite,
                follow=options.follow,
                parallel=options.parallel,
                stop=stop,
                progress=display.update,
            )
    except BaseException as error:
        if display.has_started or not isinstance(error, (ConfigError, NotFoundError)):
            with suppress(OSError):  # after SIGHUP, the terminal may be gone
                print_notice(_UNFINISHED)
        raise


def _name(place: str, db: VelocityDB) -> str:
    """Return the name of an end, without credentials."""
    if is_mongodb(db._backend):
        return endpoints.location(db)
    return redacted(place) if endpoints.is_address(place) else os.path.abspath(place)


def _summary(report: CopyReport, ends: str) -> str:
    figures = [] if report.documents is None else [counted(report.documents, "documents")]
    figures.append(counted(report.written, "writes"))
    collections = counted(len(report.collections), "collections")
    text = f"copied and verified {collections} {ends}: {', '.join(figures)}"
    if report.deleted:
        text += f"\ndeleted {counted(report.deleted, 'documents')} that only the target had"
    return text


def _for_target(options: argparse.Namespace) -> argparse.Namespace:
    given = vars(options)
    own = {name: given[f"to_{name}"] or given[name] for name in (*_TLS, "token_file")}
    return argparse.Namespace(**given | own)


def _open(role: str, place: str, options: argparse.Namespace) -> Any:
    if endpoints.is_address(place):
        if place.lower().startswith(MONGODB):  # its credentials are in the URL
            options = argparse.Namespace(**vars(options) | dict.fromkeys([*_TLS, "token_file"]))
        return connect_with(place, options, endpoints.TIMEOUT)
    if role == "source":
        check_exists(place)
    try:
        return endpoints.opened(role, place)
    except DatabaseLockedError:
        db: VelocityDB | None = through_owner(place, token_of(options))
        if db is None:
            raise
        return db


@contextmanager
def _stop_on_signals() -> Iterator[threading.Event]:
    """The first SIGINT or SIGTERM sets the event, and a second one aborts the command."""
    stop = threading.Event()
    requests = StopRequests()
    is_main = threading.current_thread() is threading.main_thread()
    signals = (signal.SIGINT, signal.SIGTERM) if is_main else ()

    def handle(number: int, frame: object) -> None:
        if not requests.add(number):
            return
        if requests.count > 1:
            raise SystemExit(128 + number)
        stop.set()
        os.write(2, b"\nfinishing the copy. A second Ctrl-C or SIGTERM leaves it unfinished\n")

    previous = {each: signal.signal(each, handle) for each in signals}
    try:
        yield stop
    finally:
        for each, handler in previous.items():
            signal.signal(each, handler)


@contextmanager
def _printing_warnings() -> Iterator[None]:
    class Printer(logging.Handler):
        def emit(self, record: logging.LogRecord) -> None:
            print_notice(f"velocity copy: warning: {record.getMessage()}")

    logger, printer = logging.getLogger("velocity"), Printer(logging.WARNING)
    logger.addHandler(printer)
    try:
        yield
    finally:
        logger.removeHandler(printer)


class _Display(Phases):
    """Shows the progress of a copy, and when it has caught up."""

    _is_ready = False

    def update(self, state: CopyProgress) -> None:
        label = f"{state.phase} {state.collection or 'changes'}"
        has_line = state.collection is not None or state.documents > 0
        self.show(label, state.documents, state.total, has_line)
        if state.phase != "following":
            self._is_ready = False
        elif state.caught_up and not self._is_ready:
            self._is_ready = True
            print_notice("caught up. To cut over, stop the writers, then press Ctrl-C")
