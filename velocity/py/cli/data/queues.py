"""The queue command: lists job queues and dead jobs, and revives, cancels and purges jobs."""

from __future__ import annotations

import argparse
import json
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import islice
from typing import Any

from velocity._core.errors import NotFoundError
from velocity._core.suggestions import similar
from velocity.py.api.database import VelocityDB
from velocity.py.api.queue.arguments import checked_topic
from velocity.py.api.queue.info import JobInfo
from velocity.py.api.queue.queue import Queue
from velocity.py.cli.common.arguments import Parser
from velocity.py.cli.common.console import confirm, print_notice
from velocity.py.cli.common.database import open_database
from velocity.py.cli.common.numbers import counted
from velocity.py.cli.common.options import add_command, add_database, add_json, check_minimum
from velocity.py.cli.common.table import on_terminal, one_line, print_table
from velocity.py.cli.common.values import print_result
from velocity.py.cli.common.writing import open_for_writing
from velocity.py.formats.errors import InputError
from velocity.py.formats.json_text import dump_json
from velocity.py.monitoring.queues import STATES, describe_queues, queue_figures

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
    actions = parser.add_commands("action", help="the action to run (list by default)")

    summary = "list the queues with their job counts and the age of the oldest ready job"
    parser = add_command(actions, "list", run_list, summary, ["queue list -d shop --json"])
    add_database(parser)
    add_json(parser, "output one JSON line per queue")

    parser = _add_action(actions, "show", run_show, "show the job counts of a queue by topic")
    _add_topic(parser, "show only this topic")
    add_json(parser, "output one JSON line per topic")

    parser = _add_action(actions, "dead", run_dead, "list dead jobs and their errors, oldest first")
    _add_topic(parser, "list only the jobs of this topic")
    parser.add_argument("--limit", type=int, metavar="N", help="list at most N jobs")
    add_json(parser, "output one JSON line per job, with its body")

    parser = _add_action(actions, "revive", run_revive, "make dead jobs ready again", "--all")
    parser.add_argument("ids", nargs="*", default=[], metavar="id", help="id of a dead job")
    parser.add_argument("--all", action="store_true", help="revive all dead jobs")
    _add_topic(parser, "with --all, revive only the jobs of this topic")
    add_json(parser)

    summary = "remove delayed, ready or dead jobs by their ids"
    parser = _add_action(actions, "cancel", run_cancel, summary, "welcome-ada")
    parser.add_argument("ids", nargs="+", metavar="id", help="id of a job")
    add_json(parser)

    parser = _add_action(actions, "purge", run_purge, "remove all delayed and ready jobs", "--yes")
    _add_topic(parser, "remove only the jobs of this topic")
    parser.add_argument("--yes", action="store_true", help="do not ask for confirmation")
    add_json(parser)


def _add_action(actions: Any, name: str, run: Any, summary: str, example_end: str = "") -> Parser:
    """Register an action that works on one queue."""
    example = f"queue {name} -d shop emails {example_end}".strip()
    parser = add_command(actions, name, run, summary, [example])
    add_database(parser)
    parser.add_argument("queue", help="queue name")
    return parser


def _add_topic(parser: Parser, help: str) -> None:
    parser.add_argument("--topic", metavar="TOPIC", help=help)


def _queue_of(db: VelocityDB, name: str) -> Queue:
    """Return the queue without creating it. Raises NotFoundError."""
    if name not in (names := db.list_queues()):
        near = similar(name, names)
        remedy = None if near else "Run 'velocity queue' to list the queues"
        raise NotFoundError(f"queue {name!r:.80} does not exist", suggestions=near, remedy=remedy)
    return db.queue(name, create=False)


# --- inspection ---


def run_list(options: argparse.Namespace) -> int:
    with open_database(options, read_only=True) as db:
        queues = describe_queues(db, db.list_queues())
    failed = [each for each in queues if "error" in each]
    if options.json:
        _print_json(queues)
    elif queues or not on_terminal():
        rows = [[each["name"], *_cells(each)] for each in queues if "error" not in each]
        _print_rows(["queue", *FIGURES], rows)
    else:
        print("no queues")
    for each in failed:
        print_notice(one_line(f"velocity queue: cannot read {each['name']!r}: {each['error']}"))
    return 1 if failed else 0


def run_show(options: argparse.Namespace) -> int:
    with open_database(options, read_only=True) as db:
        queue = _queue_of(db, options.queue)
        names = queue.jobs.distinct("topic") if options.topic is None else [options.topic]
        topics = [{"topic": name, **queue_figures(queue, name)} for name in names]
    if options.json:
        _print_json(topics)
    elif topics or not on_terminal():
        _print_rows(["topic", *FIGURES], [[each["topic"], *_cells(each)] for each in topics])
    else:
        print("no jobs")
    return 0


