"""Isolation: keeps a job that crashes its worker from using up the attempts of other jobs.

A *suspect* is a job that may have crashed a worker. A crash costs every held job an attempt, so
suspects cannot wait for their turn while held. A claim that gets one releases it and begins an
*isolation*. The worker then claims one job at a time, until it gets one that is not a suspect.
"""

from __future__ import annotations

import math
import time
from collections.abc import Container
from typing import TYPE_CHECKING

from velocity._core.errors import VelocityError
from velocity.py.api.queue.settlement import release_all

if TYPE_CHECKING:
    from velocity.py.api.queue.job import Job

ISOLATION = 5.0  # seconds after which claims resume, although a suspect is still running
SUSPECT_ATTEMPT = 3  # so that one kill does not isolate jobs that have attempts to spare
_EXPIRED = "the lease expired"


class Isolation:
    """`held` has the worker's jobs."""

    def __init__(self, held: Container[Job | None]) -> None:
        self._held, self._end = held, 0.0
        self._suspect: Job | None = None

    def is_ongoing(self) -> bool:
        return self._end > 0 and time.monotonic() < self._end

    def has_suspect(self) -> bool:
        return self._suspect in self._held

    def admit(self, jobs: list[Job], is_isolated: bool) -> list[Job]:
        """Return the jobs of a claim that may run, and release the others."""
        if self.has_suspect() and not self.is_ongoing():
            return jobs  # waiting for that long one would stall the queue
        suspects = _suspects(jobs)
        if not is_isolated:
            if suspects:
                self._end = math.inf  # until the next claim, however long the release takes
            release_all(suspects)
            return [job for job in jobs if job not in suspects]
        if suspects:
            self._suspect, self._end = suspects[0], time.monotonic() + ISOLATION
        else:
            self._suspect, self._end = None, 0.0
        return jobs


def _suspects(jobs: list[Job]) -> list[Job]:
    if not (retries := {job.id: job for job in jobs if job.attempts > 1}):
        return []
    try:
        found = jobs[0]._state.jobs.find(
            {"_id": {"$in": list(retries)}}, fields=["error", "max_attempts"]
        )
    except VelocityError:
        return list(retries.values())
    return [
        job
        for stored, job in ((each, retries[each.id]) for each in found)
        if stored.get("error", _EXPIRED) == _EXPIRED  # a full database stores none
        and (job.attempts >= SUSPECT_ATTEMPT or job.attempts == stored.get("max_attempts"))
    ]
