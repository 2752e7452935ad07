"""Logs rejected connections and calls at a limited rate, so that they cannot flood the log."""

import time
from collections import Counter

from velocity._core.loggers import logger
from velocity.py.runtime.threads import native_lock

PERIOD = 60.0  # seconds
REPEATS_MAX = 5  # messages with the same cause in a period
MESSAGES_MAX = 100  # messages in a period


class RejectionLog:
    """Counts the messages that exceed the limits, and logs their number. Thread-safe.

    `summary` is the text that follows this number.
    """

    def __init__(self, summary: str) -> None:
        self._summary = summary
        self._lock = native_lock()
        self._logged: Counter[str] = Counter()  # by cause, in the current period
        self._suppressed = 0
        self._period_end = 0.0

    def warn(self, event: str, cause: str) -> None:
        self.end_period_if_due()
        with self._lock:
            if self._logged[cause] >= REPEATS_MAX or self._logged.total() >= MESSAGES_MAX:
                self._suppressed += 1
                return
            if not self._logged:
                self._period_end = time.monotonic() + PERIOD
            self._logged[cause] += 1
        logger.warning("%s: %s", event, cause)

    def next_summary(self) -> float:
        """Return the seconds after which to call `end_period_if_due`."""
        return max(self._period_end - time.monotonic(), 0.0) if self._logged else PERIOD

    def end_period_if_due(self) -> None:
        with self._lock:
            if time.monotonic() < self._period_end:
                return
            suppressed, self._suppressed = self._suppressed, 0
            self._logged.clear()
        if suppressed:
            logger.warning("%d more %s", suppressed, self._summary)
