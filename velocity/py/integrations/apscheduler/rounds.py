"""Rounds: hands due jobs to the scheduler so that no run starts twice.

APScheduler starts a run and then stores the job's next run time. Here that time is stored first, by
a conditional write, and only the scheduler whose write succeeds receives the job.
"""

from __future__ import annotations

import math
import time
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import datetime
from typing import Any

import velocity
from velocity.py.integrations.apscheduler.leadership import RETRY, Leadership, Term
from velocity.py.integrations.apscheduler.records import JobRecords, pickled, seconds


@dataclass
class Run:
    job: Any
    term: Term
    fields: dict[str, Any] | None  # of the conditional write. None deletes the job


class Rounds:
    """The scheduler calls its methods while it holds the lock of its job stores."""

    def __init__(self, records: JobRecords, leadership: Leadership) -> None:
        self._records, self.leadership = records, leadership
        self.current: Run | None = None  # the run that the scheduler is starting
        self._uncertain: Run | None = None  # its write has an unknown outcome
        self._retry_at = -math.inf

    def begin(self, now: datetime) -> Iterator[Any]:
        """Claim each due job only when the scheduler reaches it. This raises no database error."""
        self.leadership.begin_round()
        try:
            if self.leadership.renew() is not None:
                yield from self._hand_over(self._recovered())
                yield from self._hand_over(self._claimed(now))
        except velocity.VelocityError as error:
            self._failed(error)

    def _hand_over(self, runs: Iterable[Run]) -> Iterator[Any]:
        for run in runs:
            job, term = run.job, run.term
            if job.misfire_grace_time is not None and job.next_run_time.timestamp() < term.began:
                job.misfire_grace_time += term.vacancy  # a failover is not a misfire
            self.current = run
            try:
                yield job
            finally:
                self.current = None

    def _claimed(self, now: datetime) -> Iterator[Run]:
        records = self._records
        for document, job in records.loaded(records.due(now)):
            if (term := self.leadership.renew()) is None:
                return
            # Another process has replaced the job, with a time that it computed before the run.
            repeated = document["next"] == document.get("fired")
            try:
                run = Run(job, term, self._advanced(job, job.next_run_time if repeated else now))
            except Exception:
                records.skip(document)
                continue
            try:
                if records.swap(job.id, document["revision"], run.fields) and not repeated:
                    yield run
            except velocity.UnavailableError as error:
                if error.outcome == "unknown" and not repeated:
                    self._uncertain = run
                raise

    def _advanced(self, job: Any, now: datetime) -> dict[str, Any] | None:
        """Return the fields of a job after its runs up to `now`, or None if it has no others."""
        last = (job._get_run_times(now) or [job.next_run_time])[-1]
        if (following := job.trigger.get_next_fire_time(last, now)) is None:
            return None
        return self._records.stamped(
            state=pickled(job), next=seconds(following), fired=seconds(last)
        )

    def _recovered(self) -> Iterator[Run]:
        """Yield the run of a write that a failover interrupted, if that write was applied."""
        if (run := self._uncertain) is None:
            return
        document, self._uncertain = self._records.jobs.get(run.job.id), None
        if run.term is not self.leadership.term:  # another scheduler may have started it
            self._records.logger.warning("An outage may have cost job %r a run", run.job.id)
        elif (document and document["revision"]) == (run.fields and run.fields["revision"]):
            yield run

    def conclude(self, run: Run, following: datetime | None) -> None:
        """Store the scheduler's own next run time if it differs, as it does with jitter.

        None removes the job.
        """
        if run.fields is not None and run.fields["next"] != seconds(following):
            fields = None if following is None else self._records.stamped(next=seconds(following))
            try:
                self._records.swap(run.job.id, run.fields["revision"], fields)
            except velocity.VelocityError as error:
                self._failed(error)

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
        self._records.logger.warning("Cannot process the jobs of this store, retrying: %s", error)
        self._retry_at = time.time() + RETRY
