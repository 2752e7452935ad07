"""Clocks that a test advances, so that no timer fires because the machine is slow."""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from support.waiting import repeat_until
from velocity import Job
from velocity._core import engine


class ManualClock:
    def __init__(self) -> None:
        self._now = 0.0

    def __call__(self) -> float:
        return self._now

    def advance(self, seconds: float) -> None:
        self._now += seconds


@contextmanager
def engines_ahead(seconds: int) -> Iterator[None]:
    """Advance the clock on which this process's engines expire documents and leases."""
    engine.clock_shift(seconds)
    try:
        yield
    finally:
        engine.clock_shift(0)


def await_renewal(job: Job, sleep: Callable[[float], object] = time.sleep) -> None:
    """Advance the holder's clock by the job's lease, which only a renewal can then restore."""
    job._renewer.advance_clock(job._length / 1e9)
    for _ in repeat_until(lambda: not job.lost):
        sleep(0.001)
