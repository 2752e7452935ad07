"""The failure policy of all workers: which errors pass, and how a failed call is repeated."""

from __future__ import annotations

import math
import time
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from velocity._core.engine import new_token
from velocity._core.errors import (
    ConflictError,
    MemoryLimitError,
    QueryTimeoutError,
    StorageError,
    UnavailableError,
)
from velocity._core.loggers import logger
from velocity.py.api.queue.arguments import SECOND
from velocity.py.api.writes.outcomes import add_attempt

if TYPE_CHECKING:
    from logging import Logger

    from velocity.py.api.queue.job import Job


RESENDS = 3  # of a call whose outcome is unknown
DELAY_MIN, DELAY_MAX = 0.05, 2.0  # seconds
FULL = MemoryLimitError, StorageError  # the database has no space for a write
TRANSIENT = (*FULL, ConflictError, QueryTimeoutError, UnavailableError)


def is_transient(error: BaseException) -> bool:
    return isinstance(error, TRANSIENT) or hasattr(error, "outcome")  # a node may resume


def with_resends[T](call: Callable[..., T], *args: Any, **kwargs: Any) -> T:
    """Make an idempotent call, and repeat it while its outcome is unknown."""
    try:
        return call(*args, **kwargs)
    except UnavailableError as error:
        return resend_after(error, call, *args, **kwargs)


def resend_after[T](
    error: UnavailableError, call: Callable[..., T], *args: Any, **kwargs: Any
) -> T:
    """Repeat a call that has failed with this error, while its outcome is unknown."""
    for _ in range(RESENDS if error.outcome == "unknown" else 0):
        try:
            return call(*args, **kwargs)
        except UnavailableError as next_error:
            if next_error.outcome != "unknown":
                break
            add_attempt(error, next_error)
    raise error


class Outage:
    """Paces and logs the retries of a loop that outlasts the failures of its database.

    `action` completes the words "cannot ...".
    """

    def __init__(self, action: str, log: Logger = logger) -> None:
        self._action = action
        self._log = log
        self._delay = 0.0

    @property
    def is_ongoing(self) -> bool:
        """While it is, a call should not wait: only its return shows that the outage is over."""
        return self._delay > 0

    def delay_after(self, error: Exception) -> float:
        """Return the seconds until the next attempt, or raise the error if it is permanent."""
        if not is_transient(error):
            raise error
        is_first, self._delay = not self._delay, min(2 * self._delay or DELAY_MIN, DELAY_MAX)
        if is_first:
            self._log.warning("cannot %s, retrying: %s", self._action, error)
        return self._delay * (1 - new_token() % 256 / 512)

    def end(self) -> None:
        if self._delay:
            self._delay = 0.0
            self._log.info("can %s again", self._action)


class LeaseRetries:
    """Paces the attempts at a write for a held job, and ends them with its lease.

    They last at most one lease, even if renewals still succeed.
    """

    def __init__(self, job: Job, action: str, log: Logger = logger) -> None:
        self._job = job
        self._outage = Outage(action, log)
        self._end = math.inf

    def delay_after(self, error: Exception) -> float:
        """Return the seconds until the next attempt, or 0 if there is none."""
        now = time.monotonic()
        self._end = min(self._end, now + self._job._length / SECOND)
        if not is_transient(error) or self._job.lost or now >= self._end:
            return 0
        return self._outage.delay_after(error)
