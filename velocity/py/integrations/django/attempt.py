"""Runs one claimed task, and stores its outcome."""

import contextlib
import logging
import os
import socket
from functools import partial
from typing import Any

from django.db import connections
from django.tasks import base, signals

import velocity
from velocity.py.api.queue.events import DONE
from velocity.py.api.queue.outages import FULL, TRANSIENT
from velocity.py.api.queue.results import REJECTIONS
from velocity.py.integrations.django import records
from velocity.py.integrations.writes import retry_while_held, store_result

# Not below "velocity", which is silent unless logging is configured.
logger = logging.getLogger("velocity_worker")


def new_worker_id() -> str:
    """Return an id within Django's limit of 64 characters."""
    return f"{socket.gethostname()[:40]}:{os.getpid()}:{os.urandom(4).hex()}"


class Attempt:
    """One attempt at a task, by the worker that has claimed its job."""

    def __init__(self, backend: Any, job: velocity.Job, worker_id: str) -> None:
        self._backend, self._job, self._worker_id = backend, job, worker_id
        self._result: Any = None  # the TaskResult, once the task has been imported

    def run(self) -> None:
        """Only `KeyboardInterrupt` and permanent database errors propagate."""
        _close_stale_connections()
        try:
            if (body := self._register()) is not None:
                self._execute(body)
        except KeyboardInterrupt:
            with contextlib.suppress(*TRANSIENT):  # then its lease ends
                self._job.release(keep_position=True)
            raise
        except TRANSIENT as error:
            logger.error("Task id=%s may run again: %s", self._job.id, error)
        finally:
            _close_stale_connections()

    def _register(self) -> records.Record | None:
        """Store the worker's id first, so that it survives a kill. Return the job's new body.

        In a full database, the task runs without that record. None means that the lease is lost.
        """
        job, jobs = self._job, self._backend.queue.jobs
        body = records.with_run(job, self._worker_id)
        held = {"state": "held", "attempts": job.attempts}
        write = partial(jobs.compare_and_swap, job.id, held, {"body": body})
        with contextlib.suppress(*FULL):
            if not retry_while_held(job, write, logger, excluding=FULL).success:
                self._report_lost()
                return None
        return body

    def _execute(self, body: records.Record) -> None:
        try:
            outcome = records.success(self._call(body))
        except KeyboardInterrupt:
            raise
        except BaseException as error:
            self._finish(records.failure(error))  # Django logs the exception being handled
        else:
            self._finish(outcome)

    def _call(self, body: records.Record) -> Any:
        job, alias = self._job, self._backend.alias
        task = records.task_of(job, alias)
        self._result = result = records.unfinished(task, alias, job.id, body, running=True)
        signals.task_started.send_robust(type(self._backend), task_result=result)
        context = [base.TaskContext(task_result=result)] if task.takes_context else []
        return task.call(*context, *result.args, **result.kwargs)

    def _finish(self, outcome: records.Record) -> None:
        """A return value that does not fit fails the task, if the error takes less space.

        Otherwise the job is removed, which makes space for the results of the next tasks.
        """
        job = self._job
        try:
            is_done = store_result(job, partial(job._done_with, outcome), logger)
        except REJECTIONS as error:
            failure = records.failure(error)
            if len(outcome.get("value", "")) > len(failure["error"]["traceback"]):
                self._finish(failure)
                return
            is_done = retry_while_held(job, partial(job._settle, DONE, None, 0, 0), logger)
            logger.error("Task id=%s is finished, but its result is not kept: %s", job.id, error)
        if not is_done:
            self._report_lost()
            return
        if self._result is None:
            logger.exception("Task id=%s path=%s could not be loaded", job.id, job.body["task"])
            return
        records.finish(self._result, outcome)
        signals.task_finished.send_robust(type(self._backend), task_result=self._result)

    def _report_lost(self) -> None:
        logger.warning("Task id=%s lost its lease, so this attempt is discarded", self._job.id)


def _close_stale_connections() -> None:
    """Do as Django does around a request, but spare the transaction of a `TestCase`."""
    for connection in connections.all(initialized_only=True):
        if not connection.in_atomic_block:
            connection.close_if_unusable_or_obsolete()
