"""Strays: the handlers that still run in this process, although their jobs have been given up.

A thread cannot be stopped. So its job must not start beside it, and it may be the reason why
another job is late: it can hold a lock or a connection, or use the CPU.
"""

from __future__ import annotations

import threading
import weakref
from dataclasses import dataclass
from typing import TYPE_CHECKING

from velocity._core.engine import after_fork
from velocity._core.waiting import steady_clock
from velocity.py.api.queue.arguments import SECOND

if TYPE_CHECKING:
    from velocity.py.api.queue.job import Job
    from velocity.py.api.queue.state import QueueState

EXCUSED_MAX = 1000  # jobs that are remembered


@dataclass(frozen=True)
class _Stray:
    job: weakref.ref[Job]
    since: float  # a time of steady_clock

    @property
    def is_running(self) -> bool:
        return (job := self.job()) is not None and job._is_running


class Strays:
    """Those of one queue, from all its workers. Thread-safe."""

    def __init__(self) -> None:
        self.by_id: dict[str, _Stray] = {}  # it may have some that have returned
        self._excused: dict[str, None] = {}  # ids, oldest first
        self._lock = threading.Lock()

    def add(self, job: Job) -> None:
        with self._lock:
            self.by_id[job.id] = _Stray(weakref.ref(job), steady_clock())

    def forget_returned(self) -> None:
        with self._lock:
            self.by_id = {id: stray for id, stray in self.by_id.items() if stray.is_running}

    def excuse(self, late: Job) -> bool:
        """Return whether a stray has run during all of a job's time limit, and may be at fault."""
        began = steady_clock() + late._time_left() - late._time_limit / SECOND
        with self._lock:
            if not any(stray.since <= began and stray.is_running for stray in self.by_id.values()):
                return False
            self._excused[late.id] = None
            if len(self._excused) > EXCUSED_MAX:
                del self._excused[next(iter(self._excused))]
            return True

    def delay(self, job: Job) -> bool:
        """Return whether a job must wait for its earlier handler, or for all after an excuse."""
        with self._lock:
            if job.id in self._excused:
                return any(stray.is_running for stray in self.by_id.values())
            return job.id in self.by_id and self.by_id[job.id].is_running


_of_queues: weakref.WeakKeyDictionary[QueueState, Strays] = weakref.WeakKeyDictionary()
after_fork(_of_queues.clear)


def strays_of(state: QueueState) -> Strays:
    return _of_queues.setdefault(state, Strays())
