"""The queue command, and its actions that only read."""

import argparse
import sys
import time
from collections import defaultdict
from collections.abc import Mapping, Sequence
from contextlib import closing
from datetime import datetime
from itertools import islice
from typing import Any

from velocity.py.api.queue.info import JobInfo
from velocity.py.api.queue.listing import ALL
from velocity.py.api.queue.queue import Queue
from velocity.py.monitoring.queues import STATES, describe_queues, queue_figures, valid_jobs
from velocity.py.tools.cli.common.console import print_notice
from velocity.py.tools.cli.common.database import open_database
from velocity.py.tools.cli.common.options import add_command, add_database, add_json, check_minimum
from velocity.py.tools.cli.common.table import on_terminal, one_line, print_table
from velocity.py.tools.cli.data import queue_changes
from velocity.py.tools.cli.data.queries import TABLE_LIMIT
from velocity.py.tools.cli.data.queue_parts import (
    add_action,
    add_topic,
    dead_jobs,
    print_json,
    queue_of,
)
from velocity.py.tools.console.queues.jobs import as_text, describe_job, existing
from velocity.py.tools.console.queues.throughput import OUTCOMES, Meter
from velocity.py.tools.formats.errors import InputError

METER_INTERVAL = 0.1  # seconds
PAGE = 1000  # jobs that a listing without a limit reads at once
FIGURES = (*STATES, "oldest_age")


def add_commands(commands: Any) -> None:
    parser = add_command(
        commands,
        "queue",
        None,
        "inspect and administer job queues",
        ["queue -d shop", "queue dead -d shop emails"],
        "Without an action, it lists the queues. Each action accepts -d, --connect and --json.",
    )
    parser.set_defaults(on_database=True)
    parser.default_command = "list"
    actions = parser.add_commands("action", help="the action to run (default: list)")

    summary = "list the queues with their job counts and the age of the oldest ready job"
    parser = add_command(actions, "list", run_list, summary, ["queue list -d shop --json"])
    add_database(parser)
    add_json(parser, "output one JSON line per queue")

    parser = add_action(actions, "show", run_show, "show the job counts of a queue by topic")
    add_topic(parser, "show only this topic")
    parser.add_argument(
        "--measure", type=int, metavar="SECONDS", help="also measure the throughput for this long"
    )
    add_json(parser, "output one JSON line per topic")

    parser = add_action(actions, "jobs", run_jobs, "list jobs by state", "--state held")
    parser.add_argument("--state", choices=STATES, help="list only the jobs in this state")
    add_topic(parser, "list only the jobs of this topic")
    parser.add_argument(
        "--limit",
        type=int,
        metavar="N",
        help=f"list at most N jobs (by default {TABLE_LIMIT} in a table, otherwise all)",
    )
    parser.add_argument("--after", metavar="CURSOR", help="continue after the job with this cursor")
    add_json(parser, "output one JSON line per job, with its body")

    summary = "show a job with its body and traceback"
    parser = add_action(actions, "job", run_job, summary, "welcome-ada")
    parser.add_argument("id", help="id of the job")
    add_json(parser)

    parser = add_action(actions, "dead", run_dead, "list dead jobs and their errors, oldest first")
    add_topic(parser, "list only the jobs of this topic")
    parser.add_argument("--limit", type=int, metavar="N", help="list at most N jobs")
    add_json(parser, "output one JSON line per job, with its body")

    parser = add_action(actions, "schedules", run_schedules, "list the recurring jobs")
    add_json(parser, "output one JSON line per schedule")

    add_json(add_action(actions, "settings", run_settings, "show the stored settings"))
    queue_changes.add_actions(actions)


def run_list(options: argparse.Namespace) -> int:
    with open_database(options, read_only=True) as db:
        queues = describe_queues(db, db.list_queues())
    failed = [each for each in queues if "error" in each]
    if options.json:
        print_json(queues)
    elif queues or not on_terminal():
        rows = [[each["name"], *_cells(each)] for each in queues if "error" not in each]
        _print_rows(["queue", *FIGURES], rows)
    else:
        print("no queues")
    for each in [] if options.json else queues:
        _report_pauses(each["name"], "paused" in each, each.get("paused_topics", []))
    for each in failed:
        print_notice(one_line(f"velocity queue: cannot read {each['name']!r}: {each['error']}"))
    return 1 if failed else 0


def _report_pauses(name: str, is_paused: bool, topics: Sequence[str]) -> None:
    for part in [""] if is_paused else [f"topic {topic!r} of " for topic in topics]:
        print_notice(f"velocity queue: {part}queue {name!r} is paused")


def run_show(options: argparse.Namespace) -> int:
    if options.measure is not None and not 1 <= options.measure <= 3600:
        raise InputError(f"--measure must be from 1 to 3600, got {options.measure}")
    outcomes = OUTCOMES if options.measure else ()
    with open_database(options, read_only=True) as db:
        queue = queue_of(db, options.queue)
        rates = _throughput(queue, options.measure) if options.measure else {}
        is_paused, paused = queue.paused(), queue.paused_topics()
        if options.topic is None:
            names = sorted({*queue.topics(), *paused, *(topic for topic, _ in rates)})
        else:
            names = [options.topic]
        topics: list[dict[str, Any]] = [
            {"topic": name, **queue_figures(queue, name)}
            | {outcome: rates.get((name, outcome), 0.0) for outcome in outcomes}
            | ({"paused": True} if is_paused or name in paused else {})
            for name in names
        ]
    rows = [[t["topic"], *_cells(t), *(f"{t[each]:.1f}/s" for each in outcomes)] for t in topics]
    _print(options, topics, ["topic", *FIGURES, *outcomes], rows, "no jobs")
    if not options.json:
        _report_pauses(options.queue, is_paused, [name for name in names if name in paused])
    return 0


