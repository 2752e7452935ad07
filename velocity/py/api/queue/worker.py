"""The worker of Queue.work, and the part that it shares with the one for asyncio.

A worker has `concurrency` slots, each of which claims, runs and settles one job at a time. The
caller of `work` only supervises them, so that it can act on a signal while all of them are busy.
"""

from __future__ import annotations

import inspect
import logging
import math
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from queue import Empty, SimpleQueue
from typing import TYPE_CHECKING, Any

from velocity._core.errors import QueryError, QueryTimeoutError, VelocityError
from velocity._core.limits import Limits
from velocity.py.api.queue.arguments import SECOND, checked_topics, duration, integer
from velocity.py.api.queue.outages import Outage
from velocity.py.api.queue.settlement import MemoryWaits, Settlement, named, release_all
from velocity.py.api.queue.slots import Slot, Slots
from velocity.py.api.queue.timer import Timer
from velocity.py.runtime.stop_signals import on_stop_signals

if TYPE_CHECKING:
    from velocity.py.api.queue.job import Job
    from velocity.py.api.queue.queue import Queue

logger = logging.getLogger("velocity")

CONCURRENCY_MAX = 10_000
ABANDONED_MAX = 100  # handlers of lost jobs that may still run, in addition to `concurrency`
LINGER = 1.0  # seconds for a claim or a cancelled handler to end, once the worker has stopped
# The longest sleep in seconds. A signal that another thread receives does not end it.
SLEEP_MAX = 1.0


def is_async(handler: object) -> bool:
    return any(map(inspect.iscoroutinefunction, [handler, type(handler).__call__]))


class Worker(ABC):
    """Decides when to stop claiming, and when to stop waiting for the running jobs."""

    def __init__(
        self, queue: Queue, handler: Any, topics: Any, concurrency: Any, stop: Any, grace: Any
    ) -> None:
        is_generator = inspect.isgeneratorfunction(handler) or inspect.isasyncgenfunction(handler)
        if is_generator or not callable(handler):
            raise QueryError(f"handler must be a function without yield, got {handler!r:.80}")
        if stop is not None and not (hasattr(stop, "is_set") and hasattr(stop, "wait")):
            raise QueryError(f"stop must be an Event, got {type(stop).__name__}")
        self._concurrency = integer("concurrency", concurrency, 1)
        if self._concurrency > CONCURRENCY_MAX:
            raise QueryError(f"concurrency must be at most {CONCURRENCY_MAX:,}, got {concurrency}")
        self._queue, self._handler, self._stop = queue, handler, stop
        self._topics = checked_topics(topics) or None
        self._grace = math.inf if grace is None else duration("grace", grace) / SECOND
        self._outage = Outage(f"claim jobs of {queue.name!r}")
        self._slots, self._memory_waits = Slots(self._concurrency), MemoryWaits()
        self._signals = 0
        self._is_stopping = self._has_ended = False
        self._failure: BaseException | None = None

    @abstractmethod
    def _wake(self) -> None:
        """End the supervisor's sleep. Any thread or signal handler may call this."""

    @abstractmethod
    def _start(self, slot: Slot) -> None:
        """Start the slot's runner, which calls `_remove` at its end."""

    @abstractmethod
    def _cancel_claims(self) -> None:
        """End the waits of the slots that have no job."""

    def _remove(self, slot: Slot) -> None:
        self._slots.all.discard(slot)
        self._wake()

    def _may_claim(self, slot: Slot) -> bool:
        return not self._should_stop() and self._slots.begin_claim(slot)

    def _abandon(self, slot: Slot, job: Job) -> None:
        slot.is_abandoned = True
        job._stop_renewal()
        logger.warning(
            "abandoning the handler of %s: its lease or time limit has ended", named(job)
        )

    def _abandon_lost(self) -> None:
        for slot, job in self._slots.running().items():
            if job.lost and slot.job is job:
                self._abandon(slot, job)

    def _adjust_slots(self) -> None:
        abandoned = sum(slot.is_abandoned for slot in self._slots.all.copy())
        if abandoned > self._concurrency + ABANDONED_MAX:
            problem = f"{abandoned} handlers of lost jobs of {self._queue.name!r} have not returned"
            self._request_stop(QueryTimeoutError(f"{problem}. Restart the worker's process"))
            return
        if self._slots.is_isolating:
            self._cancel_claims()
        for slot in self._slots.missing():
            self._slots.all.add(slot)
            self._start(slot)

    def _should_stop(self) -> bool:
        if not self._is_stopping and self._stop is not None and self._stop.is_set():
            self._request_stop()
        return self._is_stopping

    def _request_stop(self, failure: BaseException | None = None) -> None:
        self._is_stopping, self._failure = True, self._failure or failure
        self._wake()

    def _on_signal(self) -> None:
        self._signals += 1
        self._request_stop()

    def _watch_stop(self) -> None:
        while not self._is_stopping:
            if self._stop.wait(SLEEP_MAX):
                self._request_stop()

    @contextmanager
    def _supervising(self, signals: bool) -> Iterator[None]:
        """Enclose the life of the slots. Raises the error that has ended one of them."""
        with ExitStack() as stack:
            if signals:
                stack.enter_context(on_stop_signals(self._on_signal))
            if self._queue._state.store.has_rules:
                stack.callback(Timer(self._queue._state).stop)
            if self._stop is not None and not is_async(self._stop.wait):
                _start_thread("velocity-worker-stop", self._watch_stop)
            logger.info("working on %r with concurrency %d", self._queue.name, self._concurrency)
            yield
        if self._failure is not None:
            raise self._failure

    def _sleeps(self) -> Iterator[float]:
        """Yield the length of each sleep of the supervisor, until the worker has drained."""
        while not self._should_stop():
            self._adjust_slots()
            yield SLEEP_MAX
            self._abandon_lost()
        self._cancel_claims()
        running = self._slots.running
        logger.info("stopping work on %r. Running jobs: %d", self._queue.name, len(running()))
        end = time.monotonic() + self._grace
        while running() and self._signals < 2 and (left := end - time.monotonic()) > 0:
            yield min(left, SLEEP_MAX)
            self._abandon_lost()

    def _end(self) -> dict[Slot, Job]:
        """Return the jobs that are still running, which the supervisor must release."""
        self._is_stopping = self._has_ended = True
        self._cancel_claims()
        return self._slots.running()


