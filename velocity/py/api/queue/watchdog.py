"""Watchdog: the thread that acts when a running job exceeds its time limit or loses its lease.

Under a supervisor, the job keeps its slot and its lease until the handler returns or the process is
killed, and no other job starts. Otherwise the attempt ends at once, and the handler is a stray.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING

from velocity._core.errors import VelocityError
from velocity._core.loggers import logger
from velocity.py.api.queue.arguments import SECOND
from velocity.py.api.queue.settlement import named, time_out, unclaim
from velocity.py.api.queue.slots import Slots
from velocity.py.api.queue.strays import Strays
from velocity.py.api.queue.supervision import Supervision
from velocity.py.api.queue.time_limits import NOTICE, grant_overtime
from velocity.py.runtime.wakeup import Wakeup

if TYPE_CHECKING:
    from velocity.py.api.queue.job import Job

SLEEP_MIN, SLEEP_MAX = 0.02, 1.0  # seconds between two checks


class Watchdog:
    """Thread-safe, except that one thread calls `run`."""

    def __init__(self, slots: Slots, strays: Strays, supervision: Supervision) -> None:
        self.time_limit = 0  # of the latest job, in ns
        self._slots = slots
        self._strays = strays
        self._supervision = supervision
        self._in_overtime: set[Job] = set()
        self._wakeup = Wakeup()
        self._is_stopped = False

    def adapt_to(self, job: Job) -> None:
        """Check often enough for the time limit of a job."""
        self.time_limit = job._time_limit
        self._wakeup.set()

    def run(self, on_lost: Callable[[list[Job]], None]) -> None:
        """Check the running jobs until `stop`, and pass those that are lost to `on_lost`."""
        while not self._is_stopped:
            self._strays.forget_returned()
            running = [job for job in self._slots.running() if not job._is_settled]
            if lost := [job for job in running if job.lost and job not in self._slots.overdue]:
                if self._supervision.kills_handlers:
                    self._slots.mark_overdue(lost)
                else:
                    self._abandon(lost)
                on_lost(lost)
            sleep = max(self._prepare_deadlines(running), SLEEP_MIN)
            if (scoreboard := self._supervision.scoreboard) is not None:
                scoreboard.heartbeat(sleep)
            self._wakeup.wait(sleep)

    def stop(self) -> None:
        self._is_stopped = True
        self._wakeup.set()

    def end_late_attempt(self, job: Job) -> None:
        """Settle a job that has exceeded its time limit."""
        if job._lost is not None:
            return
        if self._strays.excuse(job):
            logger.warning(
                "%s has exceeded its time limit beside an abandoned handler, so the attempt does "
                "not count",
                named(job),
            )
            unclaim(job)
        else:
            time_out(job)

    def _prepare_deadlines(self, running: list[Job]) -> float:
        """Grant overtime to the jobs near their time limits. Return the seconds to sleep."""
        self._in_overtime.intersection_update(running)
        sleep = min(self.time_limit / SECOND / 4 or SLEEP_MAX, SLEEP_MAX)
        for job in running:
            if (left := job._time_left()) <= 0:
                continue
            if left < min(NOTICE, job._time_limit / SECOND / 2) and job not in self._in_overtime:
                self._in_overtime.add(job)
                with suppress(VelocityError):  # then the database ends the attempt
                    grant_overtime(job._state, job.id, job._token, job._length)
            sleep = min(sleep, job._time_left())
        return sleep

    def _abandon(self, lost: list[Job]) -> None:
        for job in lost:
            self._strays.add(job)
            logger.warning(
                "abandoning the handler of %s, which may run again: its lease or time limit has "
                "ended",
                named(job),
            )
            if job._time_left() <= 0:
                self.end_late_attempt(job)
            job._stop_renewal()
        self._slots.abandon(lost)
