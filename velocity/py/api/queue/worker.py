"""The worker of Queue.work, and the part that it shares with the one for asyncio.

A worker has `concurrency` runners, which take their steps from slots.py. The caller of `work` only
manages them, so that it can act on a signal while all of them are busy.
"""

from __future__ import annotations

import inspect
import math
import os
import sys
import threading
import time
import traceback
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from types import CoroutineType
from typing import TYPE_CHECKING, Any, NoReturn

from velocity._core.engine import check_write
from velocity._core.errors import QueryError, QueryTimeoutError, VelocityError
from velocity._core.limits import Limits
from velocity._core.loggers import logger, printing_warnings
from velocity.py.api.queue.admission import Admission
from velocity.py.api.queue.arguments import SECOND, checked_topics, duration, integer
from velocity.py.api.queue.job import Job, is_stop_request
from velocity.py.api.queue.late_claims import LATE_MIN
from velocity.py.api.queue.outages import Outage, is_transient
from velocity.py.api.queue.settlement import (
    BATCH_MAX,
    MemoryWaits,
    Results,
    Settlement,
    batched_result,
    complete_batch,
    give_up,
    release_all,
    unclaim,
)
from velocity.py.api.queue.slots import NEXT, Claim, Slots, Step
from velocity.py.api.queue.strays import strays_of
from velocity.py.api.queue.supervision import Supervision
from velocity.py.api.queue.timer import Timer
from velocity.py.api.queue.watchdog import Watchdog
from velocity.py.runtime.stop_signals import on_stop_signals
from velocity.py.runtime.wakeup import Wakeup

if TYPE_CHECKING:
    from velocity.py.api.queue.queue import Queue


CONCURRENCY_MAX = 10_000
ABANDONED_MAX = 100  # handlers of lost jobs that may still run, in addition to `concurrency`
LINGER = 1.0  # seconds for a claim or a cancelled handler to end, once the worker has stopped
# The longest sleep in seconds. A signal that another thread receives does not end it.
SLEEP_MAX = 1.0
_NEEDS_AIO = (
    "an async handler or an asyncio.Event requires the queue of a database from velocity.aio"
)


def is_async(handler: object) -> bool:
    return any(map(inspect.iscoroutinefunction, [handler, type(handler).__call__]))


def wraps_async(handler: Any) -> bool:
    """Whether a decorator has wrapped an async function. It may return the coroutine, or run it."""
    return is_async(inspect.unwrap(handler, stop=is_async))


class AsyncHandlerError(QueryError):
    """The handler of a worker with threads has turned out to be async. No attempt was counted."""


def _gains_from_batches(queue: Queue) -> bool:
    """Batches save waits for a disk or a network, but only the core runs one as a single write.

    MongoDB, also behind a server, takes a round trip for each job.
    """
    backend = queue._jobs._backend.capabilities
    return backend.writes_may_wait and backend.long_batches and queue._state.store.has_rules


