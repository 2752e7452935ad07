"""Outage: paces and logs the retries of a loop that outlasts the failures of its database."""

from __future__ import annotations

from velocity._core.engine import new_token
from velocity._core.errors import (
    ConflictError,
    MemoryLimitError,
    QueryTimeoutError,
    StorageError,
    UnavailableError,
)
from velocity._core.loggers import logger

DELAY_MIN, DELAY_MAX = 0.05, 2.0  # seconds
_TRANSIENT = ConflictError, MemoryLimitError, QueryTimeoutError, StorageError, UnavailableError


def is_transient(error: BaseException) -> bool:
    return isinstance(error, _TRANSIENT) or hasattr(error, "outcome")  # a node may resume


class Outage:
    """`action` completes the words "cannot ..."."""

    def __init__(self, action: str) -> None:
        self._action, self._delay = action, 0.0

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
            logger.warning("cannot %s, retrying: %s", self._action, error)
        return self._delay * (1 - new_token() % 256 / 512)

    def end(self) -> None:
        if self._delay:
            self._delay = 0.0
            logger.info("can %s again", self._action)
