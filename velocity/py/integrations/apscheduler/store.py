"""JobStore: APScheduler's job store interface."""

import contextlib
import math
from collections.abc import Iterable
from datetime import UTC, datetime
from functools import partial
from typing import Any

from apscheduler.jobstores.base import BaseJobStore, ConflictingIdError, JobLookupError
from apscheduler.util import asbool

import velocity
from velocity.py.integrations.apscheduler.framework import scheduler_and_alias, unlock_after_forks
from velocity.py.integrations.apscheduler.leadership import Leadership
from velocity.py.integrations.apscheduler.records import JobRecords, pickled, seconds
from velocity.py.integrations.apscheduler.rounds import Rounds
from velocity.py.integrations.apscheduler.runs import Runs
from velocity.py.integrations.databases import database

LEASE_MIN, LEASE_MAX = 0.1, 86_400  # seconds


class JobStore(BaseJobStore):  # type: ignore[misc]
    """A job store that any number of schedulers can share. Each run of a job starts once.

    The scheduler that holds a lock runs the jobs, and the others stand by. Each needs an instance
    of its own. The database is opened when the scheduler starts.

    Args:
        url: The database, as for `velocity.from_url`.
        name: The collection that stores the jobs.
        lease: Seconds after which another scheduler replaces one that has died or hangs.
        rerun: Start a run again if its process dies before it has finished.

    Raises:
        ConfigError: `lease` or `rerun` is invalid.
    """

    def __init__(
        self,
        url: str,
        name: str = "apscheduler_jobs",
        lease: float | str = 10,
        rerun: bool | str = False,
    ) -> None:
        super().__init__()
        self._url, self._name, self._lease = url, name, _checked_lease(lease)
        try:
            self._rerun = asbool(rerun)
        except ValueError:
            raise velocity.ConfigError(f"rerun must be a boolean, got {rerun!r:.80}") from None
        self._opened: JobRecords | None = None
        self._rounds: Rounds | None = None
        self._looked_up: tuple[Any, float | None] = None, None  # a job, and its next run time
        self._conflicting: Any = None  # with replace_existing, update_job receives this job next

    def __repr__(self) -> str:
        return f"<velocity.apscheduler.JobStore {self._name!r}>"  # the URL may have a token

    @property
    def _records(self) -> JobRecords:
        if self._opened is None:
            self._opened = JobRecords(database(self._url), self._name, *scheduler_and_alias(self))
        return self._opened

    @property
    def is_leader(self) -> bool:
        """Whether this store's scheduler is the one that runs the jobs at this moment."""
        return self._rounds is not None and self._rounds.leadership.term is not None

    def start(self, scheduler: Any, alias: str) -> None:
        """Open the database, and compete for the lock whenever the scheduler is running."""
        self.shutdown()  # a scheduler whose start has failed starts its stores again
        super().start(scheduler, alias)
        if scheduler is not None:
            velocity.delegate_ownership()
        self._opened = None
        records, lease = self._records, self._lease
        if scheduler is not None:
            unlock_after_forks(scheduler)
            runs = Runs(records, lease, self._rerun)
            new_lock = partial(database(self._url).lock, f"apscheduler:{self._name}", lease=lease)
            with contextlib.suppress(velocity.VelocityError):  # an acquisition tries again
                new_lock()._queue()  # creates its document, which a full database would refuse
            leadership = Leadership(scheduler, new_lock, records.watch, lease, records.logger)
            self._rounds = Rounds(records, runs, leadership)

    def shutdown(self) -> None:
        """Release the lock."""
        rounds, self._rounds = self._rounds, None
        if rounds is not None:
            rounds.leadership.stop()

    def get_due_jobs(self, now: datetime) -> Iterable[Any]:
        """Return the due jobs, sorted by their next run time and then by id.

        In a scheduler's store this is only for the scheduler: it submits the jobs to their
        executors, and returns none.
        """
        if self._rounds is not None:
            self._rounds.run(now)
            return []
        return [job for _, job in self._records.loaded(self._records.due(now))]

    def get_next_run_time(self) -> datetime | None:
        """Return the earliest run time, or None if there is none or another scheduler leads."""
        due = (self._rounds or self._records).next_time()
        return None if due is None else datetime.fromtimestamp(due, UTC)

    def lookup_job(self, job_id: str) -> Any:
        """Return a job, or None if it does not exist."""
        if (document := self._records.jobs.get(job_id)) is None:
            return None
        job = self._records.load(document)
        self._looked_up = job, document["next"]
        return job

    def get_all_jobs(self) -> list[Any]:
        """Return the jobs, sorted by their next run time and then by id. Paused ones are last."""
        jobs = [job for _, job in self._records.loaded(self._records.jobs.scan())]
        return sorted(
            jobs, key=lambda job: (not job.next_run_time, seconds(job.next_run_time) or 0)
        )

    def add_job(self, job: Any) -> None:
        """Add a job. Raises `ConflictingIdError` if its id exists."""
        fields = self._records.stamped(state=pickled(job), next=seconds(job.next_run_time))
        try:
            self._records.jobs.insert(job.id, fields)
        except velocity.DuplicateKeyError:
            self._conflicting = job
            raise ConflictingIdError(job.id) from None

    def update_job(self, job: Any) -> None:
        """Replace a job. Raises `JobLookupError` if it does not exist."""
        conflicting, self._conflicting = self._conflicting, None
        if conflicting is job:
            self._records.replace(job)
            return
        fields = self._records.stamped(state=pickled(job), next=seconds(job.next_run_time))
        (known, due), self._looked_up = self._looked_up, (None, None)
        if known is job and due == fields["next"]:
            del fields["next"]  # the leader may have advanced it since the lookup
        try:
            self._records.jobs.update(job.id, fields)
        except velocity.NotFoundError:
            raise JobLookupError(job.id) from None

    def remove_job(self, job_id: str) -> None:
        """Remove a job. Raises `JobLookupError` if it does not exist."""
        if not self._records.jobs.delete(job_id):
            raise JobLookupError(job_id)

    def remove_all_jobs(self) -> None:
        """Remove all jobs, and the runs that wait for a leader."""
        self._records.jobs.clear()
        if self._rounds is not None:
            self._rounds.runs.queue.purge()


def _checked_lease(lease: float | str) -> float:
    """Accept a string, as it comes from a configuration file."""
    try:
        number = float(lease)
    except TypeError, ValueError:
        number = math.nan
    if not LEASE_MIN <= number <= LEASE_MAX:
        raise velocity.ConfigError(
            f"lease must be from {LEASE_MIN} to {LEASE_MAX} seconds, got {lease!r:.80}"
        )
    return number