def run_dead(options: argparse.Namespace) -> int:
    if options.limit is not None:
        check_minimum("--limit", options.limit, 1)
    with open_database(options, read_only=True) as db:
        found = _dead_jobs(_queue_of(db, options.queue), options.topic)
        jobs = list(islice(found, options.limit and min(options.limit, sys.maxsize)))
    if options.json:
        _print_json([vars(job) for job in jobs])
    elif jobs or not on_terminal():
        rows = [
            [job.id, job.topic, str(job.attempts), f"{job.due:%Y-%m-%dT%H:%M:%SZ}", _error(job)]
            for job in jobs
        ]
        _print_rows(["id", "topic", "attempts", "died", "error"], rows)
    else:
        print("no dead jobs")
    return 0


def _dead_jobs(queue: Queue, topic: str | None) -> Iterator[JobInfo]:
    """A job whose last lease has expired is dead, but its document is held until the next claim."""
    candidates: dict[str, Any] = {"state": {"$in": ["dead", "held"]}}
    if topic is not None:
        candidates["topic"] = checked_topic(topic)
    for document in queue.jobs.find(candidates, "due", fields=["due"]):
        if (job := queue.get(document.id)) is not None and job.state == "dead":
            yield job


def _error(job: JobInfo) -> str:
    if job.error is None:
        return ""
    return job.error if isinstance(job.error, str) else dump_json(job.error)


def _cells(figures: Mapping[str, Any]) -> list[str]:
    return [*(str(figures[state]) for state in STATES), f"{figures['oldest_age']:.1f}s"]


def _print_rows(names: Sequence[str], rows: Sequence[Sequence[str]]) -> None:
    """Print a table on a terminal, and otherwise lines that no terminal's width truncates."""
    if on_terminal():
        print_table([name.replace("_", " ") for name in names], rows)
        return
    for first, *cells in rows:
        named = [f"{name}={cell}" for name, cell in zip(names[1:], cells, strict=True)]
        print("\t".join(map(one_line, [first, *named])))


def _print_json(records: Sequence[Mapping[str, Any]]) -> None:
    """JSON allows some control characters in strings. Escape those, too."""
    for line in map(dump_json, records):
        print("".join(c if c.isprintable() else json.dumps(c)[1:-1] for c in line))


# --- administration ---


def run_revive(options: argparse.Namespace) -> int:
    if bool(options.ids) == options.all:
        raise InputError("pass either the ids of dead jobs or --all")
    if options.topic is not None and not options.all:
        raise InputError("--topic requires --all")
    with open_for_writing(options) as db:
        queue = _queue_of(db, options.queue)
        ids = options.ids or [job.id for job in _dead_jobs(queue, options.topic)]
        return _change_each(options, queue, ids, queue.revive, "revived")


def run_cancel(options: argparse.Namespace) -> int:
    with open_for_writing(options) as db:
        queue = _queue_of(db, options.queue)
        return _change_each(options, queue, options.ids, queue.cancel, "cancelled")


def _change_each(
    options: argparse.Namespace,
    queue: Queue,
    ids: Sequence[str],
    change: Callable[[str], bool],
    outcome: str,
) -> int:
    """Change the jobs that allow it, and report the others. Return the exit code."""
    queue.jobs.get_many(options.ids)  # raises for an invalid id, before any change
    unique = list(dict.fromkeys(ids))
    skipped = [id for id in unique if not change(id)]
    for id in skipped:
        reason = "does not exist" if (job := queue.get(id)) is None else f"is {job.state}"
        print_notice(f"velocity queue: job {id!r} {reason}, so it was not {outcome}")
    count = len(unique) - len(skipped)
    if options.json:
        _print_json([{outcome: count, "skipped": skipped}])
    else:
        print(f"{outcome} {counted(count, 'jobs')}")
    return 1 if skipped else 0


def run_purge(options: argparse.Namespace) -> int:
    with open_for_writing(options) as db:
        queue = _queue_of(db, options.queue)
        if not options.yes:
            counts = queue.counts(options.topic)
            jobs = counted(counts["delayed"] + counts["ready"], "delayed or ready jobs")
            confirm(f"remove {jobs} from {queue.name!r}?", "removed")
        count = queue.purge(options.topic)
    print_result(options, {"purged": count}, f"purged {counted(count, 'jobs')}")
    return 0
