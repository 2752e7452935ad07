"""The parts that the actions of the queue command share."""

import json
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from velocity._core.errors import NotFoundError
from velocity._core.suggestions import similar
from velocity.py.api.database import VelocityDB
from velocity.py.api.queue.adoption import holds_jobs
from velocity.py.api.queue.arguments import checked_topic
from velocity.py.api.queue.catalog import LOCKS
from velocity.py.api.queue.info import JobInfo
from velocity.py.api.queue.queue import Queue
from velocity.py.tools.cli.common.arguments import Parser
from velocity.py.tools.cli.common.options import add_command, add_database
from velocity.py.tools.formats.json_text import dump_json


def add_action(actions: Any, name: str, run: Any, summary: str, example_end: str = "") -> Parser:
    """Register an action that works on one queue."""
    example = f"queue {name} -d shop emails {example_end}".strip()
    parser = add_command(actions, name, run, summary, [example])
    add_database(parser)
    parser.add_argument("queue", help="queue name")
    return parser


def add_topic(parser: Parser, help: str) -> None:
    parser.add_argument("--topic", metavar="TOPIC", help=help)


def queue_of(db: VelocityDB, name: str) -> Queue:
    """Return the queue without creating it. Raises NotFoundError."""
    names = db.list_queues()
    if name not in names and not _has_imported_jobs(db, name):
        near = similar(name, names)
        remedy = None if near else "Run 'velocity queue' to list the queues"
        raise NotFoundError(f"queue {name!r:.80} does not exist", suggestions=near, remedy=remedy)
    return db.queue(name, create=False)


def _has_imported_jobs(db: VelocityDB, name: str) -> bool:
    """Such a collection is listed as a queue only once it has been opened as one."""
    return name != LOCKS and name in db and holds_jobs(db[name])


def dead_jobs(queue: Queue, topic: str | None) -> Iterator[JobInfo]:
    """A job whose last lease has expired is dead, but its document is held until the next claim."""
    candidates: dict[str, Any] = {"state": {"$in": ["dead", "held"]}}
    if topic is not None:
        candidates["topic"] = checked_topic(topic)
    for document in queue.jobs.find(candidates, sort="due", fields=["due"]):
        if (job := queue.get(document.id)) is not None and job.state == "dead":
            yield job


def print_json(records: Sequence[Mapping[str, Any]]) -> None:
    """JSON allows some control characters in strings. Escape those, too."""
    for line in map(dump_json, records):
        print("".join(c if c.isprintable() else json.dumps(c)[1:-1] for c in line))
