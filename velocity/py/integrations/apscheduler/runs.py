"""Runs: the queue in which a run stays from its run time until it has started, or finished.

The body of a run has the id of its `job`, the pickled job as `state`, and its `times` in seconds
since 1970. Only a job without `coalesce` has several times.
"""

import asyncio
import time
import weakref
from datetime import datetime
from functools import partial
from typing import Any

from apscheduler.events import EVENT_JOB_ERROR, EVENT_JOB_EXECUTED, EVENT_JOB_MISSED

import velocity
from velocity.py.api.queue.outages import LeaseRetries, Outage, is_transient
from velocity.py.integrations.apscheduler.framework import GuardedTimes
from velocity.py.integrations.apscheduler.leadership import RETRY
from velocity.py.integrations.apscheduler.records import JobRecords, new_revision

ATTEMPTS_MAX = 10
KEEP = 30  # seconds for which a settled run shows whose settlement was applied


class Runs:
    """A run that its executor drops is freed, so its lease ends and it returns to the queue."""

    def __init__(self, records: JobRecords, lease: float, rerun: bool) -> None:
        self._records, self._rerun, self.lease = records, rerun, lease
        name = f"{records.jobs.name}_runs"
        self.queue = records.db.queue(name, lease=lease, max_attempts=ATTEMPTS_MAX, keep=KEEP)
        self._unfinished: dict[tuple[str, float], velocity.Job] = {}  # by job id and last time
        if rerun:  # the listener outlives a shutdown, as runs do
            ends = EVENT_JOB_ERROR | EVENT_JOB_EXECUTED | EVENT_JOB_MISSED
            records.scheduler.add_listener(self._finish, ends)

    def add(
        self, tx: velocity.Transaction, runs: list[tuple[Any, bytes, list[datetime]]]
    ) -> dict[str, Any]:
        """Enqueue runs, each a job with its state and times. Return the jobs by the runs' ids."""
        jobs = {new_revision(): job for job, _, _ in runs}
        tx.get_many(self.queue.name, list(jobs))  # otherwise each enqueue reads its id separately
        for id, (job, state, times) in zip(jobs, runs):
            body = {"job": job.id, "state": state, "times": [each.timestamp() for each in times]}
            tx.enqueue(self.queue, body, id=id)
        return jobs

    def postpone(self, run: velocity.Job) -> None:
        """Unlike a retry, this uses none of the run's attempts."""
        with self._records.db.transaction() as tx:
            tx.done(run)
            tx.enqueue(self.queue, run.body, delay=RETRY)

    def guarded(self, run: velocity.Job, job: Any, times: list[datetime]) -> GuardedTimes:
        """Return the times for the executor, which starts the run only if it is still held."""
        if not self._rerun:
            return GuardedTimes(times, partial(self._settle, run))
        key = job.id, times[-1].timestamp()
        self._unfinished[key] = run
        weakref.finalize(job, self._forget, key, run)
        return GuardedTimes(times, lambda: not run.lost)

    def _forget(self, key: tuple[str, float], run: velocity.Job) -> None:
        if self._unfinished.get(key) is run:
            self._unfinished.pop(key, None)

    def _finish(self, event: Any) -> None:
        if event.jobstore != self._records.alias:
            return
        run = self._unfinished.pop((event.job_id, event.scheduled_run_time.timestamp()), None)
        if run is None:
            return
        if isinstance(event.exception, asyncio.CancelledError):  # as by a shutdown
            run.retry(error=event.exception)
        else:
            self._settle(run)

    def _settle(self, run: velocity.Job) -> bool:
        """Complete a run, and return whether this claim was the one that did.

        After an unknown outcome, it outlasts the lease: the queue may no longer have the run.
        """
        logger = self._records.logger
        action = f"record a run of job {run.body['job']!r}"
        retries, outage = LeaseRetries(run, action, logger), Outage(action, logger)
        end, is_uncertain = time.monotonic() + KEEP, False
        while True:
            try:
                if run._done_with(run.fence):
                    return True
                return (found := self.queue.get(run.id)) is not None and found.result == run.fence
            except velocity.VelocityError as error:
                is_uncertain |= getattr(error, "outcome", None) == "unknown"
                delay = retries.delay_after(error)
                if not delay and is_uncertain and is_transient(error) and time.monotonic() < end:
                    delay = outage.delay_after(error)
                if not delay:
                    fate = "may be lost" if is_uncertain and not self._rerun else "stays queued"
                    logger.warning("A run of job %r %s: %s", run.body["job"], fate, error)
                    return False
            time.sleep(delay)
