"""The worker command: runs a function of the user's for each job of a queue."""

import argparse
import math
import sys
from typing import Any

from velocity.py.api.queue.arguments import checked_topics, duration
from velocity.py.api.queue.worker import CONCURRENCY_MAX
from velocity.py.supervisor.supervisor import Plan, Supervisor
from velocity.py.tools.cli.common.arguments import one_of
from velocity.py.tools.cli.common.options import add_command, add_database, check_minimum
from velocity.py.tools.cli.serving import worker_child
from velocity.py.tools.formats.errors import InputError

LOG_LEVELS = ["info", "warning", "error"]
PROCESSES_MAX = 256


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
    add(
        "--processes",
        type=int,
        default=1,
        metavar="N",
        help="run handlers in N child processes (default: 1)",
    )
    add(
        "--concurrency",
        type=int,
        default=1,
        metavar="N",
        help="run N jobs at once in each process (default: 1)",
    )
    add(
        "--grace",
        type=float,
        metavar="SECONDS",
        help="end the handlers that still run this long after a signal, and release their jobs",
    )
    add(
        "--log-level",
        default="info",
        metavar="LEVEL",
        help=f"{', '.join(LOG_LEVELS)}, unless the module configures logging (default: info)",
        **one_of(LOG_LEVELS),
    )
    add_database(parser, worker_child.DEFAULT_MODE)


def run_worker(options: argparse.Namespace) -> int:
    _check(options)
    worker_child.configure_logging(options)
    passed = {name: value for name, value in vars(options).items() if name != "run"}
    plan = Plan(
        module=worker_child.__name__,
        settings={"options": passed, "argv": sys.argv},
        processes=options.processes,
        concurrency=options.concurrency,
        grace=math.inf if options.grace is None else options.grace,
    )
    return Supervisor(plan).run()


def _check(options: argparse.Namespace) -> None:
    """Reject invalid options before anything is created."""
    for flag, count, most in (
        ("--processes", options.processes, PROCESSES_MAX),
        ("--concurrency", options.concurrency, CONCURRENCY_MAX),
    ):
        check_minimum(flag, count, 1)
        if count > most:
            raise InputError(f"{flag} must be at most {most:,}, got {count}")
    duration("--grace", options.grace or 0)
    checked_topics(options.topic)
    if options.queue is None and (options.data_dir or options.connect):
        raise InputError("-d and --connect require --queue NAME")
