"""CallCounts: call counts and latency histograms, for a backend without an engine."""

import threading
import time
from bisect import bisect_left
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from typing import Any

from velocity._core.engine import CALLS, TIME_BOUNDS
from velocity.py.runtime.threads import released_on_fork

_UNTIMED = nullcontext()


class _Nesting(threading.local):
    is_inside = False


class CallCounts:
    """The calls of one database handle, from all threads."""

    def __init__(self) -> None:
        self._lock = released_on_fork(threading.RLock())
        self._nesting = _Nesting()
        self.is_counting = False
        self._seconds = dict.fromkeys(CALLS, 0.0)
        self._times = {call: [0] * (len(TIME_BOUNDS) + 1) for call in CALLS}

    def calls(self) -> dict[str, dict[str, Any]]:
        """Implement `VelocityDB.calls`. Counting begins with the first request."""
        with self._lock:
            self.is_counting = True
            return {
                call: {"count": sum(times), "seconds": self._seconds[call], "times": list(times)}
                for call, times in self._times.items()
            }

    def timing(self, call: str) -> AbstractContextManager[None]:
        """Count a block as a call of this kind, unless it is part of another call."""
        return self._timed(call) if self.is_counting and not self._nesting.is_inside else _UNTIMED

    @contextmanager
    def _timed(self, call: str) -> Iterator[None]:
        began = time.perf_counter()
        try:
            self._nesting.is_inside = True
            yield
        finally:
            self._nesting.is_inside = False
            seconds = time.perf_counter() - began
            with self._lock:
                self._seconds[call] += seconds
                self._times[call][bisect_left(TIME_BOUNDS, seconds)] += 1
