"""Rounds: turns due jobs into runs, and submits those to the executors.

APScheduler's own loop submits a run and then stores the job's next run time, even if the executor
has rejected the run. Here one transaction stores that time and adds the run to a queue, from which
this leader or the next one submits it.
"""

from __future__ import annotations

import math
import time
from datetime import datetime
from typing import Any

from apscheduler import events
from apscheduler.executors.base import MaxInstancesReachedError

import velocity
from velocity.py.integrations.apscheduler.framework import dispatch, executor_of, is_executor_closed
from velocity.py.integrations.apscheduler.leadership import RETRY, Leadership, Term
from velocity.py.integrations.apscheduler.records import JobRecords, pickled, seconds, zone_of
from velocity.py.integrations.apscheduler.runs import Runs
from velocity.py.integrations.apscheduler.times import due_times


class Rounds:
    """The scheduler calls its methods while it holds the lock of its job stores."""

    def __init__(self, records: JobRecords, runs: Runs, leadership: Leadership) -> None:
        self._records, self.runs, self.leadership = records, runs, leadership
        self._logger = records.logger
        self._retry_at = -math.inf
        self._began = 0.0  # the current round, in seconds since 1970

    def run(self, now: datetime) -> None:
        """Submit the queued runs and those that are due. This raises no database error."""
        self.leadership.begin_round()
        self._began = now.timestamp()
        try:
            if self.leadership.renew() is None:
                return
            self._submit_queued()
            for document, job in self._records.loaded(self._records.due(now)):
                if (term := self.leadership.renew()) is None:
                    return
                try:
                    self._fire(document, job, now, term)
                except velocity.MemoryLimitError as error:  # a later job may free memory
                    self._failed(error)
        except velocity.VelocityError as error:
            self._failed(error)

    def _fire(self, document: velocity.Document, job: Any, now: datetime, term: Term) -> None:
        records = self._records
        try:
            executor_of(job)
            times, following = due_times(job, now, document.get("fired"))
            state = pickled(job)
        except Exception:
            records.skip(document)
            return

        fired = seconds(times[-1]) if times else document.get("fired")
        fields = None
        if following is not None:
            fields = records.stamped(state=state, next=seconds(following), fired=fired)

        def advance(tx: velocity.Transaction) -> tuple[bool, str | None]:
            if not records.swap(tx, document, fields):
                return False, None
            return True, self.runs.add(tx, job.id, state, times) if times else None

        try:
            is_ours, run_id = records.db.run_transaction(advance)
        except (velocity.MemoryLimitError, ValueError):  # the run does not fit into the queue
            is_ours = records.db.run_transaction(lambda tx: records.swap(tx, document, fields))
            if is_ours and times:
                self._submit(job, times, term, None)
        else:
            self._submit_queued(run_id, job)
        if is_ours and following is None:
            dispatch(job, events.JobEvent, events.EVENT_JOB_REMOVED)

    def _submit_queued(self, new_id: str | None = None, new_job: Any = None) -> None:
        """Submit the runs in the queue, up to the one that this round has just added."""
        while (term := self.leadership.renew()) and (run := self.runs.queue.claim(wait=0)):
            is_new = run.id == new_id
            try:
                job = new_job if is_new else self._records.restore(run.body["state"])
            except Exception as error:
                self._rejected(run.body["job"], run, error)
            else:
                times = [datetime.fromtimestamp(each, zone_of(job)) for each in run.body["times"]]
                self._submit(job, times, term, run, is_new)
            if is_new:
                return

    def _submit(
        self,
        job: Any,
        times: list[datetime],
        term: Term,
        run: velocity.Job | None,
        is_new: bool = True,
    ) -> None:
        """A run that a failover has delayed is neither a misfire nor one instance too many.

        The time that the round has spent on earlier runs does not count as lateness either.
        """
        is_delayed = not is_new or times[0].timestamp() < term.began
        if job.misfire_grace_time is not None:
            waited = time.time() - (self._began if is_new else term.began)
            job.misfire_grace_time += waited + (term.vacancy if is_delayed else 0)
        try:
            executor_of(job).submit_job(job, self.runs.guarded(run, job, times) if run else times)
        except MaxInstancesReachedError as error:
            if run and is_delayed:
                self.runs.postpone(run)
                return
            if run:
                run.done()
            self._logger.warning("A run is skipped: %s", error)
            dispatch(job, events.JobSubmissionEvent, events.EVENT_JOB_MAX_INSTANCES, times)
        except Exception as error:
            self._rejected(job.id, run, error)
        else:
            dispatch(job, events.JobSubmissionEvent, events.EVENT_JOB_SUBMITTED, times)

    def _rejected(self, job_id: str, run: velocity.Job | None, error: Exception) -> None:
        if run and is_executor_closed(error):
            self._logger.info("This scheduler can start no more runs: %s", error)
            run.release(keep_position=True)
            self.leadership.stop()
        else:
            self._logger.error("Cannot submit job %r", job_id, exc_info=error)
            if run:
                run.retry(self.runs.lease, error)

    def next_time(self) -> float | None:
        """Return when the next round is due. A scheduler that does not lead needs none."""
        if self.leadership.term is None:
            return None
        if time.time() >= self._retry_at:
            try:
                return self._records.next_time()
            except velocity.VelocityError as error:
                self._failed(error)
        return self._retry_at

    def _failed(self, error: Exception) -> None:
        self._logger.warning("Cannot process the jobs of this store, retrying: %s", error)
        self._retry_at = time.time() + RETRY
