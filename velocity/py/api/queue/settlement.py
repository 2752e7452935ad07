"""Settlement: stores the outcome of a worker's handler."""

from __future__ import annotations

import logging
from collections.abc import Iterable
from typing import TYPE_CHECKING, Any

from velocity._core.errors import MemoryLimitError, VelocityError
from velocity.py.api.queue.outages import Outage, is_transient

if TYPE_CHECKING:
    from velocity.py.api.queue.job import Job

logger = logging.getLogger("velocity")

BACKOFF = 1.0  # seconds before the second attempt, unless the queue has a stored backoff


class Settlement:
    """The handler has returned `result` or raised `error`. It may have settled the job itself."""

    def __init__(self, job: Job, result: Any = None, error: BaseException | None = None) -> None:
        self._job, self._result, self._error = job, result, error
        self._outage: Outage | None = None
        if error is not None:
            logger.warning("%s failed in attempt %d", _named(job), job.attempts, exc_info=error)

    def attempt(self) -> float:
        """Return the seconds until the next attempt, or 0 if there is nothing more to do."""
        job = self._job
        try:
            if self._error is None:
                self._complete()
            else:
                job._retry_with_backoff(self._error, BACKOFF)
        except VelocityError as error:
            job._stop_renewal()  # so that the lease bounds the attempts
            if is_transient(error) and not job.lost:
                self._outage = self._outage or Outage(f"settle {_named(job)}")
                return self._outage.delay_after(error)
            logger.error("cannot settle %s, so it may run again: %s", _named(job), error)
        else:
            if job.lost:
                logger.warning("%s has lost its lease, so it may run again", _named(job))
        return 0

    def _complete(self) -> None:
        """A result that cannot be stored makes the job dead: a retry would repeat its effects."""
        try:
            self._job.done(self._result)
        except Exception as error:  # also of the program's own conversions
            if is_transient(error) and not isinstance(error, MemoryLimitError):
                raise
            if self._job.fail(error):
                logger.error("cannot store the result of %s: %s", _named(self._job), error)


def release_all(jobs: Iterable[Job]) -> None:
    """Return jobs to their positions. After an error, the rest return when their leases end."""
    is_failing = False
    for job in jobs:
        job._stop_renewal()
        try:
            if not is_failing and job.release(keep_position=True):
                logger.info("released %s", _named(job))
        except VelocityError as error:
            is_failing = True
            logger.warning("cannot release %s: %s", _named(job), error)


def _named(job: Job) -> str:
    return f"job {job.id!r} of {job._queue.name!r}"
