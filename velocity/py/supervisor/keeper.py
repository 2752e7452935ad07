"""Keeper: the supervisor's thread that uses the database, so that an outage delays no kill.

It renews the leases that a child cannot renew, settles the jobs of the children that have ended,
and holds the suspects until their turns.
"""

import threading
from collections import deque
from contextlib import suppress
from dataclasses import dataclass

from velocity._core.errors import VelocityError
from velocity._core.loggers import logger
from velocity._core.waiting import steady_clock
from velocity.py.api.queue.arguments import SECOND
from velocity.py.api.queue.events import RENEW
from velocity.py.api.queue.outages import is_transient
from velocity.py.api.queue.settlement import BATCH_MAX
from velocity.py.api.queue.state import QueueState
from velocity.py.api.queue.time_limits import NO_LIMIT, NOTICE, grant_overtime, move_deadline
from velocity.py.config.values import QUEUE_LEASE
from velocity.py.runtime.wakeup import Wakeup
from velocity.py.supervisor.attempts import Attempt, Ending, Held, Progress, attempts_on
from velocity.py.supervisor.child import Child
from velocity.py.supervisor.recovery import give_back, recover, unrecorded_claims

INTERVAL = 0.1  # seconds between two rounds
CLOSE_TIMEOUT = 15.0  # seconds for the last round


@dataclass
class _Unrecorded:
    """The jobs that a frozen child has claimed but not started, or finished but not settled."""

    jobs: list[Held]
    renew_at: float


class Keeper:
    """Its methods are for the supervisor's main thread, and never wait for the database."""

    def __init__(self, state: QueueState, children: list[Child]) -> None:
        self._state = state
        self._children = children  # which the main thread changes
        self._frozen: dict[Child, _Unrecorded] = {}
        self._endings: deque[Ending] = deque()  # until they are settled
        self._arriving: deque[Held] = deque()  # suspects whose time limits still run
        self._suspects: dict[Held, float] = {}  # in the order of their turns: when to renew each
        self._in_overtime: set[Held] = set()
        self._refused: set[Held] = set()
        self._lock = threading.Lock()  # of the suspects
        self._wakeup = Wakeup()
        self._holds_suspects = True
        self._is_closed = False
        self._thread = threading.Thread(target=self._run, name="velocity-keeper", daemon=True)
        self._thread.start()

    @property
    def is_recovering(self) -> bool:
        return bool(self._endings or self._arriving)

    @property
    def suspects(self) -> int:
        return len(self._suspects)

    def has_overtime(self, attempt: Attempt) -> bool:
        """Whether the job stays held after its time limit."""
        return attempt.held in self._in_overtime

    def recover(self, ending: Ending) -> None:
        self._endings.append(ending)
        self._wakeup.set()

    def add_suspect(self, job: Held) -> None:
        self._arriving.append(job)
        self._wakeup.set()

    def next_suspect(self) -> Held | None:
        with self._lock:
            if (job := next(iter(self._suspects), None)) is not None:
                del self._suspects[job]
            return job

    def release_suspects(self) -> None:
        """Leave the present and the future suspects to other workers."""
        self._holds_suspects = False
        self._wakeup.set()

    def close(self) -> None:
        """Make a last attempt to settle what is left. Unlike the other methods, this waits."""
        self._holds_suspects = False
        self._is_closed = True
        self._wakeup.set()
        self._thread.join(CLOSE_TIMEOUT)

    def _run(self) -> None:
        is_last = False
        while not is_last:
            self._wakeup.wait(INTERVAL)
            is_last = self._is_closed
            try:
                self._keep_running_jobs()
                self._keep_unrecorded_jobs()
                self._settle_endings()
                self._keep_suspects()
            except VelocityError as error:
                if is_last:
                    logger.warning("cannot release the jobs of %r: %s", self._name, error)

    @property
    def _name(self) -> str:
        return self._state.jobs.name

    def _keep_running_jobs(self) -> None:
        urgent = {
            attempt.held: (attempt, child.scoreboard)
            for child in self._children.copy()
            for attempt in attempts_on(child.scoreboard, NOTICE)
            if attempt.progress == Progress.RUNNING
        }
        self._in_overtime.intersection_update(urgent)
        self._refused.intersection_update(urgent)
        now, late = steady_clock(), []
        for job, (attempt, _) in urgent.items():
            if attempt.lease_end - now < job.lease / SECOND / 2 and job not in self._refused:
                late.append(job)
            if now < attempt.limit < now + NOTICE and job not in self._in_overtime:
                with suppress(VelocityError):  # then the supervisor kills it on time
                    if grant_overtime(self._state, *job):
                        self._in_overtime.add(job)
        for job, is_held in zip(late, self._renew(late)):
            attempt, scoreboard = urgent[job]
            if is_held:
                scoreboard.note_renewal(attempt.position, job.token, now + job.lease / SECOND)
            else:
                self._refused.add(job)

    def _keep_unrecorded_jobs(self) -> None:
        frozen = [each for each in self._children.copy() if each.is_frozen]
        self._frozen = {child: self._frozen[child] for child in frozen if child in self._frozen}
        for child in frozen:
            if child not in self._frozen:
                self._frozen[child] = _Unrecorded(self._find_unrecorded(child), 0.0)
            held, now = self._frozen[child], steady_clock()
            if held.jobs and held.renew_at <= now:
                self._renew(held.jobs)
                held.renew_at = now + held.jobs[0].lease / SECOND / 3

    def _find_unrecorded(self, child: Child) -> list[Held]:
        """Also remove their deadlines. If the child thaws, it enforces their time limits."""
        attempts = attempts_on(child.scoreboard)
        running = [each for each in attempts if each.progress == Progress.RUNNING]
        jobs = unrecorded_claims(self._state, child.claimant, running) if child.claimant else []
        if any(each.deadline for each in attempts):
            for job in jobs:
                move_deadline(self._state, *job, NO_LIMIT)
        return jobs

    def _renew(self, jobs: list[Held]) -> list[bool]:
        held: list[bool] = []
        for first in range(0, len(jobs), BATCH_MAX):
            leases = [list(job) for job in jobs[first : first + BATCH_MAX]]
            held += self._state.store.change_leases(RENEW, leases, 0)
        return held

    def _settle_endings(self) -> None:
        while self._endings:
            ending = self._endings[0]
            try:
                self._arriving += recover(self._state, ending)
            except VelocityError as error:
                lease = max([QUEUE_LEASE, *(each.lease / SECOND for each in ending.attempts)])
                if is_transient(error) and steady_clock() < ending.time + lease:
                    raise
                logger.warning("cannot release the jobs of %r: %s", self._name, error)
            self._endings.popleft()

    def _keep_suspects(self) -> None:
        while self._arriving:
            if self._holds_suspects:
                with suppress(VelocityError):  # then it is held until its time limit
                    move_deadline(self._state, *self._arriving[0], NO_LIMIT)
            with self._lock:
                self._suspects[self._arriving.popleft()] = 0.0
        now = steady_clock()
        if not self._holds_suspects:
            give_back(self._state, list(iter(self.next_suspect, None)))
            return
        with self._lock:
            due = [job for job, time in self._suspects.items() if time <= now]
        held, lost = self._renew(due), []
        with self._lock:
            for job, is_held in zip(due, held):
                if job in self._suspects and is_held:
                    self._suspects[job] = now + job.lease / SECOND / 3
                elif self._suspects.pop(job, None) is not None:
                    lost.append(job)
        give_back(self._state, lost)
