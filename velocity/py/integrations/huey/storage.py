"""VelocityStorage: Huey's storage interface, on a job queue and two collections."""

import contextlib
import hashlib
import logging
import math
import re
import time
from collections.abc import Callable, Iterable
from contextvars import ContextVar
from datetime import UTC, datetime
from functools import cached_property, partial
from typing import Any
from weakref import WeakKeyDictionary

from huey.constants import EmptyData
from huey.storage import BaseStorage

import velocity
from velocity.py.api.queue.outages import FULL, with_resends
from velocity.py.api.queue.results import REJECTIONS
from velocity.py.api.writes.attempts import ATTEMPTS_MAX
from velocity.py.integrations.databases import database
from velocity.py.integrations.levels import strong_collection
from velocity.py.integrations.writes import current_jobs, is_job_of, retry_while_held, store_result

Key = str | bytes
Receipt = velocity.Job | str  # the job of a reserved task, or the id of a dead job
Write = Callable[[velocity.Transaction], object]

logger = logging.getLogger("huey")
executing: ContextVar[Any] = ContextVar("executing", default=None)  # the task

# The topics. The body of a task is its message. In the schedule it is {"eta": ..., "message": ...}.
TASKS, SCHEDULE = "tasks", "schedule"
DEAD = {"state": "dead"}
ORDER = ["-priority", "due", "sequence"]  # of `Queue.list` within a state
PRIORITY_SCALE = 1000  # Huey's priorities are floats, and the queue's are integers
PRIORITY_MAX = 2**63 - 1
DELAY_MAX = 10**9  # seconds. A task that is due later is scheduled again
PERIODIC_TTL = 3600  # seconds for which a periodic task's minute is remembered
FLUSH_BATCH = 1000  # dead jobs that one write removes
WAIT_SLICE = 3600  # seconds


