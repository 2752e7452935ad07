"""Executor heartbeats: the time of each executor's last request.

Every claim is a heartbeat, and writing it would cost as much as the claim. The time is therefore
held in memory and written at most once per second. Getters return the exact time; after a restart
it is accurate to a second. An adapter that defers heartbeats only notes which executors have one
to write, for write_heartbeats.
"""

from __future__ import annotations

from contextlib import suppress
from datetime import datetime
from time import time_ns
from typing import TYPE_CHECKING

from velocity._core.codec import decode_time
from velocity._core.document import Document
from velocity._core.errors import VelocityError
from velocity.py.colonyos.constants import UNREGISTERED, ZERO_TIME

if TYPE_CHECKING:
    from velocity.py.colonyos.storage.store import Data

WRITE_INTERVAL = 10**9  # nanoseconds
HEARTBEATS_MAX = 100_000  # in memory; beyond that the stored times are used
LAST_REQUEST = "lastrequest"  # the field with the heartbeat of an executor that has never polled


class Heartbeat:
    """The time of an executor's last request, and the process that it was assigned.

    Any thread may use it without a lock. The time is always that of a request, and at most one
    claim behind the latest.
    """

    __slots__ = ("executor", "moment", "process", "written")

    def __init__(self, executor: Document) -> None:
        self.executor = executor
        self.moment = self.written = 0  # nanoseconds since 1970
        self.process: Document | None = None

    def record(self, data: Data, process: Document | None) -> None:
        """Record a request that returned `process`, which may be None.

        A failed write does not fail the claim. The database's next write reports the error.
        """
        self.process = process
        self.moment = moment = time_ns()
        if moment - self.written >= WRITE_INTERVAL:
            self.written = moment
            if data.unwritten is not None:
                data.unwritten.add((self.executor["colonyname"], self.executor["executorid"]))
                return
            with suppress(VelocityError):
                data.executors.update(self.executor.id, {"lastheardfromtime": self.time()})

    def time(self) -> datetime:
        """Return the start time of the process, or the time of the request if there was none."""
        process = self.process
        if process is None:
            return decode_time(self.moment)
        start: datetime = process["starttime"]
        return start


def heartbeat_of(data: Data, executor: Document) -> Heartbeat:
    """Return the executor's heartbeat, creating it if necessary."""
    heartbeat = data.heartbeats.get(executor.id)
    if heartbeat is None or not _is_same_executor(heartbeat.executor, executor):
        if len(data.heartbeats) >= HEARTBEATS_MAX:
            data.heartbeats.clear()
        heartbeat = data.heartbeats[executor.id] = Heartbeat(executor)
    heartbeat.executor = executor  # its id may have changed
    return heartbeat


def last_heartbeat(data: Data, executor: Document) -> datetime:
    """Return the time of the executor's last request."""
    last: datetime = executor["lastheardfromtime"]
    if last == ZERO_TIME and executor.get(LAST_REQUEST, last) > executor["commissiontime"]:
        last = executor.get(LAST_REQUEST, last)
    heartbeat = data.heartbeats.get(executor.id)
    if (
        heartbeat is None
        or not heartbeat.moment
        or not _is_same_executor(heartbeat.executor, executor)
    ):
        return last
    return max(last, heartbeat.time())


def was_removed(data: Data, executor: Document) -> bool:
    """Return True if the executor was removed, replaced or given a new id since it was read."""
    stored = data.executors.get(executor.id)
    if stored is None:
        return True
    return stored.revision != executor.revision and (
        stored["state"] == UNREGISTERED
        or stored["executorid"] != executor["executorid"]
        or not _is_same_executor(executor, stored)
    )


def _is_same_executor(earlier: Document, executor: Document) -> bool:
    """Return False if another executor has since reused the name and the document."""
    return bool(earlier["commissiontime"] == executor["commissiontime"])
