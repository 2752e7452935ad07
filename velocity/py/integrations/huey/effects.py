"""Failures of a task that commits its effects together with its job, through `Transaction.done`.

Huey acknowledges a task that raises an exception, or retries it as a new job. The first would lose
effects that were not committed, and the second would repeat those that were.
"""

import time
from collections.abc import Callable
from typing import Any

from huey.exceptions import TaskTimeout

import velocity
from velocity.py.api.queue.outages import TRANSIENT
from velocity.py.api.queue.transactional import is_committed, is_enlisted
from velocity.py.api.transactions.retries import Retries

RUNS_MAX = 20  # of a task whose transaction conflicts, in one delivery


class Uncommitted(BaseException):
    """Ends a delivery without an outcome. Huey would record an `Exception` as the task's result."""


def run_task(task: Any, job: velocity.Job, function: Callable[[], Any]) -> Any:
    """Call a task's function, and repeat it if the transaction that completes its job conflicts."""
    retries = Retries(RUNS_MAX, None)
    while True:
        try:
            return function()
        except Exception as error:
            if is_committed(job) or not is_enlisted(job) or _is_outcome(job, error):
                raise
            is_repeatable = isinstance(error, velocity.ConflictError) and not job.lost
            if not is_repeatable or (delay := retries.next_delay()) is None:
                raise Uncommitted from error
        finally:
            if is_committed(job):
                task.retries = 0  # also after a return: Huey may fail to pickle the result
        time.sleep(delay)


def _is_outcome(job: velocity.Job, error: Exception) -> bool:
    """Return whether the error is the task's result, which no other delivery will supply."""
    try:
        if job.extend():
            return not isinstance(error, TRANSIENT)
    except TRANSIENT:
        return False
    # Another worker has the job, unless this error has interrupted a commit that succeeded.
    if isinstance(error, velocity.UnavailableError):
        return error.outcome == "unknown"
    return isinstance(error, TaskTimeout)
