"""Runs one claimed task, and stores its outcome."""

from __future__ import annotations

import logging
import os
import socket
import time
from collections.abc import Callable
from typing import Any

from django.db import connections

import velocity
from velocity.py.integrations.django import records
from velocity.py.integrations.django.framework import base, signals

# Not below "velocity", which is silent unless logging is configured.
logger = logging.getLogger("velocity_worker")

RETRY_PAUSE = 0.5  # seconds between two calls to an unavailable database
# The database rejects an outcome with these if it is too large.
REJECTIONS = velocity.SchemaError, velocity.QueryError, velocity.MemoryLimitError


def new_worker_id() -> str:
    """Return an id within Django's limit of 64 characters."""
    return f"{socket.gethostname()[:40]}:{os.getpid()}:{os.urandom(4).hex()}"


class Attempt:
    """One attempt at a task, by the worker that has claimed its job."""

    def __init__(self, backend: Any, job: velocity.Job, worker_id: str) -> None:
        self._backend, self._job, self._worker_id = backend, job, worker_id
        self._result: Any = None  # the TaskResult, once the task has been imported

    def run(self) -> None:
        """Only `KeyboardInterrupt` and database errors propagate."""
        _close_stale_connections()
        try:
            if (body := self._register()) is not None:
                self._execute(body)
        except KeyboardInterrupt:
            self._job.release(keep_position=True)
            raise
        finally:
            _close_stale_connections()

    def _register(self) -> records.Record | None:
        """Store the worker's id first, so that it survives a kill. Return the job's new body."""
        job, jobs = self._job, self._backend.queue.jobs
        body = records.with_run(job, self._worker_id)
        held = {"state": "held", "attempts": job.attempts}
        stored = self._write(lambda: jobs.compare_and_swap(job.id, held, {"body": body}).success)
        return body if stored else None

    def _execute(self, body: records.Record) -> None:
        try:
            outcome = records.success(self._call(body))
        except KeyboardInterrupt:
            raise
        except BaseException as error:
            self._finish(records.failure(error))  # Django logs the exception being handled
            return
        try:
            self._finish(outcome)
        except REJECTIONS as error:
            self._finish(records.failure(error))

    def _call(self, body: records.Record) -> Any:
        job, alias = self._job, self._backend.alias
        task = records.task_of(job, alias)
        self._result = result = records.unfinished(task, alias, job.id, body, running=True)
        signals.task_started.send_robust(type(self._backend), task_result=result)
        context = [base.TaskContext(task_result=result)] if task.takes_context else []
        return task.call(*context, *result.args, **result.kwargs)

    def _finish(self, outcome: records.Record) -> None:
        job = self._job
        if not self._write(lambda: job.done(outcome)):
            return
        if self._result is None:
            logger.exception("Task id=%s path=%s could not be loaded", job.id, job.body["task"])
            return
        records.finish(self._result, outcome)
        signals.task_finished.send_robust(type(self._backend), task_result=self._result)

    def _write(self, write: Callable[[], bool]) -> bool:
        """Repeat a write while the database is unavailable. Return False if the lease is lost."""
        while True:
            try:
                if write():
                    return True
                break
            except velocity.UnavailableError:
                if self._job.lost:
                    break
                time.sleep(RETRY_PAUSE)
        logger.warning("Task id=%s lost its lease, so this attempt is discarded", self._job.id)
        return False


def _close_stale_connections() -> None:
    """Do as Django does around a request, but spare the transaction of a `TestCase`."""
    for connection in connections.all(initialized_only=True):
        if not connection.in_atomic_block:
            connection.close_if_unusable_or_obsolete()
