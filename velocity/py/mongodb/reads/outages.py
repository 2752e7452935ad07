"""Patience: lets a long read wait for a failover or a restart."""

import time
from collections.abc import Callable

from velocity._core.errors import UnavailableError
from velocity._core.limits import check
from velocity.py.mongodb.client.connection import Connection
from velocity.py.mongodb.reads.states import has_expired

# Times in seconds.
OUTAGE_MAX = 30.0  # or the database's timeout, if that is longer
_PAUSE = 0.1


class Patience:
    """Encloses each attempt, and suppresses its error if another attempt should follow.

    A read that has not begun has nothing to lose, so it fails after the database's timeout.
    """

    def __init__(self, connection: Connection, has_begun: bool = True) -> None:
        self._timeout = connection.timeout
        self._deadline = None if has_begun else time.monotonic() + self._timeout
        self._has_failed = False

    def reset(self) -> None:
        """Record that the read has advanced."""
        self._deadline = None

    def run[T](self, read: Callable[[], T]) -> T:
        while True:
            with self:
                return read()

    def __enter__(self) -> None:
        check()

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> bool:
        if error is None or not (isinstance(error, UnavailableError) or has_expired(error)):
            return False
        is_first, self._has_failed = not self._has_failed, True
        if self._deadline is None or (is_first and has_expired(error)):
            self._deadline = time.monotonic() + max(self._timeout, OUTAGE_MAX)
            return True
        time.sleep(_PAUSE)
        return time.monotonic() < self._deadline
