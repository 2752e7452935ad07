"""Measures the CPU time that a store uses outside the calling thread.

Checkpoints and compactions come in bursts, often after the writes that cause them. A median of
short blocks would omit them, so their total is divided among the calls of all rounds.
"""

import time
from collections.abc import Callable

IDLE_SHARE = 0.1  # of one CPU
POLLS_MAX = 200


class Background:
    """Counts from the moment at which earlier work has finished. Use it from one thread.

    Args:
        idle_s: How long the other threads must be idle for their work to count as finished.
        clock: Returns the CPU nanoseconds of all threads, including the calling one.
    """

    def __init__(self, idle_s: float, clock: Callable[[], int] = time.process_time_ns) -> None:
        self._idle_s, self._clock = idle_s, clock
        self._start = self._when_idle()

    def _when_idle(self) -> int:
        now = self._clock() - time.thread_time_ns()
        for _ in range(POLLS_MAX):
            time.sleep(self._idle_s)
            before, now = now, self._clock() - time.thread_time_ns()
            if now - before < IDLE_SHARE * self._idle_s * 1e9:
                break
        return now

    def wait(self) -> None:
        """Wait for the work in progress."""
        self._when_idle()

    def total_ns(self) -> int:
        """Wait for the work in progress, and return the CPU time so far."""
        return max(0, self._when_idle() - self._start)