class VelocityStorage(BaseStorage):  # type: ignore[misc]
    """A storage for Huey in which a task stays until it is acknowledged.

    The database is opened on first use. `VelocityHuey` passes its further arguments to this class.

    Args:
        name: The name of the Huey instance, from which the collections' names are derived.
        url: The database, as for `velocity.from_url`.
        lease: Seconds after which the task or the lock of a dead worker is free again.
        max_attempts: The number of deliveries without an acknowledgement after which a task is a
            dead job. None means no limit. Huey's own `retries` are not counted.
        read_timeout: Seconds for which a worker waits for a task before it checks for a shutdown.

    Raises:
        ConfigError: `url` is missing, or `read_timeout` is invalid.
    """

    blocking = True

    def __init__(
        self,
        name: str = "huey",
        url: str | None = None,
        lease: float = 30,
        max_attempts: int | None = 5,
        read_timeout: float = 1,
    ) -> None:
        if not isinstance(url, str):
            raise velocity.ConfigError(
                f"url must be a string, got {type(url).__name__}. Pass url='velocity:///DIRECTORY'"
            )
        if not isinstance(read_timeout, (int, float)) or not 0 < read_timeout < math.inf:
            raise velocity.ConfigError(
                f"read_timeout must be a positive number of seconds, got {read_timeout!r:.80}"
            )
        super().__init__(name)
        self.lease, self.read_timeout = lease, read_timeout
        self._url, self._max_attempts, self._prefix = url, max_attempts, f"huey_{_portable(name)}"
        # The results that the database has rejected. They wait for the acknowledgement of their
        # task, whose transaction may use the queue's headroom.
        self._deferred: WeakKeyDictionary[velocity.Job, dict[str, bytes]] = WeakKeyDictionary()

    @cached_property
    def db(self) -> velocity.VelocityDB:
        """The database."""
        return database(self._url)

    @cached_property
    def queue(self) -> velocity.Queue:
        """The queue of the pending, scheduled and running tasks, and of the dead jobs."""
        name = f"{self._prefix}_queue"
        queue = self.db.queue(name, lease=self.lease, max_attempts=self._max_attempts)
        # Workers need these, and could not create them once the tasks have filled the database.
        with contextlib.suppress(*FULL, velocity.PermissionDeniedError, velocity.ReadOnlyError):
            _ = self._data, self._counters
        return queue

    @cached_property
    def _data(self) -> velocity.Collection:
        return self._collection("data")

    @cached_property
    def _counters(self) -> velocity.Collection:
        return self._collection("counters")

    def _lacks_data(self) -> bool:
        """Return whether the collection of the values is missing, and there is no space for it."""
        try:
            _ = self._data
        except FULL:
            return True
        return False

    def _collection(self, part: str) -> velocity.Collection:
        return strong_collection(self.db, f"{self._prefix}_{part}")

    # --- tasks ---

    def enqueue(
        self, data: bytes, priority: float | None = None, replaces: velocity.Job | None = None
    ) -> None:
        """Add a task, and atomically acknowledge the job that it `replaces`."""
        self._put(data, replaces, topic=TASKS, priority=_priority(priority))

    def _put(self, body: Any, replaces: velocity.Job | None, **options: Any) -> None:
        if replaces is None:
            self.queue.put(body, **options)
        else:
            self._commit(lambda tx: tx.enqueue(self.queue, body, **options), replaces)

    def _commit(self, write: Write, job: velocity.Job | None) -> None:
        """Commit the writes together with the job's acknowledgement, unless its lease was lost."""
        if job is None:
            self._transact(write, None)
        elif not self._commit_with_results(write, job):
            # The job prevents a second commit.
            retry_while_held(job, partial(self._transact, write, job), logger)

    def _commit_with_results(self, write: Write, job: velocity.Job) -> bool:
        """Return False if no results wait for this job, or if they do not fit."""
        if (results := self._deferred.pop(job, None)) is None:
            return False

        def write_all(tx: velocity.Transaction) -> None:
            for id, value in results.items():
                tx.put(self._data.name, id, {"value": value})
            write(tx)

        try:
            store_result(job, partial(self._transact, write_all, job), logger)
        except REJECTIONS as error:
            logger.error("The result of task %s is not stored: %s", ", ".join(results), error)
            return False
        return True

    def _transact(self, write: Write, job: velocity.Job | None) -> None:
        def write_and_complete(tx: velocity.Transaction) -> None:
            write(tx)
            if job is not None:
                tx.done(job)

        try:
            self.db.run_transaction(write_and_complete, max_attempts=ATTEMPTS_MAX, timeout=None)
        except velocity.ConflictError:
            if job is None or job.extend():
                raise
            if job.lost:
                _report_lost(job)
            else:  # its task has completed it, in a transaction of its own
                self._transact(write, None)

    def enqueue_once(self, key: str, prepare: Callable[[], tuple[bytes, float | None]]) -> None:
        """Add the task that `prepare` returns, unless this key was used in the last hour."""

        def write(tx: velocity.Transaction) -> None:
            if not tx.contains(self._counters.name, key):
                tx.put(self._counters.name, key, {"value": 1}, ttl=PERIODIC_TTL)
                self._enqueue_in(tx, *prepare())

        with_resends(self._commit, write, None)

    def _enqueue_in(self, tx: velocity.Transaction, data: bytes, priority: float | None) -> None:
        tx.enqueue(self.queue, data, topic=TASKS, priority=_priority(priority))

    def join_chord(
        self,
        chord: Any,
        result: bytes,
        job: velocity.Job | None,
        prepare: Callable[[list[bytes | None]], tuple[bytes, float | None]],
    ) -> None:
        """Atomically store the result of a chord's member and acknowledge its job.

        The last member also adds the callback, which `prepare` builds from all results.
        """
        data, counters, key = self._data.name, self._counters.name, f"chord:{chord.cid}"

        def write(tx: velocity.Transaction) -> None:
            count = tx.get(counters, key, {"value": 0})["value"] + 1
            tx.put(data, f"{key}:{chord.idx}", {"value": result})
            if count < chord.size:
                tx.put(counters, key, {"value": count})
                return
            ids = [f"{key}:{index}" for index in range(chord.size)]
            parts = [None if part is None else part["value"] for part in tx.get_many(data, ids)]
            self._enqueue_in(tx, *prepare(parts))
            tx.delete(counters, key)
            for id in ids:
                tx.delete(data, id)

        self._commit(write, job)

    def reserve(self) -> tuple[bytes | None, velocity.Job | None, None]:
        """Wait for a task, and return it with its job, whose lease renews itself.

        The third item, None, leaves the task's retries as they are.
        """
        job = self.queue.claim(TASKS, wait=self.read_timeout)
        return None if job is None else job.body, job, None

    def ack(self, receipt: Receipt) -> bool:
        """Remove a reserved or dead task. Return False if its receipt is no longer valid."""
        if isinstance(receipt, str):
            return current_jobs(self.queue).delete_where({"_id": receipt, **DEAD}) > 0
        if receipt in self._deferred:
            self._commit(lambda tx: None, receipt)
            return not receipt.lost
        if not (done := retry_while_held(receipt, receipt.done, logger)) and receipt.lost:
            _report_lost(receipt)
        return done

    def touch(self, receipt: Receipt, timeout: float | None = None) -> bool:
        """Begin a new lease of `timeout` seconds. Return False if the current one was lost."""
        return not isinstance(receipt, str) and receipt.extend(timeout)

    def dequeue(self) -> bytes | None:
        """Wait for a task, and remove it at once."""
        data, job, _ = self.reserve()
        return data if job is not None and job.done() else None

    def queue_size(self) -> int:
        """Return the number of tasks that wait for a worker."""
        counts = self.queue.counts(TASKS)
        return counts["ready"] + counts["delayed"]

    def enqueued_items(self, limit: int | None = None) -> list[bytes]:
        """Return the tasks that wait for a worker, the next one first."""
        found = self.queue.jobs.find(_waiting(TASKS), sort=ORDER, limit=limit or None)
        return [job["body"] for job in found]

    def flush_queue(self) -> None:
        """Remove the tasks that wait for a worker."""
        self.queue.purge(TASKS)

    # --- the schedule ---

    def add_to_schedule(
        self,
        data: bytes,
        ts: datetime,
        priority: float | None = None,
        delay: float = 0,
        replaces: velocity.Job | None = None,
    ) -> None:
        """Add a task to the schedule, and atomically acknowledge the job that it `replaces`.

        `ts` has no time zone, so it serves only `read_schedule`. The workers of a `VelocityHuey`
        receive the task after `delay` seconds.
        """
        body, delay = {"eta": _number(ts), "message": data}, min(max(delay, 0), DELAY_MAX)
        self._put(body, replaces, topic=SCHEDULE, priority=_priority(priority), delay=delay)

    def read_schedule(self, ts: datetime) -> list[bytes]:
        """Remove and return the tasks that are due at `ts`."""
        due = {**_waiting(SCHEDULE), "body.eta": {"$lte": _number(ts)}}
        messages = []
        try:
            for job in self.queue.jobs.find(due, sort=["body.eta", "sequence"]):
                if self.queue.cancel(job.id):
                    messages.append(job["body"]["message"])
        except velocity.UnavailableError:
            if not messages:  # otherwise the caller must receive those that were removed
                raise
        return messages

    def schedule_size(self) -> int:
        """Return the number of tasks in the schedule."""
        counts = self.queue.counts(SCHEDULE)
        return counts["ready"] + counts["delayed"]

    def scheduled_items(self, limit: int | None = None) -> list[bytes]:
        """Return the tasks in the schedule, the earliest first."""
        found = self.queue.jobs.find(
            _waiting(SCHEDULE), sort=["body.eta", "sequence"], limit=limit or None
        )
        return [job["body"]["message"] for job in found]

    def flush_schedule(self) -> None:
        """Remove the tasks in the schedule."""
        self.queue.purge(SCHEDULE)

    # --- dead jobs, which are Huey's dead-letter queue ---

    def dlq_size(self) -> int:
        """Return the number of dead tasks."""
        return self.queue.counts()["dead"]

    def dlq_items(self, limit: int | None = None, receipts: bool = False) -> list[Any]:
        """Return the dead tasks, by descending priority and then by the time of their death."""
        jobs = self.queue.list("dead", limit=limit or None)
        return [(message_of(job), job.id) if receipts else message_of(job) for job in jobs]

    def dlq_requeue(self, count: int | None = None, receipt: str | None = None) -> int:
        """Revive the task of `receipt`, the first `count`, or all. Return their number."""
        if receipt is not None:
            return int(self.queue.revive(receipt))
        found = current_jobs(self.queue).find(
            DEAD, sort=ORDER, limit=count or None, fields=["state"]
        )
        return sum(self.queue.revive(job.id) for job in found)

    def flush_dlq(self) -> None:
        """Remove the dead tasks."""
        current_jobs(self.queue).delete_where(DEAD, batch_size=FLUSH_BATCH)

    # --- results and other values ---

    def put_data(self, key: Key, value: bytes, is_result: bool = False) -> None:
        """Store a value."""
        job, id = self._running_job(), _id(key)
        if is_result and job is not None and job in self._deferred:
            self._deferred[job][id] = value
            return
        try:
            self._idempotent(lambda: self._data.put(id, {"value": value}))
        except REJECTIONS:
            if job is None or not is_result:
                raise
            self._deferred[job] = {id: value}

    def _running_job(self) -> velocity.Job | None:
        """Return the job of the caller's task, if that is a task of this storage."""
        job = job_of(executing.get())
        return job if job is not None and is_job_of(self.queue, job) else None

    def _idempotent[T](self, write: Callable[[], T]) -> T:
        """Make a write that may be repeated. That of a task outlasts an outage."""
        if (job := self._running_job()) is None:
            return with_resends(write)
        return retry_while_held(job, write, logger, excluding=FULL)

    def put_if_empty(self, key: Key, value: bytes, ttl: float | None = None) -> bool:
        """Store a value unless the key has one. Return whether it was stored."""
        return self._data.compare_and_swap(_id(key), value={"value": value}, ttl=ttl).success

    def peek_data(self, key: Key) -> Any:
        """Return a value, or `EmptyData`."""
        found = self._data.get(_id(key))
        return EmptyData if found is None else found["value"]

    def peek_many(self, keys: Iterable[Key]) -> dict[Key, bytes]:
        """Return the values of those keys that have one."""
        keys = list(keys)
        if self._lacks_data():
            return {}
        found = self._data.get_many([_id(key) for key in keys])
        return {key: each["value"] for key, each in zip(keys, found) if each is not None}

    def pop_data(self, key: Key) -> Any:
        """Remove and return a value, or return `EmptyData`."""
        found = self._data.pop(_id(key), None)
        return EmptyData if found is None else found["value"]

    def delete_data(self, key: Key) -> bool:
        """Remove a value. Return True if it existed."""
        return self._idempotent(lambda: not self._lacks_data() and self._data.delete(_id(key)))

    def has_data_for_key(self, key: Key) -> bool:
        """Return whether the key has a value."""
        return _id(key) in self._data

    def wait_result(
        self, key: Key, timeout: float | None = None, backoff: float = 0, max_delay: float = 0
    ) -> bool:
        """Wait on a change stream until the key has a value. Return False at the timeout."""
        id, end = _id(key), time.monotonic() + (math.inf if timeout is None else timeout)
        while True:
            with contextlib.suppress(velocity.HistoryLostError):
                with self._data.watch({"_id": id}) as changes:
                    while id not in self._data:
                        if (left := end - time.monotonic()) <= 0:
                            return False
                        event = changes.next(min(left, WAIT_SLICE))
                        if event is not None and event.document is not None:
                            break
                return True

    def result_store_size(self) -> int:
        """Return the number of values."""
        return len(self._data)

    def result_items(self) -> dict[str, bytes]:
        """Return all values by their keys."""
        return {each.id: each["value"] for each in self._data.scan()}

    def flush_results(self) -> None:
        """Remove all values."""
        self._data.clear()

    # --- counters ---

    def incr(self, key: Key, amount: int = 1) -> int:
        """Atomically add to a counter, and return its new value."""
        counter = self._counters.find_one_and_update(
            {"_id": _id(key)}, {"$inc": {"value": amount}}, upsert=True
        )
        assert counter is not None
        return int(counter["value"])

    def delete_counter(self, key: Key) -> None:
        """Remove a counter."""
        self._counters.delete(_id(key))

    def flush_counters(self) -> None:
        """Remove all counters."""
        self._counters.clear()

    def flush_all(self) -> None:
        """Remove the waiting and dead tasks, the schedule, the values and the counters."""
        super().flush_all()
        self.flush_dlq()


