"""demo: the command in front of velocity.py.demo."""

from __future__ import annotations

import argparse
import sys
from contextlib import redirect_stdout
from typing import Any

from velocity.py.cli.common.errors import InputError
from velocity.py.cli.common.json_text import dump_json
from velocity.py.cli.common.options import DEFAULT_MODE, add_command, add_json, add_mode
from velocity.py.demo.jobs import TraceError
from velocity.py.demo.scheduler import Demo

JOBS, WORKERS = 100_000, 4


def add_commands(commands: Any) -> None:
    help = "run a job scheduler on a durable database, kill it half way, prove nothing was lost"
    parser = add_command(commands, "demo", run, help)
    parser.add_argument("--jobs", type=int, metavar="N", help=f"jobs to make (default: {JOBS:,})")
    parser.add_argument("--trace", metavar="FILE", help="jobs from a trace in SWF, gzip or plain")
    parser.add_argument("--workers", type=int, default=WORKERS, metavar="N", help="worker threads")
    parser.add_argument("--keep", metavar="DIR", help="keep the database in this new directory")
    add_mode(parser, "--mode")
    add_json(parser, "print one JSON object; what is going on goes to standard error")


def run(options: argparse.Namespace) -> int:
    if options.workers < 1:
        raise InputError(f"--workers: {options.workers} is below 1")
    if options.jobs is not None and options.jobs < 2:
        raise InputError(f"--jobs: {options.jobs} is below 2")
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
