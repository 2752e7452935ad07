"""Rounds: turns due jobs into runs, and submits those to the executors.

APScheduler's own loop submits a run and then stores the job's next run time, even if the executor
has rejected the run. Here one transaction stores that time and adds the run to a queue, from which
this leader or the next one submits it.
"""

import math
import time
from collections.abc import Iterator
from datetime import datetime
from itertools import islice
from typing import Any, NamedTuple

from apscheduler import events
from apscheduler.executors.base import MaxInstancesReachedError

import velocity
from velocity.py.api.queue.outages import FULL
from velocity.py.integrations.apscheduler.framework import dispatch, executor_of, is_executor_closed
from velocity.py.integrations.apscheduler.leadership import RETRY, Leadership, Term
from velocity.py.integrations.apscheduler.records import JobRecords, pickled, seconds, zone_of
from velocity.py.integrations.apscheduler.runs import Runs
from velocity.py.integrations.apscheduler.times import due_times

BATCH = 32  # jobs in one transaction


class _Due(NamedTuple):
    document: velocity.Document
    job: Any
    state: bytes
    times: list[datetime]
    fields: dict[str, Any] | None  # of the job after this run. None removes it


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
            self._submit_queued({})
            due = self._due(now)
            while batch := list(islice(due, BATCH)):
                if (term := self.leadership.renew()) is None:
                    return
                self._fire(batch, term)
        except velocity.VelocityError as error:
            self._failed(error)

    def _due(self, now: datetime) -> Iterator[_Due]:
        records = self._records
        for document, job in records.loaded(records.due(now)):
            try:
                executor_of(job)
                times, following = due_times(job, now, document.get("fired"))
                state = pickled(job)
            except Exception:
                records.skip(document)
                continue
            fired = seconds(times[-1]) if times else document.get("fired")
            fields = None
            if following is not None:
                fields = records.stamped(state=state, next=seconds(following), fired=fired)
            yield _Due(document, job, state, times, fields)

    def _fire(self, batch: list[_Due], term: Term) -> None:
        """If a batch does not fit into the queue, its jobs fire one by one."""
        try:
            if self._fire_queued(batch):
                return
            if len(batch) == 1:
                self._fire_unqueued(batch[0], term)
                return
        except FULL as error:  # a later job may make space
            self._failed(error)
            return
        for each in batch:
            if self.leadership.renew() is term:
                self._fire([each], term)

    def _fire_queued(self, batch: list[_Due]) -> bool:
        """Return False, without any change, if the runs do not fit into the queue."""
        records = self._records

        def advance(tx: velocity.Transaction) -> tuple[list[_Due], dict[str, Any]]:
            tx.get_many(records.jobs.name, [each.document.id for each in batch])  # one round trip
            ours = [each for each in batch if records.swap(tx, each.document, each.fields)]
            return ours, self.runs.add(tx, [(d.job, d.state, d.times) for d in ours if d.times])

        try:
            ours, new = records.db.run_transaction(advance)
        except (*FULL, ValueError):
            return False
        try:
            self._submit_queued(new)
        finally:
            for each in ours:
                _report_removal(each)
        return True

    def _fire_unqueued(self, due: _Due, term: Term) -> None:
        records = self._records
        if records.db.run_transaction(lambda tx: records.swap(tx, due.document, due.fields)):
            if due.times:
                self._submit(due.job, due.times, term, None)
            _report_removal(due)

    def _submit_queued(self, new: dict[str, Any]) -> None:
        """Submit the runs in the queue, up to the `new` ones, which map their ids to their jobs.

        Each is claimed only in its turn, so that a leader that hangs does not keep the others.
        """
        while term := self.leadership.renew():
            if (run := self.runs.queue.claim(wait=0)) is None:
                return
            is_new = run.id in new
            try:
                job = new.pop(run.id) if is_new else self._records.restore(run.body["state"])
            except Exception as error:
                self._rejected(run.body["job"], run, error)
            else:
                times = [datetime.fromtimestamp(each, zone_of(job)) for each in run.body["times"]]
                self._submit(job, times, term, run, is_new)
            if is_new and not new:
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
            guarded = self.runs.guarded(run, job, times) if run else times
            executor_of(job).submit_job(job, guarded)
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


def _report_removal(due: _Due) -> None:
    if due.fields is None:
        dispatch(due.job, events.JobEvent, events.EVENT_JOB_REMOVED)
