"""VelocityHuey: a Huey in which every step from one task to the next is atomic."""

import contextlib
import copy
from collections.abc import Callable, Iterator
from contextvars import copy_context
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Any

from huey import signals
from huey.api import ResultGroup, Task

import velocity
from velocity.py.api.queue.outages import is_transient
from velocity.py.api.queue.transactional import is_committed
from velocity.py.integrations.huey import framework
from velocity.py.integrations.huey.effects import Uncommitted, run_task
from velocity.py.integrations.huey.locks import Holders, LeasedLock
from velocity.py.integrations.huey.storage import (
    SCHEDULE,
    TASKS,
    VelocityStorage,
    executing,
    job_of,
    logger,
    message_of,
)

_TOPICS = [TASKS, SCHEDULE]


class VelocityHuey(framework.HookedHuey):
    """A Huey whose tasks, schedule and locks survive the death of a consumer.

    It takes the arguments of `Huey` and of `VelocityStorage`, of which `url` is required. Delivery
    is at least once.
    """

    storage_class = VelocityStorage

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self._holders: Holders = {}

    @property
    def _is_queued(self) -> bool:
        """False in immediate mode, in which Huey's own methods apply."""
        return not self.immediate and isinstance(self.storage, VelocityStorage)

    def create_consumer(self, **options: Any) -> Any:
        """Open the database, so that a wrong setting raises at once, and return a consumer."""
        if self._is_queued:
            velocity.delegate_ownership()
            with contextlib.suppress(velocity.UnavailableError):  # its workers log it, and retry
                self.storage.queue_size()
        return framework.Consumer(self, **options)

    # --- adding tasks ---

    def enqueue(self, task: Any) -> Any:
        """Add a task. A retry, or the next task of a pipeline, replaces its predecessor."""
        if not isinstance(task, Task) or not self._is_queued:
            return super().enqueue(task)
        if (key := vars(task).pop("_periodic_key", None)) is not None:
            self.storage.enqueue_once(key, lambda: self._prepare(task))
        else:
            running = executing.get()
            previous = running if running is not None and task is running.on_complete else task
            with _replacing(previous) as job:
                # Code that wraps the storage's method may accept only Huey's own arguments.
                self.storage.enqueue(*self._prepare(task), *([] if job is None else [job]))
        if not self.results:
            return None
        results = framework.pipeline_results(self, task)
        return results[0] if len(results) == 1 else ResultGroup(results)

    def _prepare(self, task: Any) -> tuple[bytes, float | None]:
        task.resolve_expires(self.utc)
        # Outside the block of the transaction that adds the task, so that handlers may write.
        copy_context().run(framework.emit, self, signals.SIGNAL_ENQUEUED, task)
        return self.serialize_task(task), task.priority

    def add_schedule(self, task: Any) -> None:
        """Make a task a delayed job, which replaces the job that it arrived in."""
        if not self._is_queued:
            super().add_schedule(task)
            return
        now = framework.now(self)
        eta = task.eta or now
        delay = self._epoch(eta) - self._epoch(now) if eta > now else 0
        message = self.serialize_task(task)
        with _replacing(task) as job:
            self.storage.add_to_schedule(message, eta, task.priority, delay, job)
        framework.emit(self, signals.SIGNAL_SCHEDULED, task)

    def _epoch(self, moment: datetime) -> float:
        return (moment.replace(tzinfo=UTC) if self.utc else moment).timestamp()

    def read_schedule(self, timestamp: datetime | None = None) -> Any:
        """Remove and return the tasks that are due at `timestamp`.

        Without one, as the consumer calls it, there are none: workers receive due tasks directly.
        """
        if timestamp is None and self._is_queued:
            return []
        return super().read_schedule(timestamp)

    def enqueue_scheduled(self, timestamp: datetime | None = None) -> Any:
        """Enqueue and return the tasks that are due at `timestamp`.

        Without one, as the consumer calls it, there are none. Huey's own version removes the tasks
        before it enqueues them, so a crash in between would lose them.
        """
        if timestamp is None and self._is_queued:
            return []
        return super().enqueue_scheduled(timestamp)

    def read_periodic(self, timestamp: datetime | None) -> Any:
        """Return the periodic tasks of a minute.

        Without `timestamp`, as the consumer calls it, only the first process to enqueue each of
        them in the current minute adds it.
        """
        if timestamp is not None:
            return super().read_periodic(timestamp)
        now = framework.now(self)
        tasks, minute = super().read_periodic(now), int(self._epoch(now) // 60)
        for task in tasks:
            task._periodic_key = framework.task_key(self, task, f"periodic:{minute}")
        return tasks

    def _around_chord(self, chord: Any, value: Any, proceed: Callable[[], None]) -> None:
        """Huey's own version would count a member twice if it is delivered twice."""
        if not self._is_queued or (member := executing.get()) is None:
            proceed()
            return

        def prepare(parts: list[bytes | None]) -> tuple[bytes, float | None]:
            callback = copy.copy(chord.callback)
            callback.extend_data(([part and self.serializer.deserialize(part) for part in parts],))
            return self._prepare(callback)

        with _replacing(member) as job:
            self.storage.join_chord(chord, self.serializer.serialize(value), job, prepare)

    # --- running tasks ---

    def dequeue(self) -> Any:
        """Wait for a pending task or a due one, and return it, or None after `read_timeout`."""
        if not self._is_queued:
            return super().dequeue()
        if (job := self.storage.queue.claim(_TOPICS, wait=self.storage.read_timeout)) is None:
            return None
        try:
            task = self.deserialize_task(message_of(job))
            if task.lease_timeout:
                job.extend(task.lease_timeout)
        except Exception as error:  # a consumer with other code may be able to load it
            job.retry(self.storage.lease, error)
            raise
        if job.topic == SCHEDULE:
            _restart_expiry(task)
            framework.emit(self, signals.SIGNAL_ENQUEUED, task)
        task.receipt = job
        return task

    def execute(self, task: Any, timestamp: datetime | None = None) -> Any:
        """Run a task. If it is interrupted, it returns to the queue at once."""
        job, token = job_of(task), executing.set(task)
        try:
            value = super().execute(task, timestamp)
        except BaseException as error:
            if job is not None:
                _abandon(job, error)
            raise
        finally:
            executing.reset(token)
        if job is not None and task.receipt is None:
            job.release(keep_position=True)  # does nothing if the job was replaced
        return value

    def _around_execution(self, task: Any, proceed: Callable[[], Any]) -> Any:
        """Keep a task in the queue if the transaction that completes its job did not commit."""
        if (job := job_of(task)) is None or not self._is_queued:
            return proceed()
        task.execute = partial(run_task, task, job, task.execute)
        try:
            return proceed()
        except Uncommitted as failure:
            error, task.receipt = failure.__cause__, None
            logger.warning("Task %s did not commit, and is not acknowledged: %r", task.id, error)
            framework.emit(self, signals.SIGNAL_ERROR, task, error)
            framework.run_post_execute(self, task, error)
            with job:  # stops the renewal, even if the database is unavailable
                job.retry(min(job.attempts, self.storage.lease), error)
            return None
        finally:
            del task.execute

    def _allows_signal(self, signal: str, task: Any) -> bool:
        """A task that has committed does not count as interrupted: a handler would repeat it."""
        job = job_of(task)
        return signal != signals.SIGNAL_INTERRUPTED or job is None or not is_committed(job)

    def ack(self, task: Any) -> Any:
        """Remove a task from the queue. Return False if its lease was lost."""
        done = super().ack(task)
        task.receipt = None
        return done

    # --- locks ---

    def lock_task(self, lock_name: str, ttl: float | None = None) -> LeasedLock:
        """Return a lock. As a decorator or in a `with` block, it does not outlive its holder."""
        return LeasedLock(self, lock_name, ttl, self._holders)

    def is_locked(self, lock_name: str) -> bool:
        """Return whether any process holds the lock."""
        return self.lock_task(lock_name).is_locked()

    def flush_locks(self, *names: str) -> set[str]:
        """Release locks and return their names. Those of other running processes stay held."""
        known = framework.lock_names(self) | {each.strip() for each in names}
        return {name for name in known if self.lock_task(name).clear()}


@contextlib.contextmanager
def _replacing(task: Any) -> Iterator[velocity.Job | None]:
    """Yield the task's job, if it has one, for a write that acknowledges it."""
    yield (job := job_of(task))
    if job is not None:
        task.receipt = None


def _restart_expiry(task: Any) -> None:
    """In Huey, a relative expiry begins again when a task leaves the schedule."""
    if task.expires and task.eta and not isinstance(span := task.expires, datetime):
        task.expires_resolved = task.eta + (
            span if isinstance(span, timedelta) else timedelta(seconds=span)
        )


def _abandon(job: velocity.Job, error: BaseException) -> None:
    """Settle a job after an error outside its task, as in enqueuing the next task."""
    with contextlib.suppress(velocity.VelocityError):  # then its lease ends
        if isinstance(error, KeyboardInterrupt):
            job.release(keep_position=True)
        elif is_transient(error) or not isinstance(error, Exception):
            job.retry(error=error)
        else:
            job.fail(error)
