"""Meter: counts the attempts that end in a queue, from its change stream.

A done job is usually removed at once, so no query can count it. Its removal has only an id in the
stream, and is a completion if the job was held. The meter therefore remembers the held jobs.
"""

import sys
import time
from collections import defaultdict
from typing import NamedTuple

from velocity._core.document import Document
from velocity._core.errors import HistoryLostError
from velocity._core.waiting import steady_clock
from velocity.py.api.queue.arguments import SECOND
from velocity.py.api.queue.queue import Queue
from velocity.py.client.remote import RemoteBackend
from velocity.py.embedded.backend import EmbeddedBackend
from velocity.py.tools.console.queues.jobs import task_failure

OUTCOMES = "completed", "failed"
SECONDS_MAX, BYTES_MAX = 0.2, 32 << 20  # per reading
EVENTS_MIN = 2000  # are read however long that takes
WINDOW = 0.1  # seconds that stand for a period whose changes are lost
HELD_MAX = 50_000
_FIELDS = ["state", "topic", "attempts", "cancelled"]


class _Held(NamedTuple):
    topic: str
    attempts: int
    version: int


class Reading(NamedTuple):
    """The number of attempts by topic and outcome."""

    counts: dict[tuple[str, str], float]
    is_estimate: bool

    def scaled(self, factor: float) -> Reading:
        return Reading({key: count * factor for key, count in self.counts.items()}, True)

    def total(self, topic: str | None, outcome: str) -> float:
        if topic is not None:
            return self.counts.get((topic, outcome), 0)
        return sum(count for (_, each), count in self.counts.items() if each == outcome)


class Meter:
    """Close it after use, and after an error. The readings so far extend up to `time`."""

    def __init__(self, queue: Queue) -> None:
        self._queue = queue
        self._open()

    def _open(self) -> None:
        jobs = self._queue._jobs
        self._changes = jobs.watch({"claims": {"$gte": 1}})  # without the puts
        self._held: dict[str, _Held] = {}
        self._is_incomplete, self.time = False, steady_clock()
        try:
            for job in jobs.find({"state": "held"}, limit=HELD_MAX + 1, fields=_FIELDS):
                self._track(job.id, job.version, job)
        except BaseException:
            self.close()
            raise

    def close(self) -> None:
        self._changes.close()

    def _skip_to_now(self) -> None:
        self.close()
        self._open()

    def read(self) -> Reading:
        """Count the attempts that have ended since the last reading."""
        since = self.time
        try:
            return self._read()
        except HistoryLostError:  # a busy database in memory retains less than a second
            self._skip_to_now()
            opened = self.time
            time.sleep(WINDOW)
            return self._read().scaled((self.time - since) / (self.time - opened))

    def _read(self) -> Reading:
        counts: dict[tuple[str, str], float] = defaultdict(float)
        since, self.time = self.time, steady_clock()
        offset = self._queue._state.store.time() / SECOND - self.time  # of the database's clock
        reached, first, size, events = self.time, 0, 0, 0
        while reached <= self.time and (event := self._changes.next(0)) is not None:
            first, job = first or event.sequence, event.document
            if ended := self._track(event.id, event.version, job):
                counts[ended] += 1
            if job is not None:
                reached = job.modified.timestamp() - offset
            size, events = size + sys.getsizeof(job), events + 1
            is_late = events >= EVENTS_MIN and steady_clock() - self.time >= SECONDS_MAX
            if is_late or size > BYTES_MAX:  # extrapolate from the share that was read
                self._skip_to_now()
                if isinstance(self._queue._jobs._backend, (EmbeddedBackend, RemoteBackend)):
                    last = self._changes._reader.sequence
                    factor = (last - first + 1) / (event.sequence - first + 1)
                else:  # its sequence numbers need not be evenly spaced
                    factor = (self.time - since) / max(reached - since, WINDOW)
                return Reading(counts, True).scaled(max(1, factor))
        reading = Reading(counts, self._is_incomplete)
        if self._is_incomplete:
            self._skip_to_now()
        return reading

    def _track(self, id: str, version: int, job: Document | None) -> tuple[str, str] | None:
        """Return the topic and the outcome if this change ends an attempt."""
        before = self._held.pop(id, None)
        if job is None:  # another version is a replacement, which the stream omits like any put
            return (before.topic, "completed") if before and before.version == version else None
        state, attempts = job.get("state"), job.get("attempts")
        if state != "held":
            if before is None or attempts != before.attempts:  # a release takes its attempt back
                return None
            succeeded = state == "done" and not task_failure(job.get("result"))
            return before.topic, "completed" if succeeded else "failed"
        if len(self._held) >= HELD_MAX:
            self._is_incomplete = True
        elif not job.get("cancelled"):  # its removal would not show its outcome
            self._held[id] = _Held(str(job.get("topic")), attempts, version)
        return None
