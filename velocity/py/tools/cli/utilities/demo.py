"""The demo command, which runs velocity.py.tools.demo."""

import argparse
import sys
from contextlib import redirect_stdout
from typing import Any

from velocity.py.tools.cli.common.options import (
    DEFAULT_MODE,
    add_command,
    add_json,
    add_mode,
    check_minimum,
)
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.json_text import dump_json

JOBS, WORKERS = 100_000, 4


def add_commands(commands: Any) -> None:
    parser = add_command(
        commands,
        "demo",
        run,
        "demonstrate crash recovery with a job scheduler",
        ["demo --jobs 1000"],
        "Kills the scheduler with SIGKILL when half of the jobs are done, restarts it, and checks "
        "that no job was lost and each ran exactly once. Exits with 1 if a check fails.",
    )
    parser.add_argument(
        "--jobs", type=int, metavar="N", help=f"number of jobs to generate (default: {JOBS:,})"
    )
    parser.add_argument(
        "--trace",
        metavar="FILE",
        help="read the jobs from a Standard Workload Format trace, plain or gzip",
    )
    parser.add_argument(
        "--workers",
        type=int,
        default=WORKERS,
        metavar="N",
        help=f"number of worker threads (default: {WORKERS})",
    )
    parser.add_argument(
        "--keep", metavar="DIR", help="keep the database in this new or empty directory"
    )
    add_mode(parser, "--mode")
    add_json(parser, "output the result as one JSON object, and progress on standard error")


def run(options: argparse.Namespace) -> int:
    from velocity.py.tools.demo.jobs import TraceError  # these are slow to import
    from velocity.py.tools.demo.scheduler import Demo

    check_minimum("--workers", options.workers, 1)
    if options.jobs is not None:
        check_minimum("--jobs", options.jobs, 2)
    demo = Demo(
        jobs=options.jobs if options.jobs or options.trace else JOBS,
        trace=options.trace,
        workers=options.workers,
        mode=options.storage_mode or DEFAULT_MODE,
        keep=options.keep,
    )
    try:
        if not options.json:
            return demo.run()
        with redirect_stdout(sys.stderr):
            code = demo.run()
        print(dump_json(demo.facts))
        return code
    except TraceError as error:
        raise InputError(str(error)) from None
