"""Observes the commands that the driver sends, which its errors do not reveal."""

import threading
import time
from typing import NamedTuple

from pymongo import monitoring

from velocity.py.mongodb.client.read_time import note_time
from velocity.py.mongodb.client.transfer import count_batch

_OPERATIONS = "admin.$cmd.aggregate"  # the cursor of $currentOp, which has no documents


class Running(NamedTuple):
    """A command that has no reply yet, and the monotonic time at which it was sent."""

    event: monitoring.CommandStartedEvent
    since: float


class ThreadCommands(threading.local):
    """The commands of the current thread.

    Attributes:
        sent: The number of commands that it has begun to send, including the driver's retries.
        refused: The number of those that the server reported to have written nothing.
        received: The number of documents in the replies of their cursors.
        last: The name of the last command or, for a pipeline, of its first stage.
        is_retryable: Whether the last command is a retryable write or part of a transaction.
        is_patient: Whether the current call may take longer than the database's timeout.
    """

    sent = refused = received = 0
    last = ""
    is_patient = is_retryable = False


class Commands(monitoring.CommandListener):
    """The listener of one client. `running` has the commands of patient calls, by thread."""

    def __init__(self) -> None:
        self.thread = ThreadCommands()
        self.running: dict[int, Running] = {}

    def started(self, event: monitoring.CommandStartedEvent) -> None:
        thread, name = self.thread, event.command_name
        thread.sent += 1
        if name == "aggregate" and (pipeline := event.command["pipeline"]):
            name = next(iter(pipeline[0]))
        thread.last, thread.is_retryable = name, "txnNumber" in event.command
        if thread.is_patient:
            self.running[threading.get_ident()] = Running(event, time.monotonic())

    def succeeded(self, event: monitoring.CommandSucceededEvent) -> None:
        if (cursor := event.reply.get("cursor")) and cursor.get("ns") != _OPERATIONS:
            batch = cursor.get("firstBatch") or cursor.get("nextBatch") or ()
            self.thread.received += len(batch)
            count_batch(batch)
            note_time(cursor.get("atClusterTime"))
        if self.running:
            self.running.pop(threading.get_ident(), None)

    def failed(self, event: monitoring.CommandFailedEvent) -> None:
        self.running.pop(threading.get_ident(), None)
        if "NoWritesPerformed" in event.failure.get("errorLabels", ()):
            self.thread.refused += 1