def job_of(task: Any) -> velocity.Job | None:
    """Return the job in which a task was delivered. A task from `dlq()` has none."""
    receipt = getattr(task, "receipt", None)
    return receipt if isinstance(receipt, velocity.Job) else None


def message_of(job: velocity.Job | velocity.JobInfo) -> Any:
    """Return the serialized task of a job."""
    return job.body if job.topic == TASKS else job.body["message"]


def _portable(name: object) -> str:
    """Django's default name is that of its database, which may be a path."""
    text = str(name)
    if re.fullmatch(r"[A-Za-z0-9_-]{1,40}", text):
        return text
    digest = hashlib.sha256(text.encode(errors="backslashreplace")).hexdigest()
    return f"{re.sub(r'[^A-Za-z0-9]', '_', text)[-28:]}_{digest[:12]}"


def _priority(priority: float | None) -> int:
    if priority is None:
        return 0
    if not isinstance(priority, (int, float)) or priority != priority:
        raise velocity.QueryError(f"priority must be a number, got {priority!r:.80}")
    return round(max(-PRIORITY_MAX, min(priority * PRIORITY_SCALE, PRIORITY_MAX)))


def _waiting(topic: str) -> dict[str, Any]:
    return {"state": {"$in": ["delayed", "ready"]}, "topic": topic}


def _number(ts: datetime) -> float:
    return ts.replace(tzinfo=ts.tzinfo or UTC).timestamp()


def _id(key: object) -> str:
    return key.decode(errors="backslashreplace") if isinstance(key, bytes) else str(key)


def _report_lost(job: velocity.Job) -> None:
    logger.warning("The lease of job %s was lost. Its task may run again.", job.id)