class ThreadWorker(Worker):
    """Its threads are daemons, so that a handler that is given up cannot block the exit."""

    def __init__(self, queue: Queue, *arguments: Any) -> None:
        super().__init__(queue, *arguments)
        if is_async(self._handler) or (self._stop is not None and is_async(self._stop.wait)):
            raise QueryError(
                "an async handler or an asyncio.Event requires the queue of a database from "
                "velocity.aio"
            )
        # Not an Event: `set` deadlocks if a signal handler interrupts `wait`.
        self._wakeups: SimpleQueue[None] = SimpleQueue()
        self._limits, self._stopped = Limits(), threading.Event()
        self._turn = threading.Lock()  # one slot waits at a time, because that takes a connection

    def run(self, signals: bool) -> None:
        with self._supervising(signals):
            try:
                for seconds in self._sleeps():
                    with suppress(Empty):
                        self._wakeups.get(timeout=seconds)
                    for _ in range(self._wakeups.qsize()):
                        self._wakeups.get()
            finally:
                unfinished = self._end()
                release_all(unfinished.values())
                end = time.monotonic() + LINGER
                for slot in self._slots.active():
                    if slot.runner is not None and slot not in unfinished:
                        slot.runner.join(max(0, end - time.monotonic()))

    def _wake(self) -> None:
        self._wakeups.put(None)

    def _start(self, slot: Slot) -> None:
        slot.runner = _start_thread("velocity-worker", lambda: self._run_slot(slot))

    def _cancel_claims(self) -> None:
        limits, self._limits = self._limits, Limits()
        limits.cancel()
        if self._is_stopping:
            self._stopped.set()

    def _run_slot(self, slot: Slot) -> None:
        try:
            while self._may_claim(slot):
                self._run_next(slot)
        except BaseException as error:
            self._request_stop(error)
        self._remove(slot)

    def _run_next(self, slot: Slot) -> None:
        if (job := self._claim(0, None)) is None and not slot.claims_alone:
            with self._turn:
                limits = self._limits  # before the check, or a cancellation could miss them
                while job is None and not limits.cancelled and self._may_claim(slot):
                    job = self._claim(0 if self._outage.is_ongoing else None, limits)
        slot.job = job  # before the check for a stop, or the supervisor could miss it
        if job is not None and job.attempts > 1 and not self._slots.admit_retry(slot, job):
            job = None
        if self._slots.end_claim(slot):
            self._wake()
        if job is not None:
            self._run_job(job)
        slot.job = None

    def _claim(self, wait: float | None, limits: Limits | None) -> Job | None:
        try:
            jobs = self._queue._claim(1, self._topics, wait, None, True, limits)
        except VelocityError as error:
            if not self._should_stop() and (limits is None or not limits.cancelled):
                self._stopped.wait(self._outage.delay_after(error))
            return None
        self._outage.end()
        return jobs[0] if jobs else None

    def _run_job(self, job: Job) -> None:
        if self._should_stop():
            return release_all([job])
        try:
            if inspect.iscoroutine(result := self._handler(job)):
                result.close()
                raise TypeError("the handler returned a coroutine. Define it with `async def`")
            settlement = Settlement(job, result)
        except BaseException as error:
            settlement = Settlement(job, error=error)
        while not self._has_ended and (delay := settlement.attempt(self._memory_waits)):
            time.sleep(delay)


def _start_thread(name: str, run: Callable[[], None]) -> threading.Thread:
    thread = threading.Thread(target=run, name=name, daemon=True)
    thread.start()
    return thread