class Worker(ABC):
    """Decides when to stop claiming, and when to stop waiting for the running jobs."""

    def __init__(
        self,
        queue: Queue,
        handler: Any,
        topics: Any,
        concurrency: Any,
        stop: Any,
        grace: Any,
        supervision: Supervision | None = None,
    ) -> None:
        check_write(queue._jobs)
        is_generator = inspect.isgeneratorfunction(handler) or inspect.isasyncgenfunction(handler)
        if is_generator or not callable(handler):
            raise QueryError(f"handler must be a function without yield, got {handler!r:.80}")
        if stop is not None and not (hasattr(stop, "is_set") and hasattr(stop, "wait")):
            raise QueryError(f"stop must be an Event, got {type(stop).__name__}")
        self._concurrency = integer("concurrency", concurrency, 1)
        if self._concurrency > CONCURRENCY_MAX:
            raise QueryError(f"concurrency must be at most {CONCURRENCY_MAX:,}, got {concurrency}")
        self._queue, self._handler, self._stop = queue, handler, stop
        names = checked_topics(topics)
        self._topics = names[0] if len(names) == 1 else names or None  # a string is faster
        self._grace = math.inf if grace is None else duration("grace", grace) / SECOND
        self._outage = Outage(f"claim jobs of {queue.name!r}")
        self._batch = min(self._concurrency, BATCH_MAX) if _gains_from_batches(queue) else 1
        self._slots, self._memory_waits = Slots(self._concurrency, self._batch), MemoryWaits()
        self._is_stop_repeated = False
        self._supervision = supervision or Supervision()
        self._scoreboard = self._supervision.scoreboard
        self._strays = strays_of(queue._state)
        self._admission = Admission(self._slots, self._strays, self._supervision)
        self._watchdog = Watchdog(self._slots, self._strays, self._supervision)
        self._has_ended = False
        self._is_graceful = True
        self._failure: BaseException | None = None

    def limit_to(self, job: Job) -> None:
        """Make `run` end after this job, which is already held, and claim no other."""
        self._slots.limit_to(job)

    @abstractmethod
    def _on_lost(self, jobs: list[Job]) -> None:
        """Act on the loss of running jobs. The watchdog's thread calls this."""

    @abstractmethod
    def _wake(self) -> None:
        """End the sleep of `run`. Any thread or signal handler may call this."""

    @abstractmethod
    def _start_runner(self) -> None:
        """Start a thread or a task that takes steps until the worker has ended."""

    @abstractmethod
    def _cancel_claims(self) -> None:
        """End the waits of the claims in progress."""

    @abstractmethod
    def _join_helper(self, thread: threading.Thread) -> None:
        """Wait for a thread of `_managing` that is about to end, if `run` may block."""

    def _terms_of(self, claim: Claim) -> tuple[int, float | None]:
        """Return the count and the wait. A full database may have memory for only one claim."""
        if claim is NEXT or self._outage.is_ongoing:
            return 1, 0
        return claim.count, None if claim.waits else 0

    def _delay_after(self, error: BaseException) -> float:
        """Return the pause after a failed claim. A permanent error stops the worker."""
        if isinstance(error, VelocityError):
            if self._should_stop():
                return 0
            if is_transient(error):
                return self._outage.delay_after(error)
        self._request_stop(error)
        return 0

    def _is_too_late(self, job: Job) -> bool:
        """Whether a job with a time limit has used it up while it waited for its handler."""
        if job._time_limit != self._watchdog.time_limit:
            self._watchdog.adapt_to(job)
        return job._time_limit > LATE_MIN * SECOND and job._time_left() <= 0

    def _join_batch(self, job: Job, result: Any) -> bool:
        """Leave a job for the next completion. Return False if the caller must settle it."""
        if job._lost is not None:
            return False
        try:
            result = batched_result(job, result) if job._keep and result is not None else None
        except Exception:
            return False
        self._slots.finish(job, result)
        return True

    @contextmanager
    def _completing(self, results: Results) -> Iterator[None]:
        has_succeeded = False
        try:
            with suppress(Exception):  # the separate settlements report it
                yield
                has_succeeded = True
        finally:
            self._slots.end_completion(results, has_succeeded)

    def _adjust_runners(self) -> None:
        abandoned = len(self._slots.abandoned)
        if abandoned > self._concurrency + ABANDONED_MAX:
            problem = f"{abandoned} handlers of lost jobs of {self._queue.name!r} have not returned"
            self._request_stop(QueryTimeoutError(f"{problem}. Restart the worker's process"))
            return
        for _ in range(self._slots.add_runners()):
            self._start_runner()
        self._slots.offer()

    def _should_stop(self) -> bool:
        if not self._slots.is_stopping and (
            self._supervision.is_stopping or (self._stop is not None and self._stop.is_set())
        ):
            self._request_stop()
        return self._slots.is_stopping

    def _request_stop(self, failure: BaseException | None = None) -> None:
        self._slots.is_stopping, self._failure = True, self._failure or failure
        self._wake()

    def _on_signal(self, is_repeated: bool) -> None:
        self._is_stop_repeated = is_repeated
        self._request_stop()

    def _watch_stop(self) -> None:
        while not self._slots.is_stopping:
            if self._stop.wait(SLEEP_MAX):
                self._request_stop()

    def _join_stop_watcher(self, thread: threading.Thread) -> None:
        if self._stop.is_set():  # otherwise it is in a wait that nothing interrupts
            self._join_helper(thread)

    @contextmanager
    def _managing(self, signals: bool) -> Iterator[None]:
        """Enclose the life of the runners. Raises the error that has ended one of them."""
        with ExitStack() as joins, ExitStack() as stack:
            stack.enter_context(printing_warnings())
            if signals:
                stack.enter_context(on_stop_signals(self._on_signal))
            if self._queue._state.store.has_rules:
                timer = Timer(self._queue._state)
                stack.callback(timer.stop)
                joins.callback(self._join_helper, timer.thread)
            if self._stop is not None and not is_async(self._stop.wait):
                watcher = _start_thread("velocity-worker-stop", self._watch_stop)
                joins.callback(self._join_stop_watcher, watcher)
            stack.callback(self._watchdog.stop)
            watch = partial(self._watchdog.run, self._on_lost)
            joins.callback(self._join_helper, _start_thread("velocity-worker-watchdog", watch))
            yield
        if self._failure is not None:
            raise self._failure

    def _sleeps(self) -> Iterator[float]:
        """Yield the length of each sleep of `run`, until the worker has drained."""
        name, held = self._queue.name, self._slots.held
        if not held:
            logger.info("working on %r with concurrency %d", name, self._concurrency)
        while not self._should_stop():
            if self._slots.is_exhausted:
                return
            self._adjust_runners()
            yield SLEEP_MAX
        self._cancel_claims()
        logger.info("stopping work on %r. Running jobs: %d", name, len(held))
        end = time.monotonic() + self._grace
        while held and not self._is_stop_repeated and (left := end - time.monotonic()) > 0:
            yield min(left, SLEEP_MAX)

    def _end(self) -> None:
        self._slots.is_stopping = self._has_ended = True
        self._cancel_claims()
        self._slots.wake(sys.maxsize)

    def _give_up_jobs(self) -> None:
        """Settle the remaining jobs. Only a graceful stop returns the attempts that have begun."""
        unstarted = self._slots.take_unstarted()
        results, held = self._slots.unsettled()
        for job in self._slots.running():
            self._strays.add(job)
            if self._is_graceful and self._supervision.releases_jobs:
                job._share_lease()  # so that the exit does not end it
                held.discard(job)
        give_up(results, held, set() if self._is_graceful else held.difference(unstarted))


