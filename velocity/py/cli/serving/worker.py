"""The worker command: runs a function of the user's for each job of a queue."""

from __future__ import annotations

import argparse
import logging
import os
import pkgutil
import signal
import sys
import time
import traceback
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from typing import Any, TypeVar

from velocity._core.errors import UnavailableError, VelocityError
from velocity.py.api.database import VelocityDB
from velocity.py.api.queue.arguments import checked_topics, duration
from velocity.py.api.queue.outages import Outage
from velocity.py.api.queue.queue import Queue
from velocity.py.api.queue.worker import is_async
from velocity.py.cli.common.arguments import one_of
from velocity.py.cli.common.database import connect_to
from velocity.py.cli.common.options import (
    add_command,
    add_database,
    address_of_server,
    check_minimum,
)
from velocity.py.cli.common.settings import Settings
from velocity.py.formats.errors import InputError
from velocity.py.shared.ownership import delegate_ownership

T = TypeVar("T")

DEFAULT_MODE = "memory-first"  # as for velocity.open: all processes of a directory must agree
LOG_LEVELS = ["info", "warning", "error"]


def add_commands(commands: Any) -> None:
    parser = add_command(
        commands,
        "worker",
        run_worker,
        "run a function for each job of a queue",
        ["worker tasks:send", "worker tasks:send -d shop --queue emails --concurrency 8"],
        "By default it uses the queue that the function's module has opened. SIGTERM or SIGINT "
        "lets the running jobs finish, and a second signal releases them.",
    )
    add, source = parser.add_argument, parser.add_mutually_exclusive_group().add_argument
    add("handler", metavar="MODULE:FUNCTION", help="function or async function that takes a job")
    source("--queue", metavar="NAME", help="open or create this queue, with -d or --connect")
    source(
        "--queue-from",
        metavar="MODULE:NAME",
        help="use this queue object, or the one that this function returns",
    )
    add("--topic", action="append", metavar="NAME", help="claim only from this topic (repeatable)")
    add("--concurrency", type=int, default=1, metavar="N", help="run N jobs at once (default: 1)")
    add(
        "--grace",
        type=float,
        metavar="SECONDS",
        help="release the jobs that are still running this long after a signal",
    )
    add(
        "--log-level",
        default="info",
        metavar="LEVEL",
        help=f"{', '.join(LOG_LEVELS)}, unless the module configures logging (default: info)",
        **one_of(LOG_LEVELS),
    )
    add_database(parser, DEFAULT_MODE)


def run_worker(options: argparse.Namespace) -> int:
    _check(options)
    delegate_ownership()  # before the module can open a directory
    sys.path.insert(0, os.getcwd())
    exits = signal.getsignal(signal.SIGTERM)
    handler = _when_available(partial(_imported, options.handler))
    if not callable(handler):
        raise InputError(f"{options.handler} must be a function, got {type(handler).__name__}")
    logging.basicConfig(
        level=options.log_level.upper(), format="%(asctime)s %(levelname)s %(message)s"
    )

    def work(queue: Any) -> Any:
        if signal.getsignal(signal.SIGTERM) is exits:  # it would end the running jobs
            signal.signal(signal.SIGTERM, signal.SIG_DFL)
        return queue.work(
            handler, topics=options.topic, concurrency=options.concurrency, grace=options.grace
        )

    with ExitStack() as stack:
        if options.queue is None:
            source = _when_available(partial(_imported_queue, options))
        else:
            db = stack.enter_context(_when_available(partial(_open, options)))
            source = _when_available(partial(db.queue, options.queue))
        if is_async(handler):
            import asyncio  # slow to import

            asyncio.run(_work_in_loop(options, source, work))
        elif is_async(source):
            raise InputError(f"{options.handler} must be async, because {options.queue_from} is")
        else:
            work(_checked_queue(options, source))
    return 0


def _check(options: argparse.Namespace) -> None:
    """Reject invalid options before anything is created."""
    check_minimum("--concurrency", options.concurrency, 1)
    duration("--grace", options.grace or 0)
    checked_topics(options.topic)
    if options.queue is None and (options.data_dir or options.connect):
        raise InputError("-d and --connect require --queue NAME")


def _when_available(call: Callable[[], T]) -> T:
    """A worker may start before its server. A signal ends the wait."""
    outage = Outage("open the queue")
    while True:
        try:
            return call()
        except UnavailableError as error:
            time.sleep(outage.delay_after(error))


def _open(options: argparse.Namespace) -> VelocityDB:
    if address_of_server(options) is not None:
        return connect_to(options, create=True)
    return VelocityDB(Settings(options).config(storage_mode=DEFAULT_MODE, share=True))


def _imported(reference: str) -> Any:
    module, _, name = reference.partition(":")
    if not all(part.isidentifier() for part in f"{module}.{name}".split(".")):
        raise InputError(f"expected MODULE:NAME, such as tasks:send, got {reference!r:.80}")
    with _loading(reference):
        return pkgutil.resolve_name(reference)


@contextmanager
def _loading(reference: str) -> Iterator[None]:
    """Report an error, with its traceback if it comes from the user's code."""
    try:
        yield
    except VelocityError:
        raise
    except Exception as error:
        *_, (frame, _) = traceback.walk_tb(error.__traceback__)
        if not frame.f_globals.get("__name__", "").startswith(("importlib", "pkgutil")):
            traceback.print_exc()
        raise InputError(f"cannot load {reference}: {error}") from None


def _imported_queue(options: argparse.Namespace) -> Any:
    """Return the user's queue, or the async function that opens it."""
    if options.queue_from is not None:
        source = _imported(options.queue_from)
        with _loading(options.queue_from):
            return source() if callable(source) and not is_async(source) else source
    module = options.handler.partition(":")[0]
    # Not isinstance, which would evaluate lazy proxies.
    queues = {each for each in vars(sys.modules[module]).values() if issubclass(type(each), Queue)}
    if len(queues) != 1:
        raise InputError(
            f"module {module} must have one queue among its variables, got {len(queues)}. Pass "
            "--queue NAME or --queue-from MODULE:NAME"
        )
    return queues.pop()


def _checked_queue(options: argparse.Namespace, queue: Any) -> Queue:
    if not isinstance(queue, Queue):
        raise InputError(
            f"{options.queue_from} must be a queue or return one, got {type(queue).__name__}"
        )
    return queue


async def _work_in_loop(
    options: argparse.Namespace, source: Any, work: Callable[[Any], Any]
) -> None:
    import asyncio

    from velocity.py.aio.database import AsyncVelocityDB
    from velocity.py.aio.queue import AsyncQueue
    from velocity.py.runtime.runner import Runner

    outage = Outage("open the queue")
    while is_async(source):
        try:
            with _loading(options.queue_from):
                source = await source()
        except UnavailableError as error:
            await asyncio.sleep(outage.delay_after(error))
    if isinstance(source, AsyncQueue):
        await work(source)
        return
    async with AsyncVelocityDB(_checked_queue(options, source)._db, Runner()) as db:
        await work(db._async_queue(source))
