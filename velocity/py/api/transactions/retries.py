"""Decides whether, when and how `run_transaction` retries a transaction."""

import inspect
import time
from datetime import timedelta

from velocity._core.errors import ConfigError, ConflictError, VelocityError
from velocity.py.api.methods import Timeout
from velocity.py.api.transactions.locking_transaction import LockingTransaction, ReadLock
from velocity.py.api.transactions.snapshot_transaction import SnapshotTransaction
from velocity.py.api.transactions.transaction import Transaction
from velocity.py.api.writes.attempts import OPTIMISTIC_MAX, backoff
from velocity.py.api.writes.filtered_writes import APPLICATION_LEASE
from velocity.py.config.settings import seconds_setting


def check_finished[T](result: T) -> T:
    """Return the result of a synchronous function, unless its body has yet to run."""
    if inspect.iscoroutine(result):
        result.close()
        raise TypeError(
            "run_transaction requires an ordinary function, got a coroutine function. Use the "
            "method of velocity.aio instead"
        )
    return result


class Retries:
    """The attempts of one call."""

    def __init__(self, max_attempts: int | None, timeout: Timeout) -> None:
        if max_attempts is not None and (type(max_attempts) is not int or max_attempts < 1):
            raise ConfigError(
                f"max_attempts must be a positive integer or None, got {max_attempts!r:.80}"
            )
        if isinstance(timeout, timedelta):
            timeout = timeout.total_seconds()
        seconds = float("inf") if timeout is None else seconds_setting("timeout", timeout)
        self._deadline = time.monotonic() + seconds
        self._max_attempts, self._attempts = max_attempts, 0
        self._is_repeatable = True
        self._discarded_writes = self._has_tried_snapshot = False
        self._lock: ReadLock | None = None
        # The next attempt, unless it is an ordinary transaction.
        self.prepared: SnapshotTransaction | LockingTransaction | None = None

    def function_failed(self, tx: Transaction) -> None:
        """Raise ConflictError if the function may have failed because its reads were outdated."""
        self._is_repeatable = not tx._ended  # else the function may have committed it
        if not self._is_repeatable:
            return
        self._discarded_writes = tx._has_writes()
        try:
            tx._validate_reads()
        except ConflictError:
            raise
        except VelocityError:  # must not replace the function's exception
            pass

    def delay(self, tx: Transaction) -> float | None:
        """Return the seconds to wait after a conflict, or None if it is final."""
        jobs = tx._completed or ()
        if not self._is_repeatable or any(job.lost or job._is_settled for job in jobs):
            return None
        has_written, self._discarded_writes = self._discarded_writes or tx._has_writes(), False
        uses_snapshot = not has_written and tx._db.capabilities.snapshots
        delay = self.next_delay()
        self.prepared = SnapshotTransaction(tx._db) if uses_snapshot else self._locking(tx)
        if not uses_snapshot or self._has_tried_snapshot or self._attempts == self._max_attempts:
            return delay
        self._has_tried_snapshot = True
        return 0  # even after the deadline, or a reader that outlasts it would never finish

    def _locking(self, failed: Transaction) -> LockingTransaction | None:
        if self._attempts < OPTIMISTIC_MAX:
            return None
        self._lock = self._lock or failed._db._backend._read_lock(APPLICATION_LEASE)
        return None if self._lock is None else LockingTransaction(failed, self._lock)

    def next_delay(self) -> float | None:
        """Count a failed attempt. Return the seconds until the next, or None if it was the last."""
        self._attempts += 1
        left = self._deadline - time.monotonic()
        if left <= 0 or self._attempts == self._max_attempts:
            return None
        return min(backoff(self._attempts - 1), left)
