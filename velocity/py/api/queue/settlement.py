"""Settlement: stores the outcomes of a worker's handlers, separately or in batches."""

import math
import time
from collections.abc import Iterable
from contextlib import suppress
from typing import Any, NoReturn

from velocity._core.codec import message_decode, message_encode
from velocity._core.errors import UnavailableError, VelocityError
from velocity._core.loggers import logger
from velocity.py.api.queue.arguments import SECOND, UNSET
from velocity.py.api.queue.events import EXTEND, RELEASE, RETRY, RETURN, UNCLAIM
from velocity.py.api.queue.job import Job, complete_all
from velocity.py.api.queue.outages import FULL, LeaseRetries
from velocity.py.api.queue.results import INVALID, Dropped, complete, converted, is_droppable
from velocity.py.api.queue.transitions import TIME_ENDED

Results = dict[Job, Any]

BATCH_MAX = 128  # jobs of one claim or completion
BATCHED_SIZE_MAX = 32 << 10  # bytes of a result, so that a batch fits in a call of a cluster
BACKOFF = 1.0  # seconds before the second attempt, unless the queue has a stored backoff
MEMORY_WAIT = 5.0  # seconds for which a result waits for memory
MEMORY_WAIT_PAUSE = 30.0  # seconds without such waits after one has failed


class MemoryWaits:
    """Limits a worker's waits for memory, so that it also drains a database that stays full."""

    def __init__(self) -> None:
        self._paused_until = 0.0

    def may_continue(self, job: Job | None, began: float) -> bool:
        """The lease is no longer renewed, and must outlast the wait and the last delay."""
        now = time.monotonic()
        longest = MEMORY_WAIT if job is None else min(MEMORY_WAIT, job._length / SECOND / 8)
        if now >= max(self._paused_until, began + longest):
            self._paused_until = now + MEMORY_WAIT_PAUSE
        return now >= self._paused_until


class Settlement:
    """The handler has returned `result` or raised `error`. It may have settled the job itself."""

    def __init__(self, job: Job, result: Any = None, error: BaseException | None = None) -> None:
        self.job, self._result, self._error = job, result, error
        self._retries: LeaseRetries | None = None
        self._full_since = math.inf
        if error is not None:
            logger.warning("%s failed in attempt %d", named(job), job.attempts, exc_info=error)

    def attempt(self, waits: MemoryWaits) -> float:
        """Return the seconds until the next attempt, or 0 if there is nothing more to do."""
        job = self.job
        try:
            if self._error is None:
                self._complete(waits)
            else:
                job._retry_with_backoff(self._error, BACKOFF)
        except VelocityError as error:
            job._stop_renewal()  # so that the lease bounds the attempts
            self._retries = self._retries or LeaseRetries(job, f"settle {named(job)}")
            if delay := self._retries.delay_after(error):
                return delay
            logger.error("cannot settle %s, so it may run again: %s", named(job), error)
        else:
            if job.lost:
                _report_lost(job)
        return 0

    def _complete(self, waits: MemoryWaits) -> None:
        """Unlike in `Job.done`, a result waits for space before it is dropped."""
        job = self.job
        if self._result is None or not job._keep:
            job.done()
            return
        self._result = result = converted(job, self._result)
        try:
            complete(job, result, dropping=INVALID)
        except FULL as error:
            self._full_since = min(self._full_since, time.monotonic())
            if not is_droppable(job, result) or waits.may_continue(job, self._full_since):
                raise
            complete(job, Dropped(error))
        except INVALID as error:  # even without a result, as by a unique index on the jobs
            if job.fail(error):
                logger.error("cannot complete %s: %s", named(job), error)


def batched_result(job: Job, result: Any) -> Any:
    """Return a copy for a batch, because the thread's next handler may modify the original.

    Raises if the result is large or invalid, or needs `default`, which may consume it.
    """
    if job._state.jobs._backend.default is None:
        result = job._state.jobs._converted(result)
    return message_decode(message_encode({"": result}, _reject, BATCHED_SIZE_MAX, False), _reject)[
        ""
    ]


def _reject(value: Any) -> NoReturn:
    raise TypeError(type(value))


def complete_batch(results: Results, may_drop: bool = False) -> None:
    jobs, values = list(results), list(results.values())
    for job, is_done in zip(jobs, complete_all(jobs[0]._state, jobs, values, may_drop)):
        if not is_done and job.lost:
            _report_lost(job)


def _end_attempts(
    jobs: Iterable[Job], event: int, fields: Any = None, duration: int = 0
) -> list[Job]:
    """Make one attempt to take jobs from their handlers, which then see them as lost.

    Return those to which the event has applied. After an error, they return when their leases end.
    """
    if not (held := [job for job in jobs if job._lost is None]):
        return []
    targets = [[job.id, job._token, fields] for job in held]
    backoff = int(BACKOFF * SECOND) if event == RETRY else 0
    try:
        applied = held[0]._state.settle(event, targets, duration, backoff)
    except VelocityError as error:
        _leave_to_expire(held, error)
        return []
    for job, is_applied in zip(held, applied):
        job._ended(is_applied)
        job._lost = True
    return [job for job, is_applied in zip(held, applied) if is_applied]


def release_all(jobs: Iterable[Job]) -> None:
    """Return jobs to their positions, without counting their attempts."""
    for job in _end_attempts(jobs, RETURN):
        logger.info("released %s", named(job))


def postpone_all(jobs: Iterable[Job], seconds: float) -> None:
    _end_attempts(jobs, RELEASE, duration=int(seconds * SECOND))


def unclaim(job: Job) -> None:
    """Return a job to its position without counting the attempt, even after its lease."""
    _end_attempts([job], UNCLAIM)


def time_out(job: Job) -> None:
    """Fail an attempt that has exceeded its time limit."""
    logger.warning("%s has exceeded its time limit in attempt %d", named(job), job.attempts)
    _end_attempts([job], RETRY, {"error": TIME_ENDED, "traceback": None}, UNSET)


def give_up(results: Results, held: set[Job], failed: set[Job]) -> None:
    """Make one attempt to complete the finished jobs of a worker, and release the others.

    The attempts of those in `failed` count: their leases end instead.
    """
    with suppress(VelocityError):
        try:
            if results:
                complete_batch(results, may_drop=True)
        except UnavailableError as error:  # a release would wait for another timeout
            return _leave_to_expire(held, error)
    _end_attempts(failed, EXTEND)
    release_all(held - failed)


def _leave_to_expire(jobs: Iterable[Job], error: VelocityError) -> None:
    for job in jobs:
        job._stop_renewal()
        logger.warning("cannot release %s: %s", named(job), error)


def _report_lost(job: Job) -> None:
    logger.warning("%s has lost its lease, so it may run again", named(job))


def named(job: Job) -> str:
    return f"job {job.id!r} of {job._queue.name!r}"
