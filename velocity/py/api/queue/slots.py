"""Slots: assigns the steps of a worker to its runners, which are threads or tasks.

A job occupies one of `concurrency` slots from its claim until it is settled. A step is a claim for
the free slots, a handler, or the completion of the finished jobs. Batches form while the previous
call is in progress, so none waits for a handler or a timer. Only full ones run concurrently.

Every step occupies a slot, so there is a runner for each. A runner that leaves a step behind wakes
one other, which does the same. Handlers that do not block thus run without thread switches.
"""

import threading
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from velocity.py.api.queue.job import Job
from velocity.py.api.queue.settlement import Results, Settlement


@dataclass(slots=True)
class Claim:
    count: int
    waits: bool  # one claim at a time does, because a wait takes a connection


NEXT = Claim(1, False)  # for a slot that its runner keeps

Step = Claim | Job | Results | Settlement
Wake = Callable[[], None]


class Slots:
    """Thread-safe. It never calls the database. `batch` is the most jobs of one call."""

    def __init__(self, concurrency: int, batch: int) -> None:
        self.held: set[Job] = set()
        self.abandoned: set[Job] = set()  # lost jobs, which have a runner but no slot
        self.overdue: set[Job] = set()  # lost jobs that keep their slots, and pause the claims
        self.is_stopping = False
        self.concurrency = concurrency
        self._batch = batch
        self._makes_claims = True
        self._lock = threading.Lock()
        self._ready: deque[Job | Settlement] = deque()
        self._finished: deque[Job] = deque()
        self._results: Results = {}  # of the finished jobs, until their completion has ended
        self._claims = self._completions = 0  # in progress
        self._reserved = 0  # slots of those claims
        self._claims_max = 1  # grows while claims find jobs
        self._is_waiting = self._is_claims_turn = False
        self._runners = 0
        self._idle: list[Wake] = []
        self._woken: Wake | None = None  # until it takes a step

    def limit_to(self, job: Job) -> None:
        """Run a job that is already held, and claim no other."""
        self._makes_claims = False
        self.held.add(job)
        self._ready.append(job)

    @property
    def is_exhausted(self) -> bool:
        """Whether the job of `limit_to` has left its slot."""
        return not (self._makes_claims or self.held)

    # --- runners ---

    def add_runners(self) -> int:
        """Return the number of runners that the worker must start."""
        with self._lock:
            missing = max(0, self.concurrency + len(self.abandoned) - self._runners)
            self._runners += missing
            return missing

    def remove_runner(self, wake: Wake) -> None:
        with self._lock:
            self._runners -= 1
            if wake is self._woken:
                self._woken = None
            elif wake in self._idle:
                self._idle.remove(wake)
            self._offer()

    def take(self, wake: Wake) -> Step | None:
        """Return a runner's next step. After None, it must sleep until `wake` is called."""
        step: Step
        with self._lock:
            if wake is self._woken:
                self._woken = None
            if self._ready:
                step = self._ready.popleft()
            elif claim := self._next_claim():
                step, self._is_claims_turn = claim, False
                self._claims += 1
                self._reserved += claim.count
                self._is_waiting |= claim.waits
            elif count := self._next_completion():
                jobs = [self._finished.popleft() for _ in range(count)]
                step = {job: self._results[job] for job in jobs}
                self._completions += 1
            else:
                self._idle.append(wake)
                return None
            if self._idle:
                self._offer()
            return step

    def offer(self) -> None:
        """Wake a runner if there is a step. Call it after a change that no `take` follows."""
        with self._lock:
            self._offer()

    def _offer(self) -> None:
        if self._woken is None and self._idle:
            if self._ready or self._next_completion() or self._next_claim():
                self._woken = self._idle.pop()
                self._woken()

    def wake(self, count: int) -> None:
        with self._lock:
            for _ in range(min(count, len(self._idle))):
                self._idle.pop()()

    # --- claims ---

    def _is_paused(self) -> bool:
        return bool(self.overdue) or not self._makes_claims

    def _next_claim(self) -> Claim | None:
        free = self.concurrency - len(self.held) - self._reserved
        if free <= 0 or self.is_stopping or self._is_paused():
            return None
        if free >= self._batch:
            may_begin, free = self._claims < self._claims_max, self._batch
        else:  # it waits for one completion, or else batches would split and never merge
            may_begin = not self._claims and (self._is_claims_turn or not self._results)
        return Claim(free, not self._is_waiting) if may_begin else None

    def begin_refill(self, results: Results) -> Claim | None:
        """Return a claim for the free slots and for those of a completion that is in progress."""
        with self._lock:
            count = self.concurrency - len(self.held) - self._reserved
            count += len(self.held.intersection(results))
            if count <= 0 or self._is_waiting or self._is_paused():
                return None
            self._claims += 1
            self._reserved += (count := min(count, self._batch))
            return Claim(count, False)

    def end_claim(self, claim: Claim, jobs: list[Job]) -> Job | None:
        """Return the first job, which is the caller's next step."""
        with self._lock:
            self._claims -= 1
            self._reserved -= claim.count
            if claim.waits:
                self._is_waiting = False
            self._claims_max = self._claims + 2 if len(jobs) == claim.count else 1
            if not jobs:
                return None
            self.held.update(jobs)
            if claim is not NEXT or self._idle:
                self._ready += jobs[1:]
                self._offer()
            return jobs[0]

    def take_unstarted(self) -> list[Job]:
        """Return the jobs that no runner has taken. The caller must release and free them."""
        with self._lock:
            steps = self._ready
            self._ready = deque(step for step in steps if not isinstance(step, Job))
            return [step for step in steps if isinstance(step, Job)]

    # --- completions ---

    def finish(self, job: Job, result: Any) -> None:
        """Leave a job for the next completion."""
        with self._lock:
            self._finished.append(job)
            self._results[job] = result

    def _next_completion(self) -> int:
        if (count := len(self._finished)) >= self._batch:
            return self._batch
        return 0 if self._completions else count

    def end_completion(self, results: Results, has_succeeded: bool) -> None:
        """After a failure each job is settled separately, because one may be the cause."""
        with self._lock:
            self._completions -= 1
            self._is_claims_turn = not self._claims
            for job in results:
                del self._results[job]
            if has_succeeded:
                self.held.difference_update(results)
                self.abandoned.difference_update(results)
                self.overdue.difference_update(results)
            else:
                self._ready += [Settlement(*each) for each in results.items()]

    def free(self, job: Job, may_claim: bool = False) -> Claim | None:
        """Without batches, return the claim that refills the slot, as the caller's next step."""
        with self._lock:
            if job not in self.held:
                self.abandoned.discard(job)
                return None
            self.held.remove(job)
            self.overdue.discard(job)
            if not may_claim or self._batch > 1 or self._is_waiting or self._is_paused():
                return None
            self._claims += 1
            self._reserved += 1
            return NEXT

    # --- lost jobs ---

    def running(self) -> list[Job]:
        """Return the held jobs whose handlers are running."""
        with self._lock:
            return [job for job in self.held if job._is_running]

    def abandon(self, jobs: list[Job]) -> None:
        """Free the slots of jobs whose handlers continue."""
        with self._lock:
            self.abandoned |= self.held.intersection(jobs)
            self.held.difference_update(jobs)

    def mark_overdue(self, jobs: list[Job]) -> None:
        with self._lock:
            self.overdue |= self.held.intersection(jobs)

    def unsettled(self) -> tuple[Results, set[Job]]:
        """Return the results that are not stored yet, and all held jobs."""
        with self._lock:
            return self._results.copy(), self.held.copy()
