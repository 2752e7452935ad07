"""Queue: a job queue in one collection."""

from __future__ import annotations

import math
import time
from collections.abc import Iterable, Mapping
from datetime import datetime
from typing import TYPE_CHECKING, Any, NoReturn

from velocity._core.errors import QueryError
from velocity._core.limits import Limits
from velocity._core.waiting import steady_clock
from velocity.py.api.queue import inspection, listing
from velocity.py.api.queue.arguments import (
    SECONDS_MIN,
    Seconds,
    Topics,
    checked_id,
    checked_topic,
    checked_topics,
    deadline,
    duration,
    integer,
    job_fields,
    timing,
)
from velocity.py.api.queue.info import JobInfo
from velocity.py.api.queue.job import Job, job_of_receipt
from velocity.py.api.queue.listener import Listener
from velocity.py.api.queue.state import Backoff, QueueState, new_job_id

if TYPE_CHECKING:
    from velocity.py.api.collection import Collection

PURGE_BATCH = 10_000  # jobs


class Queue:
    """A job queue, as returned by `VelocityDB.queue`. All methods are thread-safe.

    Delivery is at least once: a job returns to the queue if its worker dies or loses its lease. For
    exactly-once effects, use `Transaction.done` or the fencing token `Job.fence`.

    Examples:
        >>> import velocity
        >>> emails = velocity.open().queue("emails")
        >>> id = emails.put({"to": "ada@example.com"})
        >>> with emails.claim(wait=5) as job:
        ...     print(job.body["to"])
        ada@example.com
    """

    def __init__(
        self, state: QueueState, jobs: Collection, lease: int, max_attempts: int, keep: float
    ) -> None:
        self._state, self._jobs = state, jobs
        self._lease, self._max_attempts, self._keep = lease, max_attempts, keep

    def __repr__(self) -> str:
        return f"<velocity.Queue {self.name!r}>"

    def __reduce__(self) -> NoReturn:
        raise TypeError("a queue cannot be pickled. Open the database in the other process")

    @property
    def name(self) -> str:
        """The name of the queue and of its collection."""
        return self._jobs.name

    @property
    def jobs(self) -> Collection:
        """The collection that stores the jobs, for queries."""
        return self._jobs

    # --- producers ---

    def put(
        self,
        body: Any,
        *,
        topic: str = "default",
        priority: int = 0,
        delay: Seconds | None = None,
        at: datetime | float | None = None,
        id: str | None = None,
        ttl: Seconds | None = None,
    ) -> str | None:
        """Add a job, and return its id.

        Args:
            body: Any value that a document's field can hold, of up to 15 MiB.
            topic: The topic, of up to 255 bytes. Workers choose the topics that they claim from.
            priority: Jobs with a higher priority are claimed first. Otherwise they are claimed in
                the order in which they became ready.
            delay: Seconds until the job becomes ready.
            at: The time at which it becomes ready, as a datetime or in seconds since 1970.
            id: The job's id, for deduplication. None generates one.
            ttl: Seconds from now after which the job is discarded, unless it has been claimed.

        Returns:
            The id, or None if the queue already has a job with that id, in any state.
        """
        id = new_job_id() if id is None else id
        jobs = [[id, job_fields(body, topic, priority)]]
        return id if self._state.store.put(jobs, *timing(delay, at, ttl)) else None

    def put_many(
        self,
        bodies: Iterable[Any],
        *,
        topic: str = "default",
        priority: int = 0,
        delay: Seconds | None = None,
        at: datetime | float | None = None,
        ttl: Seconds | None = None,
    ) -> list[str]:
        """Add several jobs atomically, in order, and return their ids.

        Args:
            bodies: The body of each job.
            topic: The topic of all of them.
            priority: Their priority.
            delay: Seconds until they become ready.
            at: The time at which they become ready.
            ttl: Seconds from now after which they are discarded, unless they have been claimed.
        """
        if isinstance(bodies, (str, bytes, Mapping)) or not isinstance(bodies, Iterable):
            raise QueryError(
                f"bodies must be an iterable of bodies, got {type(bodies).__name__}. Use put() for "
                "one job"
            )
        fields, times = job_fields(None, topic, priority), timing(delay, at, ttl)
        jobs: list[list[Any]] = [[new_job_id(), {**fields, "body": body}] for body in bodies]
        if jobs:
            self._state.store.put(jobs, *times)
        return [id for id, _ in jobs]

    # --- workers ---

    def claim(
        self,
        topics: Topics = None,
        *,
        wait: Seconds | None = 0,
        lease: Seconds | None = None,
        renew: bool = True,
    ) -> Job | None:
        """Claim the next ready job. No other worker gets it while its lease lasts.

        Args:
            topics: A topic or several. None means all.
            wait: Seconds to wait for a job. None waits indefinitely.
            lease: The length of the lease in seconds. None selects the queue's.
            renew: Renew the lease in the background until the job is settled.

        Returns:
            The job, or None if none became ready in time.
        """
        jobs = self._claim(1, topics, wait, lease, renew)
        return jobs[0] if jobs else None

    def claim_many(
        self,
        count: int,
        topics: Topics = None,
        *,
        wait: Seconds | None = 0,
        lease: Seconds | None = None,
        renew: bool = True,
    ) -> list[Job]:
        """Claim the next ready jobs, each with its own lease.

        Args:
            count: The maximum number of jobs. The claim also ends once they exceed 16 MiB.
            topics: A topic or several. None means all.
            wait: Seconds to wait for the first job. None waits indefinitely.
            lease: The length of the leases in seconds. None selects the queue's.
            renew: Renew each lease in the background until its job is settled.
        """
        return self._claim(integer("count", count, 1), topics, wait, lease, renew)

    def _claim(
        self,
        count: int,
        topics: Topics,
        wait: Seconds | None,
        lease: Seconds | None,
        renew: bool,
        limits: Limits | None = None,
    ) -> list[Job]:
        """Cancelling `limits` ends a wait, but never a claim, whose jobs would be left held."""
        state, names, backoff = self._state, checked_topics(topics), None
        length = self._lease if lease is None else duration("lease", lease, SECONDS_MIN)
        end = deadline("wait", wait) if wait != 0 else 0.0
        renewer = state.renewer() if renew else None
        while True:
            granted = steady_clock()
            token, claimed = state.claim(names, count, length, self._max_attempts)
            if claimed or time.monotonic() >= end:
                return [Job(self, each, token, length, granted, renewer) for each in claimed]
            backoff, limits = backoff or Backoff(), limits or Limits()
            backoff.pause(end)
            if not state.wait(names, end, limits):
                return []

    def job(self, receipt: str) -> Job:
        """Return a claimed job by its receipt, for example to settle it in another process.

        The result does not renew the lease. If the lease has ended, its `lost` is True.

        Args:
            receipt: The value of `Job.receipt`.
        """
        return job_of_receipt(self, receipt)

    def listener(self, topics: Topics = None) -> Listener:
        """Return a file descriptor for an event loop, which is readable when a claim may succeed.

        Args:
            topics: A topic or several. None means all.
        """
        return Listener(self._state, checked_topics(topics))

    # --- inspection and administration ---

    def get(self, id: str) -> JobInfo | None:
        """Return the state of a job, or None if the queue does not have it.

        Args:
            id: The job's id.
        """
        return inspection.current_info(self._state.store, id)

    def wait(self, id: str, timeout: Seconds | None = None) -> JobInfo | None:
        """Wait until a job is done or dead, and return its state.

        Args:
            id: The job's id.
            timeout: The maximum wait in seconds. None waits indefinitely.

        Returns:
            The job, or None at the timeout or once the queue does not have it. A done job is
            removed at once unless its worker has opened the queue with `keep`.
        """
        return self._wait(id, timeout, Limits())

    def _wait(self, id: str, timeout: Seconds | None, limits: Limits) -> JobInfo | None:
        state, end = self._state, deadline("timeout", timeout)
        return state.interruptibly(limits, inspection.final_info, state.store, id, end)

    def counts(self, topic: str | None = None) -> dict[str, int]:
        """Return the number of jobs that are `delayed`, `ready`, `held`, `done` and `dead`.

        The numbers are not a snapshot: a job that changes concurrently may be counted twice or not
        at all.

        Args:
            topic: Count only this topic. None counts all.
        """
        return inspection.counts(self._state.store, _in_topic(topic))

    def oldest_age(self, topic: str | None = None) -> float:
        """Return the seconds for which the oldest ready job has been ready, or 0 if none is.

        Args:
            topic: Consider only this topic. None considers all.
        """
        return inspection.oldest_age(self._state.store, _in_topic(topic))

    def cancel(self, id: str) -> bool:
        """Remove a delayed, ready or dead job. Return False if it is held, done or missing.

        Args:
            id: The job's id.
        """
        removable = {"_id": checked_id(id), "state": {"$in": ["delayed", "ready", "dead"]}}
        self._state.promote()
        return self._state.jobs.find_one_and_delete(removable) is not None

    def revive(self, id: str) -> bool:
        """Make a dead job ready, with all its attempts. Return False unless it was dead.

        Args:
            id: The job's id.
        """
        dead = {"_id": checked_id(id), "state": "dead"}
        self._state.promote()
        now = self._state.store.time()
        ready = {"state": "ready", "attempts": 0, "due": now, "sequence": now}
        return self._state.jobs.find_one_and_update(dead, ready) is not None

    def purge(self, topic: str | None = None) -> int:
        """Remove the delayed and the ready jobs, and return their number.

        Args:
            topic: Remove only those of this topic. None removes all.
        """
        pending = {"state": {"$in": ["delayed", "ready"]}, **_in_topic(topic)}
        self._state.promote()
        total, removed = 0, math.inf
        while removed >= PURGE_BATCH:
            total += (removed := self._state.jobs.delete_where(pending, limit=PURGE_BATCH))
        return total

    def topics(self) -> list[str]:
        """Return the topics that have jobs in any state, sorted by name."""
        return listing.topics(self._state.jobs)

    def list(
        self,
        state: str | None = None,
        topic: str | None = None,
        limit: int = 100,
        *,
        after: str | None = None,
    ) -> list[JobInfo]:
        """Return a page of jobs, ordered by state, by descending priority and by due time.

        Ready jobs are thus in the order of claims. The pages are not a snapshot: a job that changes
        between two of them, also by a renewal of its lease, may be listed twice or not at all.

        Args:
            state: `"delayed"`, `"ready"`, `"held"`, `"done"` or `"dead"`. None lists all, in this
                order.
            topic: List only this topic. None lists all.
            limit: The maximum number of jobs.
            after: The `cursor` of the last job of the previous page, which need not exist any more.
        """
        return listing.page(self._state.store, state, _in_topic(topic), limit, after)


def _in_topic(topic: str | None) -> dict[str, str]:
    return {} if topic is None else {"topic": checked_topic(topic)}
