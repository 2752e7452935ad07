"""The writes of a worker's task in a full database: results, chords and further messages.

Only a transaction that completes a job may use the queue's headroom. So once a write is refused,
it and the task's later writes wait for the end of the task, and are committed together with the
acknowledgement of its message. A task that is acknowledged early can only wait for space.

No `MemoryLimitError` may reach Celery, whose worker exits after any `MemoryError`.
"""

import contextlib
from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple
from weakref import WeakKeyDictionary

from celery import states
from kombu.exceptions import OperationalError

import velocity
from velocity._core.loggers import child_logger
from velocity.py.api.queue.outages import FULL, TRANSIENT
from velocity.py.api.queue.results import REJECTIONS
from velocity.py.integrations.celery import framework
from velocity.py.integrations.celery.storage import LEASE, MESSAGES
from velocity.py.integrations.writes import retry_while_held, store_result, wait_for_space

logger = child_logger("celery")

DEFERRED_MAX = 1000  # required writes of one task


class Write(NamedTuple):
    alone: Callable[[], object]
    within: Callable[[velocity.Transaction], object]  # the same, as part of a transaction
    result_key: str | None = None  # of a result, which is optional and replaces its predecessor
    afterwards: Callable[[], object] = lambda: None


class _Deferred:
    """The writes that wait for the end of a task, whose message is `job`."""

    def __init__(self, db: velocity.VelocityDB, job: velocity.Job) -> None:
        self.db = db
        self._job = job
        self._results: dict[str, Write] = {}
        self._required: list[Write] = []

    def add(self, write: Write) -> None:
        if write.result_key is not None:
            self._results[write.result_key] = write
        elif len(self._required) < DEFERRED_MAX:
            self._required.append(write)
        else:
            raise OperationalError(f"the database is full, and {DEFERRED_MAX} writes are waiting")

    def write_separately(self) -> None:
        for write in [*self._results.values(), *self._required]:
            _write_without_headroom(write)

    def acknowledge(self) -> None:
        """Without its required writes, the message is delivered again."""
        job = self._job
        try:
            if not (self._results and self._commit_with_results()):
                retry_while_held(job, partial(self._commit, self._required), logger)
        except Exception as error:
            logger.error("cannot finish message %s, so it may run again: %s", job.id, error)
            with contextlib.suppress(*TRANSIENT):
                job.retry(error=error)
            return
        for write in self._required:
            write.afterwards()

    def _commit_with_results(self) -> bool:
        writes = [*self._results.values(), *self._required]
        try:
            store_result(self._job, partial(self._commit, writes), logger)
        except REJECTIONS as error:
            for key in self._results:
                _report_lost(key, error)
            return False
        return True

    def _commit(self, writes: list[Write]) -> None:
        def apply(tx: velocity.Transaction) -> None:
            for write in writes:
                write.within(tx)
            tx.done(self._job)

        self.db.run_transaction(apply)


_deferred: WeakKeyDictionary[Any, _Deferred | None] = WeakKeyDictionary()  # None: it has ended
_is_worker = False


def enter_worker() -> None:
    """Make results optional in this process. A worker also stores some outside of tasks."""
    global _is_worker
    if not _is_worker:
        framework.replace_task_errors(_without_memory_error)
    _is_worker = True


def _without_memory_error(error: BaseException) -> BaseException:
    is_full = isinstance(error, velocity.MemoryLimitError)
    return OperationalError(str(error)) if is_full else error


def apply(db: velocity.VelocityDB, write: Write) -> None:
    """Make a write. Outside a worker, a full database raises as usual."""
    task = framework.worker_task()
    deferred = None if task is None else _deferred.get(task.request)
    if deferred is not None and deferred.db is db:  # it must not overtake the earlier ones
        deferred.add(write)
        return
    try:
        write.alone()
    except velocity.SchemaError as error:  # it is too large
        if task is None or write.result_key is None:
            raise
        _report_lost(write.result_key, error)
    except FULL:
        if task is None and not (_is_worker and write.result_key):
            raise
        if (job := _unacknowledged(db, task)) is None:
            _write_without_headroom(write)
        else:
            deferred = _deferred[task.request] = _Deferred(db, job)
            deferred.add(write)
    else:
        write.afterwards()


def end_task(task: Any, state: str | None = None, **details: object) -> None:
    """Commit the deferred writes. It receives the signal `task_postrun`."""
    if (deferred := _deferred.get(task.request)) is None:
        return
    _deferred[task.request] = None
    if framework.is_acknowledged_after(task, state or states.REJECTED):
        deferred.acknowledge()
    else:
        deferred.write_separately()


def _unacknowledged(db: velocity.VelocityDB, task: Any) -> velocity.Job | None:
    """Return the job of a running task's message, if it is held in this database."""
    if task is None or not task.acks_late or task.request in _deferred:
        return None
    receipt = (task.request.properties or {}).get("delivery_tag", "")
    lease = task.app.conf.broker_transport_options.get("lease", LEASE)
    try:
        job = db.queue(MESSAGES, lease=lease, create=False).job(receipt)
    except velocity.NotFoundError, velocity.PermissionDeniedError, velocity.QueryError:
        return None  # it came from another broker
    return None if job.lost else job


def _write_without_headroom(write: Write) -> None:
    try:
        wait_for_space(None, write.alone, logger)
    except FULL as error:
        if write.result_key is None:
            raise OperationalError(str(error)) from error
        _report_lost(write.result_key, error)
    else:
        write.afterwards()


def _report_lost(key: str, error: Exception) -> None:
    logger.error("the result %s is not stored: %s", key, error)
