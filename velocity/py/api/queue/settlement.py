"""Settlement: stores the outcome of a worker's handler."""

from __future__ import annotations

import logging
import math
import time
from collections.abc import Iterable
from typing import TYPE_CHECKING, Any

from velocity._core.errors import MemoryLimitError, VelocityError
from velocity.py.api.queue.arguments import SECOND
from velocity.py.api.queue.events import DONE
from velocity.py.api.queue.outages import Outage, is_transient

if TYPE_CHECKING:
    from velocity.py.api.queue.job import Job

logger = logging.getLogger("velocity")

BACKOFF = 1.0  # seconds before the second attempt, unless the queue has a stored backoff
NO_MEMORY = "no memory for the result"  # short enough to be stored in a full database
MEMORY_WAIT = 5.0  # seconds for which a result waits for memory
MEMORY_WAIT_PAUSE = 30.0  # seconds without such waits after one has failed


class MemoryWaits:
    """Limits a worker's waits for memory, so that it also drains a database that stays full."""

    def __init__(self) -> None:
        self._paused_until = 0.0

    def may_continue(self, job: Job, began: float) -> bool:
        """The lease is no longer renewed, and must outlast the wait and the last delay."""
        now, longest = time.monotonic(), min(MEMORY_WAIT, job._length / SECOND / 8)
        if now >= max(self._paused_until, began + longest):
            self._paused_until = now + MEMORY_WAIT_PAUSE
        return now >= self._paused_until


class Settlement:
    """The handler has returned `result` or raised `error`. It may have settled the job itself."""

    def __init__(self, job: Job, result: Any = None, error: BaseException | None = None) -> None:
        self._job, self._result, self._error = job, result, error
        self._outage: Outage | None = None
        self._full_since = math.inf
        if error is not None:
            logger.warning("%s failed in attempt %d", named(job), job.attempts, exc_info=error)

    def attempt(self, waits: MemoryWaits) -> float:
        """Return the seconds until the next attempt, or 0 if there is nothing more to do."""
        job = self._job
        try:
            if self._error is None:
                self._complete(waits)
            else:
                job._retry_with_backoff(self._error, BACKOFF)
        except VelocityError as error:
            job._stop_renewal()  # so that the lease bounds the attempts
            if is_transient(error) and not job.lost:
                self._outage = self._outage or Outage(f"settle {named(job)}")
                return self._outage.delay_after(error)
            logger.error("cannot settle %s, so it may run again: %s", named(job), error)
        else:
            if job.lost:
                logger.warning("%s has lost its lease, so it may run again", named(job))
        return 0

    def _complete(self, waits: MemoryWaits) -> None:
        """An invalid result makes the job dead: a retry would repeat its effects."""
        try:
            self._job.done(self._result)
        except MemoryLimitError as error:
            self._full_since = min(self._full_since, time.monotonic())
            if self._result is None or waits.may_continue(self._job, self._full_since):
                raise
            if self._job._settle(DONE, {"error": NO_MEMORY}, self._job._keep, 0):
                logger.error("%s is done without its result: %s", named(self._job), error)
        except Exception as error:  # also of the program's own conversions
            if is_transient(error):
                raise
            if self._job.fail(error):
                logger.error("cannot store the result of %s: %s", named(self._job), error)


def release_all(jobs: Iterable[Job]) -> None:
    """Return jobs to their positions. After an error, the rest return when their leases end."""
    is_failing = False
    for job in jobs:
        job._stop_renewal()
        try:
            if not is_failing and job.release(keep_position=True):
                logger.info("released %s", named(job))
        except VelocityError as error:
            is_failing = True
            logger.warning("cannot release %s: %s", named(job), error)


def named(job: Job) -> str:
    return f"job {job.id!r} of {job._queue.name!r}"