def _throughput(queue: Queue, seconds: int) -> dict[tuple[str, str], float]:
    """Return the attempts per second, by topic and outcome."""
    totals: dict[tuple[str, str], float] = defaultdict(float)
    with closing(Meter(queue)) as meter:
        began, elapsed, is_estimate = meter.time, 0.0, False
        while elapsed < seconds:
            time.sleep(METER_INTERVAL)
            reading, elapsed = meter.read(), meter.time - began
            is_estimate |= reading.is_estimate
            for key, count in reading.counts.items():
                totals[key] += count
    if is_estimate:
        print_notice("velocity queue: the throughput is estimated from a part of the changes")
    return {key: count / elapsed for key, count in totals.items()}


def run_jobs(options: argparse.Namespace) -> int:
    if (limit := options.limit) is not None:
        check_minimum("--limit", limit, 1)
    elif on_terminal() and not options.json:
        limit = TABLE_LIMIT
    size, after = min(limit or PAGE, ALL), options.after
    with open_database(options, read_only=True) as db:
        queue = queue_of(db, options.queue)
        while True:
            with valid_jobs():
                found = queue.list(options.state, options.topic, size + 1, after=after)
            _print_jobs(options, found[:size])
            if len(found) <= size:
                return 0
            after = found[size - 1].cursor
            if limit is not None:
                print_notice(f"velocity queue: for more jobs, pass --after {after}")
                return 0


def _print_jobs(options: argparse.Namespace, found: Sequence[JobInfo]) -> None:
    jobs = [describe_job(job) for job in found]
    names = ["id", "state", "topic", "task", "attempts", "due", "worker", "error"]
    if on_terminal():
        names = [name for name in names if any(job[name] is not None for job in jobs)]
    _print(options, jobs, names, [[_cell(job[name]) for name in names] for job in jobs], "no jobs")


def run_job(options: argparse.Namespace) -> int:
    with open_database(options, read_only=True) as db:
        job = describe_job(existing(queue_of(db, options.queue), options.id))
    if options.json:
        print_json([job])
        return 0
    for name, value in job.items():
        if name not in ("cursor", "traceback") and value is not None:
            print(f"{name}: {one_line(_cell(value))}")
    for line in as_text(job["traceback"]).splitlines():
        print(one_line(line))
    return 0


def run_schedules(options: argparse.Namespace) -> int:
    with open_database(options, read_only=True) as db:
        found = [vars(each) for each in queue_of(db, options.queue).schedules()]
    names = ["name", "topic", "every", "cron", "timezone", "due", "error", "overlap"]
    rows = [[_cell(each[name]) for name in names] for each in found]
    _print(options, found, names, rows, "no schedules")
    return 0


def run_settings(options: argparse.Namespace) -> int:
    with open_database(options, read_only=True) as db:
        settings = queue_of(db, options.queue).settings()
    rows = [[name, _cell(value) or "no limit"] for name, value in settings.items()]
    _print(options, [settings], ["setting", "value"], rows, "no stored settings")
    return 0


def run_dead(options: argparse.Namespace) -> int:
    if options.limit is not None:
        check_minimum("--limit", options.limit, 1)
    with open_database(options, read_only=True) as db:
        found = dead_jobs(queue_of(db, options.queue), options.topic)
        jobs = list(islice(found, options.limit and min(options.limit, sys.maxsize)))
    rows = [list(map(_cell, (j.id, j.topic, j.attempts, j.due, j.error))) for j in jobs]
    names = ["id", "topic", "attempts", "died", "error"]
    _print(options, [vars(job) for job in jobs], names, rows, "no dead jobs")
    return 0


def _cell(value: Any) -> str:
    return f"{value:%Y-%m-%dT%H:%M:%SZ}" if isinstance(value, datetime) else as_text(value)


def _cells(figures: Mapping[str, Any]) -> list[str]:
    return [*(str(figures[state]) for state in STATES), f"{figures['oldest_age']:.1f}s"]


def _print(
    options: argparse.Namespace,
    records: Sequence[Mapping[str, Any]],
    names: Sequence[str],
    rows: Sequence[Sequence[str]],
    if_empty: str,
) -> None:
    if options.json:
        print_json(records)
    elif rows or not on_terminal():
        _print_rows(names, rows)
    else:
        print(if_empty)


def _print_rows(names: Sequence[str], rows: Sequence[Sequence[str]]) -> None:
    """Print a table on a terminal, and otherwise lines that no terminal's width truncates."""
    if on_terminal():
        print_table([name.replace("_", " ") for name in names], rows)
        return
    for first, *cells in rows:
        named = [f"{name}={cell}" for name, cell in zip(names[1:], cells, strict=True)]
        print("\t".join(map(one_line, [first, *named])))
