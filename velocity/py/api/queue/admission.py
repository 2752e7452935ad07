"""Admission: decides which of the jobs that a worker has claimed may start there.

A *suspect* is a job that may have crashed or frozen a process, which costs the jobs beside it an
attempt too. A supervisor runs it alone. Otherwise suspects take turns, so that those that have
lost an attempt together do not lose their last one together.
"""

from __future__ import annotations

import threading
from typing import TYPE_CHECKING

from velocity._core.document import Document
from velocity._core.errors import VelocityError
from velocity.py.api.queue.settlement import postpone_all, release_all
from velocity.py.api.queue.slots import Slots
from velocity.py.api.queue.strays import Strays
from velocity.py.api.queue.supervision import Supervision
from velocity.py.api.queue.transitions import LEASE_ENDED, TIME_ENDED

if TYPE_CHECKING:
    from velocity.py.api.queue.job import Job

CRASHED = "the worker process"  # begins the error of a job that has crashed while it ran alone
SUSPECT_ATTEMPT = 3  # so that one kill or outage makes no suspects of jobs with attempts to spare
POSTPONEMENT = 1.0  # seconds after which a job that may not start is claimed again


class Admission:
    """Thread-safe."""

    def __init__(self, slots: Slots, strays: Strays, supervision: Supervision) -> None:
        self._slots = slots
        self._strays = strays
        self._supervision = supervision
        self._suspect: Job | None = None  # whose turn it is
        self._lock = threading.Lock()

    def is_needed(self, jobs: list[Job]) -> bool:
        """Return False if all jobs may start. Unlike `admit`, this never calls the database."""
        for job in jobs:
            if job.attempts > 1:
                return True
        return bool(self._strays.by_id or self._slots.overdue)

    def admit(self, jobs: list[Job]) -> list[Job]:
        """Return the jobs that may start, and give the others away."""
        if self._slots.overdue:  # the process is about to be killed
            release_all(jobs)
            return []
        lost = {job.id for job in self._slots.running() if job.lost}
        suspects = _suspects(jobs) if self._slots.concurrency > 1 else set()
        admitted, postponed = [], []
        for job in jobs:
            if job.id in lost or self._strays.delay(job):
                postponed.append(job)
            elif job.id not in suspects:
                admitted.append(job)
            elif not self._supervision.isolate(job):
                (admitted if self._take_turn(job) else postponed).append(job)
        postpone_all(postponed, POSTPONEMENT)
        return admitted

    def _take_turn(self, suspect: Job) -> bool:
        with self._lock:
            if self._suspect is None or self._suspect._is_settled or self._suspect.lost:
                self._suspect = suspect
            return self._suspect is suspect


def _suspects(jobs: list[Job]) -> set[str]:
    """Return the ids of the suspects."""
    if not (retried := [job.id for job in jobs if job.attempts > 1]):
        return set()
    try:
        found = jobs[0]._state.jobs.find(
            {"_id": {"$in": retried}}, fields=["error", "attempts", "max_attempts"]
        )
    except VelocityError:
        return set(retried)
    return {job.id for job in found if _is_suspect(job)}


def _is_suspect(job: Document) -> bool:
    error = job.get("error", LEASE_ENDED)  # a full database stores none
    if error in (LEASE_ENDED, TIME_ENDED):
        attempt = job.get("attempts", 0)
        return bool(attempt >= SUSPECT_ATTEMPT or attempt == job.get("max_attempts"))
    return isinstance(error, str) and error.startswith(CRASHED)
