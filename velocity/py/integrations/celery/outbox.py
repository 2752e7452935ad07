"""Outbox: collects the messages that Celery publishes, so that a transaction can enqueue them."""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any

from kombu.exceptions import OperationalError

import velocity
from velocity.py.integrations.celery import task_writes
from velocity.py.integrations.celery.storage import MESSAGES
from velocity.py.integrations.celery.task_writes import Write

OUTAGES = velocity.UnavailableError, OperationalError  # a publish with retries raises the second

_current: ContextVar[Outbox | None] = ContextVar("velocity_outbox", default=None)


class Outbox:
    """Messages for one database. Those for any other broker are published as usual."""

    def __init__(self, db: velocity.VelocityDB) -> None:
        self.db = db
        self.jobs: list[dict[str, Any]] = []  # the arguments of Queue.put

    @contextmanager
    def collecting(self) -> Iterator[None]:
        token = _current.set(self)
        try:
            yield
        finally:
            _current.reset(token)

    def enqueue(self, tx: velocity.Transaction) -> None:
        for job in self.jobs:
            tx.enqueue(self.db.queue(MESSAGES), **job)


def publish(db: velocity.VelocityDB, messages: velocity.Queue, job: dict[str, Any]) -> None:
    """Put a job, unless an outbox is collecting the messages for this database."""
    outbox = _current.get()
    if outbox is not None and outbox.db is db:
        outbox.jobs.append(job)
    else:
        write = Write(lambda: messages.put(**job), lambda tx: tx.enqueue(messages, **job))
        task_writes.apply(db, write)
