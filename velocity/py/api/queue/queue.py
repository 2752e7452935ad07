"""Queue: a job queue in one collection."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Sequence
from datetime import datetime, tzinfo
from functools import cached_property
from threading import Event
from typing import TYPE_CHECKING, Any, NoReturn, overload

from velocity._core.engine import QueueBase, QueueCalls, Renewer, check_write, make_jobs, new_job_id
from velocity._core.errors import QueryError, SchemaError, UnavailableError
from velocity._core.limits import Limits, checked
from velocity._core.plurals import counted
from velocity._core.waiting import steady_clock
from velocity.py.api.queue import events, inspection, listing, schedules, settings
from velocity.py.api.queue.arguments import (
    SECONDS_MIN,
    Seconds,
    Topics,
    checked_bodies,
    checked_id,
    checked_topic,
    checked_topics,
    deadline,
    duration,
    integer,
    job_fields,
    listed,
    own_id,
    timing,
    unknown_claim_argument,
)
from velocity.py.api.queue.defaults import UNCHANGED
from velocity.py.api.queue.info import JobInfo
from velocity.py.api.queue.job import Job, complete_all, job_of_receipt
from velocity.py.api.queue.late_claims import confirmed
from velocity.py.api.queue.listener import Listener
from velocity.py.api.queue.purging import free_id, purge
from velocity.py.api.queue.schedules import ScheduleInfo
from velocity.py.api.queue.state import Backoff, QueueState
from velocity.py.api.queue.timer import has_timer, keep_timer
from velocity.py.api.queue.waits import FINAL, finished_jobs
from velocity.py.api.queue.worker import ThreadWorker

if TYPE_CHECKING:
    from velocity.py.api.collection import Collection

LATE_CLAIMS_MAX = 4  # whose leases have ended before their replies, in one call


class Queue[Body = Any]:
    """A job queue, as returned by `VelocityDB.queue`. All methods are thread-safe.

    Delivery is at least once: a job returns to the queue if its worker dies or loses its lease. For
    exactly-once effects, use `Transaction.done` or the fencing token `Job.fence`.

    Examples:
        >>> import velocity
        >>> emails = velocity.open().queue("emails")
        >>> id = emails.put({"to": "ada@example.com"})
        >>> if job := emails.claim(wait=5):
        ...     with job:
        ...         print(job.body["to"])
        ada@example.com
    """

    _job_class: type[Job] = Job

    def __init__(
        self, state: QueueState, jobs: Collection, lease: int, max_attempts: int, keep: int
    ) -> None:
        """The settings are as in `checked_setting`."""
        self._state, self._jobs = state, jobs
        self._db: Any = state.db()  # kept alive, because the timer of schedules ends with it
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
        """The jobs as a collection, for queries. It has one document per job."""
        return self._view

    @cached_property
    def _view(self) -> Collection:
        from velocity.py.api.queue.view import JobsView  # which loads the query language

        return JobsView(self._jobs)

    # --- producers ---

    def _stored_body(self, body: Any) -> Any:
        return body

    def put(
        self,
        body: Body,
        *,
        topic: str = "default",
        priority: int = 0,
        delay: Seconds | None = None,
        at: datetime | float | None = None,
        id: str | None = None,
        ttl: Seconds | None = None,
        key: str | None = None,
        replace: bool = False,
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
            key: A string of up to 255 bytes. Jobs of one key run one at a time, in the order of
                their puts. With a higher `key_limit`, they start as they become due.
            replace: Replace the job with this `id`, if there is one. If that is held, the new job
                takes its place when the attempt ends.

        Returns:
            The id, or None if the queue already has a job with that id, in any state, and has
            not replaced it.
        """
        check_write(self._jobs)
        if replace and id is None:
            raise QueryError("replace=True requires an id")
        id = new_job_id() if id is None else own_id(id)
        jobs = [[id, job_fields(body, topic, priority, key)]]
        times, state = timing(delay, at, ttl), self._state
        if key is not None:
            state.require_rules("key", keys=True)
        if replace:
            state.require_rules("replace")
            return id if state.store.put(jobs, *times, True) else None
        if state.store.put(jobs, *times):
            return id
        return id if free_id(state.store, id) and state.store.put(jobs, *times) else None

    def put_many(
        self,
        bodies: Iterable[Body],
        *,
        topic: str = "default",
        priority: int = 0,
        delay: Seconds | None = None,
        at: datetime | float | None = None,
        ttl: Seconds | None = None,
        key: str | None = None,
    ) -> list[str]:
        """Add several jobs atomically, in order, and return their ids.

        Args:
            bodies: The body of each job.
            topic: The topic of all of them.
            priority: Their priority.
            delay: Seconds until they become ready.
            at: The time at which they become ready.
            ttl: Seconds from now after which they are discarded, unless they have been claimed.
            key: Their key.
        """
        check_write(self._jobs)
        bodies = checked_bodies(bodies)
        fields, times = job_fields(None, topic, priority, key), timing(delay, at, ttl)
        jobs: list[list[Any]] = [[new_job_id(), {**fields, "body": b}] for b in checked(bodies)]
        if key is not None:
            self._state.require_rules("key", keys=True)
        if jobs:
            self._state.store.put(jobs, *times)
        return [id for id, _ in jobs]

    # --- recurring jobs ---

    def schedule(
        self,
        name: str,
        body: Body,
        *,
        every: Seconds | None = None,
        cron: str | None = None,
        timezone: str | tzinfo | None = None,
        topic: str = "default",
        priority: int = 0,
        key: str | None = None,
        overlap: bool = True,
    ) -> None:
        """Store a recurring job, or replace the one of this name.

        Every process may call this at startup: the next occurrence moves only if the timing
        changes. Each occurrence is enqueued once, with the id `NAME@TIME`. It is skipped while the
        previous job still waits for its first attempt, so missed occurrences become one job.

        Args:
            name: The schedule's name, of up to 255 bytes.
            body: The body of each job.
            every: Seconds between two occurrences, and until the first.
            cron: A cron expression of five fields, instead of `every`.
            timezone: The expression's time zone, as a name or a `ZoneInfo`. None means UTC.
            topic: The topic of each job.
            priority: Its priority.
            key: Its key, which keeps a run from starting before the previous one has ended.
            overlap: False also skips an occurrence while the previous job is held or waits for a
                retry.

        Raises:
            ConfigError: The database does not support schedules.
        """
        check_write(self._jobs)
        name = schedules.checked_name(name)
        times = schedules.checked_timing(every, cron, timezone, overlap)
        fields = job_fields(self._stored_body(body), topic, priority, key)
        self._state.require_rules("schedule", keys=key is not None)
        schedules.define(self._state.store, name, fields, times)
        keep_timer(self._state)

    def unschedule(self, name: str) -> bool:
        """Remove a schedule, but not the jobs that it has enqueued. Return whether it existed.

        Args:
            name: The schedule's name.
        """
        check_write(self._jobs)
        return schedules.remove(self._state.store, schedules.checked_name(name))

    def schedules(self) -> list[ScheduleInfo]:
        """Return all schedules, sorted by name."""
        return schedules.listed(self._state.store)

    # --- workers ---

    def work(
        self,
        handler: Callable[[Job[Body]], object],
        *,
        topics: Topics = None,
        concurrency: int = 1,
        stop: Event | None = None,
        grace: Seconds | None = None,
        signals: bool = True,
    ) -> None:
        """Run a function for each job, until `stop` is set or SIGTERM or SIGINT arrives.

        The running jobs then finish, unless a second signal releases them. The worker outlasts
        outages of the database, and raises permanent errors such as `DatabaseClosedError`.

        Args:
            handler: Takes the job, in another thread. Its return value is the job's result, and an
                exception retries the job with backoff. It may also settle the job itself.
            topics: A topic or several. None means all.
            concurrency: The number of jobs that may run at a time, up to 10,000.
            stop: An event that stops the worker.
            grace: Seconds after the stop at which running jobs are released. None means no limit.
            signals: Handle the two signals during the call, if this is the main thread.
        """
        ThreadWorker(self, handler, topics, concurrency, stop, grace).run(signals)

    @overload
    def claim(
        self, topics: Topics = None, *, wait: None, lease: Seconds | None = None, renew: bool = True
    ) -> Job[Body]: ...
    @overload
    def claim(
        self,
        topics: Topics = None,
        *,
        wait: Seconds | None = 0,
        lease: Seconds | None = None,
        renew: bool = True,
    ) -> Job[Body] | None: ...
    def claim(
        self,
        topics: Topics = None,
        *,
        wait: Seconds | None = 0,
        lease: Seconds | None = None,
        renew: bool = True,
        **unknown: NoReturn,
    ) -> Job[Body] | None:
        """Claim the next ready job. No other worker gets it while its lease lasts.

        Args:
            topics: A topic or several. None means all.
            wait: Seconds to wait for a job. None waits indefinitely.
            lease: The length of the lease in seconds. None selects the queue's.
            renew: Renew the lease in the background until the job is settled.
            **unknown: Rejected with a `TypeError`.

        Returns:
            The job, or None if none became ready in time.
        """
        if unknown:
            raise unknown_claim_argument(min(unknown))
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
    ) -> list[Job[Body]]:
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
    ) -> list[Job[Body]]:
        """Cancelling `limits` ends a wait, but never a claim, whose jobs would be left held."""
        check_write(self._jobs)
        state, names, backoff = self._state, checked_topics(topics), None
        length = self._lease if lease is None else duration("lease", lease, SECONDS_MIN)
        end = deadline("wait", wait) if wait != 0 else 0.0
        renewer = state.renewer() if renew else None
        while True:
            jobs = self._claim_now(names, count, length, renewer)
            if jobs or time.monotonic() >= end:
                return jobs
            backoff, limits = backoff or Backoff(), limits or Limits()
            backoff.pause(end)
            if not state.wait(names, end, limits):
                return []

    def _claim_now(
        self, topics: Sequence[str], count: int, length: int, renewer: Renewer | None
    ) -> list[Job[Body]]:
        state = self._state
        for _ in range(LATE_CLAIMS_MAX):
            granted = steady_clock()
            token, taken = state.claim(topics, count, length, self._max_attempts)
            store = state.store
            if store.has_schedules and not has_timer(state):
                keep_timer(state)  # a claim cannot notice that the clock has been set back
            if not taken.jobs or isinstance(store, QueueCalls):
                return make_jobs(self, taken, token, granted, renewer)
            held, began = confirmed(store, taken, token, granted)
            if held.jobs:
                return make_jobs(self, held, token, began, renewer)
            count = max(1, len(taken.jobs) // 8)
        raise UnavailableError(
            f"{LATE_CLAIMS_MAX} claims in {self.name!r} took longer than their lease or time "
            "limit. Retry the call, or allow more time",
            "not-applied",
        )

    def done_many(
        self, jobs: Iterable[Job[Body]], results: Iterable[Any] | None = None
    ) -> list[bool]:
        """Complete several jobs with one write, and return the result of `Job.done` for each.

        Args:
            jobs: Jobs that were claimed from this queue, through the same database handle.
            results: The result of each, in the same order.
        """
        check_write(self._jobs)
        jobs = listed("jobs", jobs)
        results = [None] * len(jobs) if results is None else listed("results", results)
        for job in jobs:
            if not isinstance(job, Job) or job._state is not self._state:
                raise QueryError(f"jobs must be claimed from {self!r}, got {job!r:.80}")
        if len(results) != len(jobs):
            raise QueryError(
                f"results must have {counted(len(jobs), 'values')}, got {len(results)}"
            )
        return complete_all(self._state, jobs, results)

    def job(self, receipt: str) -> Job[Body]:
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

    # --- rules, which are stored with the queue ---

    def configure(
        self,
        *,
        lease: Seconds = UNCHANGED,
        max_attempts: int | None = UNCHANGED,
        backoff: Seconds | None = UNCHANGED,
        time_limit: Seconds | None = UNCHANGED,
        keep: Seconds | None = UNCHANGED,
        keep_dead: Seconds | None = UNCHANGED,
        key_limit: int = UNCHANGED,
    ) -> None:
        """Store settings for the workers of all processes. Those that are omitted stay as they are.

        Arguments of `VelocityDB.queue`, `claim` and `Job.retry` take precedence.

        Args:
            lease: Seconds after which the job of a dead worker is ready again.
            max_attempts: The number of attempts after which a job is dead. None means no limit.
            backoff: Seconds before the first retry. The delay doubles with each attempt up to an
                hour, and up to a quarter is added as jitter. None removes the setting.
            time_limit: Seconds after which an attempt loses its lease. None means no limit.
            keep: Seconds for which a done job stays, with its result. None keeps it forever.
            keep_dead: Seconds for which a dead job stays. None keeps it forever.
            key_limit: The number of jobs of one key that may run at once. Above 1, a job that is
                delayed or waits for a retry does not block its key.

        Raises:
            ConfigError: A value is invalid, or the backend does not store settings.
        """
        check_write(self._jobs)
        given = {
            "lease": lease,
            "max_attempts": max_attempts,
            "backoff": backoff,
            "time_limit": time_limit,
            "keep": keep,
            "keep_dead": keep_dead,
            "key_limit": key_limit,
        }
        changes = {
            name: settings.checked_setting(name, value)
            for name, value in given.items()
            if value is not UNCHANGED
        }
        self._state.require_rules("configure()")
        if changed := settings.store_settings(self._state.jobs, changes):
            self._state.store.publish_rules()
        if "key_limit" in changed:
            self._state.store.enable("configure()", False)  # the limit needs an index
            self._state.review_keys()

    def settings(self) -> dict[str, float | None]:
        """Return the settings that `configure` has stored, with durations in seconds."""
        stored = settings.stored_settings(self._state.jobs)
        return {name: settings.public_setting(name, value) for name, value in stored.items()}

    def pause(self, topic: str | None = None) -> None:
        """Stop all claims until `resume`. Jobs can still be added, and held ones continue.

        Args:
            topic: Pause only this topic. None pauses the entire queue.
        """
        check_write(self._jobs)
        topic = _optional(topic)
        self._state.require_rules("pause()")
        settings.pause(self._state.jobs, topic)
        self._state.store.publish_rules()

    def resume(self, topic: str | None = None) -> None:
        """End a pause.

        Args:
            topic: Resume only this topic. None resumes the queue, but no topic that was paused
                by name.

        Raises:
            QueryError: A topic is given while the entire queue is paused.
        """
        check_write(self._jobs)
        if (topic := _optional(topic)) is not None and self.paused():
            raise QueryError(
                f"cannot resume topic {topic!r}, because all of queue {self.name!r} is paused. "
                "Resume the queue first"
            )
        if settings.resume(self._state.jobs, topic):
            self._state.store.publish_rules()

    def paused(self, topic: str | None = None) -> bool:
        """Return whether the entire queue is paused, or a topic.

        Args:
            topic: Also return True if only this topic is paused.
        """
        return settings.is_paused(self._state.jobs, _optional(topic))

    def paused_topics(self) -> list[str]:
        """Return the topics that were paused by name, sorted."""
        return settings.paused_topics(self._state.jobs)

    # --- inspection and administration ---

    def get(self, id: str) -> JobInfo[Body] | None:
        """Return the state of a job, or None if the queue does not have it.

        Args:
            id: The job's id.
        """
        return inspection.current_info(self._state.store, id)

    def wait(self, id: str, timeout: Seconds | None = None) -> JobInfo[Body] | None:
        """Wait until a job is done or dead, and return its state.

        Args:
            id: The job's id.
            timeout: The maximum wait in seconds. None waits indefinitely.

        Returns:
            The job, or None at the timeout or once the queue does not have it. A done job is
            removed at once unless `keep` is set.
        """
        end = deadline("timeout", timeout)
        while (job := self.get(id)) is not None and job.state not in FINAL:
            if not finished_jobs(self._state, [[id]], end, Limits()):
                return None
        return job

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

    def cancel(self, id: str, *, running: bool = False) -> bool:
        """Remove a delayed, ready or dead job. Return False if it is held, done or missing.

        Args:
            id: The job's id.
            running: Also cancel a held job, and return True for it. Its worker sees
                `Job.cancelled`. Unless that completes it, it is removed when the attempt ends.
        """
        check_write(self._jobs)
        if running:
            self._state.require_rules("cancel(running=True)")
        return self._control(events.CANCEL_RUNNING if running else events.CANCEL, id)

    def _control(self, event: int, id: str) -> bool:
        try:
            return self._state.store.apply(event, [[checked_id(id), 0, None]], 0, 0)[0]
        except SchemaError:  # no job can have this id
            return False

    def revive(self, id: str) -> bool:
        """Make a dead job ready, with all its attempts. Return False unless it was dead.

        Args:
            id: The job's id.
        """
        check_write(self._jobs)
        return self._control(events.REVIVE, id)

    def purge(self, topic: str | None = None) -> int:
        """Remove the delayed and the ready jobs, and return their number.

        Args:
            topic: Remove only those of this topic. None removes all.
        """
        check_write(self._jobs)
        total = purge(self._state.store, _in_topic(topic))
        if total and topic is not None:  # their keys may have jobs in other topics
            self._state.review_keys()
        return total

    def topics(self) -> list[str]:
        """Return the topics that have jobs in any state, sorted by name."""
        return listing.topics(self._state.jobs)

    def list(
        self,
        state: str | None = None,
        topic: str | None = None,
        limit: int | None = None,
        *,
        after: str | None = None,
    ) -> list[JobInfo[Body]]:
        """Return the jobs, ordered by state, by descending priority and by due time.

        Ready jobs are thus in the order of claims. The result is not a snapshot: a job that changes
        between two pages, also by a renewal of its lease, may be listed twice or not at all.

        Args:
            state: `"delayed"`, `"ready"`, `"held"`, `"done"` or `"dead"`. None lists all, in this
                order.
            topic: List only this topic. None lists all.
            limit: The maximum number of jobs. None returns all.
            after: The `cursor` of the last job of the previous page, which need not exist any more.
        """
        return listing.page(self._state.store, state, _in_topic(topic), limit, after)


class DirectQueue(QueueBase, Queue[Any]):
    """A queue of an embedded database."""


def _optional(topic: str | None) -> str | None:
    return None if topic is None else checked_topic(topic)


def _in_topic(topic: str | None) -> dict[str, str]:
    return {} if topic is None else {"topic": checked_topic(topic)}
