"""MongoJobStore: a queue in MongoDB, whose leases follow the server's clock."""

from __future__ import annotations

import time
from datetime import timezone

import pymongo

from velocity._core.errors import UnavailableError
from velocity.py.api.attempts import ATTEMPTS_MAX
from velocity.py.api.collection import Collection
from velocity.py.api.queue.arguments import SECOND
from velocity.py.api.queue.store import JobStore
from velocity.py.mongodb.client.connection import Connection

SAMPLE_LIFETIME = 10 * SECOND
RESOLUTION = SECOND // 1000  # of the server's time
BLOCKED_SHARE = 0.1  # of the timeout, after which a write counts as blocked
BLOCKED_PAUSE = 5 * SECOND


class MongoJobStore(JobStore):
    def __init__(self, jobs: Collection, connection: Connection) -> None:
        super().__init__(jobs)
        self._connection = connection
        self._blocked: dict[str, int] = {}  # by id: when to write it again
        self._sample = 0, 0  # its expiry on the monotonic clock, and the server's offset from that

    def _promote(self) -> None:
        """A worker that died within a commit blocks the writes of its job, until MongoDB aborts
        that transaction. So each held job has a write of its own, which is skipped if it blocks.
        """
        now = self.time()
        blocked = {id: until for id, until in self._blocked.items() if until > now}
        conflicts = 0  # in a row
        while conflicts < ATTEMPTS_MAX and (
            found := self._due(now, {"_id": {"$nin": list(blocked)}} if blocked else {})
        ):
            conflicts += 1
            delayed = [job for job in found if job["state"] != "held"]
            if delayed and self._apply(*map(self._promotion, delayed)):
                conflicts = 0
            for job in (job for job in found if job["state"] == "held"):
                try:
                    with pymongo.timeout(self._connection.timeout * BLOCKED_SHARE):
                        if self._apply(self._promotion(job)):
                            conflicts = 0
                except UnavailableError:
                    blocked[job.id] = self.time() + BLOCKED_PAUSE
        self._blocked = blocked

    def time(self) -> int:
        expiry, offset = self._sample
        if time.monotonic_ns() >= expiry:
            offset = self._offset()
            self._sample = time.monotonic_ns() + SAMPLE_LIFETIME, offset
        return time.monotonic_ns() + offset

    def _offset(self) -> int:
        """Return the local clock's offset, limited to the range that a reply allows."""
        before = time.monotonic_ns()
        with self._connection.call():
            reported = self._connection.client.admin.command("hello")["localTime"]
        after, local = time.monotonic_ns(), time.time_ns()
        server: int = round(reported.replace(tzinfo=timezone.utc).timestamp() * 1000) * RESOLUTION
        return min(max(local - after, server - after), server + RESOLUTION - before)