class ThreadWorker(Worker):
    """Its threads are daemons, so that a handler that is given up cannot block the exit."""

    def __init__(self, queue: Queue, *arguments: Any) -> None:
        super().__init__(queue, *arguments)
        if is_async(self._handler) or (self._stop is not None and is_async(self._stop.wait)):
            raise QueryError(_NEEDS_AIO)
        self._pid = os.getpid()
        self._wakeup = Wakeup()
        self._limits, self._stopped = Limits(), threading.Event()
        self._threads: list[threading.Thread] = []
        self._busy: set[threading.Thread] = set()  # with one job, so the end does not wait for them

    def run(self, signals: bool) -> None:
        with self._managing(signals):
            try:
                for seconds in self._sleeps():
                    self._wakeup.wait(seconds)
            except BaseException as error:
                self._is_graceful = is_stop_request(error)
                raise
            finally:
                self._end()
                self._give_up_jobs()
                is_drained = not (self._slots.held or self._slots.abandoned)
                end = time.monotonic() + LINGER
                for thread in self._threads:
                    if is_drained or thread not in self._busy:
                        thread.join(max(0, end - time.monotonic()))

    def _join_helper(self, thread: threading.Thread) -> None:
        """The program may exit next, and finalization stops a daemon thread wherever it is."""
        thread.join(LINGER)

    def _on_lost(self, jobs: list[Job]) -> None:
        self._wake()

    def _wake(self) -> None:
        self._wakeup.set()

    def _start_runner(self) -> None:
        self._threads.append(_start_thread("velocity-worker", self._run_steps))

    def _cancel_claims(self) -> None:
        limits, self._limits = self._limits, Limits()
        limits.cancel()
        if self._slots.is_stopping:
            self._stopped.set()

    def _run_steps(self) -> None:
        thread, sleep = threading.current_thread(), threading.Lock()
        sleep.acquire()
        wake = sleep.release
        step: Step | None = None
        while True:
            if self._should_stop():
                self._wake()
            try:
                step = step or self._slots.take(wake)
                if isinstance(step, Claim):
                    step = self._slots.end_claim(step, self._claim(step))
                elif isinstance(step, Job):
                    self._busy.add(thread)
                    step = self._run_job(step)
                elif isinstance(step, Settlement):
                    self._busy.add(thread)
                    step = self._settle(step)
                elif step is not None:
                    step = self._complete(step)
                elif self._has_ended:
                    return self._slots.remove_runner(wake)
                else:
                    if self._slots.is_exhausted:
                        self._wake()
                    sleep.acquire()
            except BaseException as error:
                step = None
                self._request_stop(error)
            self._busy.discard(thread)

    def _complete(self, results: Results) -> Job | None:
        """Complete a batch, and refill its slots in the same commit if the database can."""
        claim: Claim | None = None
        jobs: list[Job] = []

        def refill() -> None:
            nonlocal claim
            if claim := self._slots.begin_refill(results):
                jobs.extend(self._claim(claim))

        with self._completing(results), self._queue._state.store.followed_by(refill):
            try:
                complete_batch(results)
            except BaseException:  # the slots are not free
                release_all(jobs)
                jobs.clear()
                raise
        return None if claim is None else self._slots.end_claim(claim, jobs)

    def _claim(self, claim: Claim) -> list[Job]:
        jobs: list[Job] = []
        limits = self._limits  # before the checks, or a cancellation could miss them
        if self._slots.is_stopping:
            return jobs
        try:
            if claim is not NEXT:
                count, wait = self._terms_of(claim)
                jobs = self._queue._claim(count, self._topics, wait, None, True, limits)
            elif job := self._queue.claim(self._topics):  # entirely in the core, if embedded
                jobs = [job]
            self._outage.end()
            if self._should_stop():
                release_all(jobs)
                jobs = []
            elif jobs and self._admission.is_needed(jobs):
                jobs = self._admission.admit(jobs)
        except BaseException as error:
            if limits is self._limits or not isinstance(error, QueryTimeoutError):  # not cancelled
                self._stopped.wait(self._delay_after(error))
        return jobs

    def _run_job(self, job: Job) -> Claim | None:
        if self._slots.is_stopping:
            release_all(unstarted := [job, *self._slots.take_unstarted()])
            for each in unstarted:
                self._slots.free(each)
            return None
        if job._time_limit and self._is_too_late(job):
            unclaim(job)
            return self._slots.free(job)
        result, error = None, None
        job._begin_handler(self._scoreboard)
        try:
            if isinstance(result := self._handler(job), CoroutineType):
                result.close()
                if wraps_async(self._handler):
                    raise AsyncHandlerError(_NEEDS_AIO)
                raise TypeError("the handler returned a coroutine. Define it with `async def`")
        except BaseException as raised:
            if os.getpid() != self._pid:
                _exit_fork(raised)
            error = raised
        if job._end_handler(error is None, result):
            self._watchdog.end_late_attempt(job)
            return self._slots.free(job)
        if isinstance(error, AsyncHandlerError):
            self._request_stop(error)
            release_all([job])
            return self._slots.free(job)
        if self._batch > 1 and error is None and not self._has_ended:
            if self._join_batch(job, result):
                return None
        return self._settle(Settlement(job, result, error))

    def _settle(self, settlement: Settlement) -> Claim | None:
        try:
            while not self._has_ended:
                if not (delay := settlement.attempt(self._memory_waits)):
                    return self._slots.free(settlement.job, True)
                time.sleep(delay)
        except BaseException:
            self._slots.free(settlement.job)
            raise
        return None


def _exit_fork(error: BaseException) -> NoReturn:
    """End a process that a handler has forked, which must not settle its parent's job."""
    status = 1
    try:
        if isinstance(error, SystemExit) and isinstance(error.code, int | None):
            status = (error.code or 0) & 0xFF
        else:
            traceback.print_exception(error)
        sys.stdout.flush()
    finally:
        os._exit(status)


def _start_thread(name: str, run: Callable[[], None]) -> threading.Thread:
    thread = threading.Thread(target=run, name=name, daemon=True)
    thread.start()
    return thread
