"""The actions of the queue command that write."""

import argparse
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from velocity._core.plurals import counted
from velocity.py.api.queue.arguments import checked_topic
from velocity.py.api.queue.queue import Queue
from velocity.py.tools.cli.common.console import confirm, print_notice
from velocity.py.tools.cli.common.options import add_json
from velocity.py.tools.cli.common.values import print_result
from velocity.py.tools.cli.common.writing import open_for_writing
from velocity.py.tools.cli.data.queue_parts import (
    add_action,
    add_topic,
    dead_jobs,
    print_json,
    queue_of,
)
from velocity.py.tools.console.queues.jobs import CANCELLABLE, outlines
from velocity.py.tools.formats.errors import InputError


def add_actions(actions: Any) -> None:
    parser = add_action(actions, "revive", run_revive, "make dead jobs ready again", "--all")
    parser.add_argument("ids", nargs="*", default=[], metavar="id", help="id of a dead job")
    parser.add_argument("--all", action="store_true", help="revive all dead jobs")
    add_topic(parser, "with --all, revive only the jobs of this topic")
    add_json(parser)

    summary = "cancel jobs by their ids, or all that are in one state"
    parser = add_action(actions, "cancel", run_cancel, summary, "welcome-ada")
    parser.add_argument("ids", nargs="*", default=[], metavar="id", help="id of a job")
    parser.add_argument("--running", action="store_true", help="also cancel jobs that are held")
    parser.add_argument("--state", choices=CANCELLABLE, help="cancel all jobs in this state")
    add_topic(parser, "with --state, cancel only the jobs of this topic")
    parser.add_argument("--yes", action="store_true", help="do not ask for confirmation")
    add_json(parser)

    for name, summary in (("pause", "stop all claims of jobs"), ("resume", "end a pause")):
        parser = add_action(actions, name, partial(run_pause, name == "pause"), summary)
        parser.add_argument(
            "--topic", action="append", default=[], help=f"{name} only this topic (repeatable)"
        )
        add_json(parser)

    parser = add_action(actions, "purge", run_purge, "remove all delayed and ready jobs", "--yes")
    add_topic(parser, "remove only the jobs of this topic")
    parser.add_argument("--yes", action="store_true", help="do not ask for confirmation")
    add_json(parser)


def run_revive(options: argparse.Namespace) -> int:
    if bool(options.ids) == options.all:
        raise InputError("pass either the ids of dead jobs or --all")
    if options.topic is not None and not options.all:
        raise InputError("--topic requires --all")
    with open_for_writing(options) as db:
        queue = queue_of(db, options.queue)
        ids = options.ids or [job.id for job in dead_jobs(queue, options.topic)]
        return _change_each(options, queue, ids, queue.revive, "revived")


def run_cancel(options: argparse.Namespace) -> int:
    ids, state = options.ids, options.state
    if bool(ids) == bool(state):
        raise InputError("exactly one of these is required: ids of jobs, or --state")
    if options.topic is not None and not state:
        raise InputError("--topic requires --state")
    with open_for_writing(options) as db:
        queue = queue_of(db, options.queue)
        if state:  # the count ends the listing even while jobs are being added
            count = queue.counts(options.topic)[state]
            ids = [job.id for job in outlines(queue, state, options.topic, count)]
            if not options.yes:
                jobs = counted(len(ids), f"{state} jobs")
                confirm(f"cancel {jobs} of {queue.name!r}?", "changed")
        cancel = partial(queue.cancel, running=options.running or state == "held")
        return _change_each(options, queue, ids, cancel, "cancelled")


def run_pause(pauses: bool, options: argparse.Namespace) -> int:
    topics: list[str | None] = [checked_topic(each) for each in dict.fromkeys(options.topic)]
    with open_for_writing(options) as db:
        queue = queue_of(db, options.queue)
        for topic in topics or [None]:
            (queue.pause if pauses else queue.resume)(topic)
    scope = counted(len(topics), "topics") if topics else f"queue {options.queue!r}"
    print_result(options, {"paused": pauses}, f"{'paused' if pauses else 'resumed'} {scope}")
    return 0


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
        print_json([{outcome: count, "skipped": skipped}])
    else:
        print(f"{outcome} {counted(count, 'jobs')}")
    return 1 if skipped else 0


def run_purge(options: argparse.Namespace) -> int:
    with open_for_writing(options) as db:
        queue = queue_of(db, options.queue)
        if not options.yes:
            counts = queue.counts(options.topic)
            jobs = counted(counts["delayed"] + counts["ready"], "delayed or ready jobs")
            confirm(f"remove {jobs} from {queue.name!r}?", "removed")
        count = queue.purge(options.topic)
    print_result(options, {"purged": count}, f"purged {counted(count, 'jobs')}")
    return 0
