"""The threads that run a node's Raft instance and its state machine.

Any thread that has work for Raft drives it, if the drive lock is free: that saves a switch of
threads. The driver thread does the rest, and keeps time. The applying thread runs the state
machine's slow work without the drive lock, so heartbeats, votes and acknowledgements continue.
"""

import threading
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable
from typing import Any

from velocity._core.engine import unthrottled
from velocity._core.limits import unlimited
from velocity._core.waiting import Wait, steady_clock
from velocity.py.cluster.raft.consensus import Consensus

STEP_INTERVAL = 0.01  # maximum seconds between steps, unless the node is idle
STEPS_MAX = 3  # that a thread makes in a row, before it leaves new work to the driver


class Driver(ABC):
    """The root of the base classes of Node."""

    _consensus: Consensus

    def __init__(self) -> None:
        self._driver_wakeup, self._applier_wakeup = Wait(), Wait()
        self._inbox: deque[tuple[Callable[..., Any], tuple[Any, ...]]] = deque()
        self._drive_lock = threading.RLock()  # held by the thread that is driving Raft
        self._apply_lock = threading.Lock()  # held while the applying thread changes the state
        self._work_pending = False  # work has arrived since the current step began
        self._last_step = self._last_tick = 0.0
        self._tick_due = False  # something has happened that a step does not handle
        self._idle = False  # only heartbeats and messages cause work
        self._stopped: str | None = None  # the reason
        self._threads: list[threading.Thread] = []

    @abstractmethod
    def _has_calls(self) -> bool:
        """Whether a local call is waiting."""

    @abstractmethod
    def _has_timed_calls(self) -> bool:
        """Whether a local call may be waiting for something other than a message."""

    @abstractmethod
    def _advance(self, step: Callable[[], None]) -> None:
        """Pass the waiting calls to Raft, and run its step or its tick."""

    @abstractmethod
    def _tick(self) -> None:
        """Advance with Raft's tick, and follow the changes of its state."""

    @abstractmethod
    def _on_error(self, error: Exception) -> None:
        """Stop the node after an exception from Raft or the state machine."""

    def _start_threads(self, helper: Callable[[], None]) -> None:
        self._consensus.applier.wake = self._applier_wakeup.end
        targets = {"node": self._run_driver, "apply": self._run_applier, "helper": helper}
        for name, target in targets.items():
            thread = threading.Thread(target=target, name=f"velocity-{name}", daemon=True)
            self._threads.append(thread)
            thread.start()

    def _stop(self, reason: str) -> None:
        self._stopped = self._stopped or reason
        self._driver_wakeup.end()
        self._applier_wakeup.end()

    def _join_threads(self) -> None:
        for thread in self._threads:
            if thread is not threading.current_thread():
                thread.join()
        with self._drive_lock:
            pass  # wait for a step that another thread may have just begun

    def _enqueue(self, call: Callable[..., Any], *values: Any) -> None:
        """Have `call` run in the next step."""
        self._inbox.append((call, values))
        self._tick_due = True
        self._driver_wakeup.end()

    def _run_driver(self) -> None:
        while self._stopped is None:
            left = self._last_step + STEP_INTERVAL - steady_clock()
            if self._idle:
                self._run_idle()
            elif left < 0 or self._driver_wakeup.wait(left):
                self._drive(wait=True, full_tick=False)

    def _run_idle(self) -> None:
        """Wait for work or for the next heartbeat, which entries postpone, and then drive.

        An idle node wakes no more often, because each wakeup takes the GIL from the program.
        """
        consensus = self._consensus
        if self._driver_wakeup.wait(consensus.until_heartbeat() or consensus.timing.heartbeat):
            self._drive(wait=True, full_tick=False)
        elif not consensus.until_heartbeat():
            self._drive(wait=True, full_tick=consensus.is_leader)

    def _run_applier(self) -> None:
        applier = self._consensus.applier
        while self._stopped is None:
            if not applier.tasks:
                self._applier_wakeup.wait(-1)
                continue
            try:
                with self._apply_lock, unlimited(must_complete=True):  # as on every other node
                    unthrottled(applier.run_next)
            except Exception as error:
                self._on_error(error)
            if self._has_calls():  # they are proposed only between two tasks
                self._drive(wait=True, full_tick=False)

    def _drive(self, wait: bool, full_tick: bool = True) -> None:
        """Run one step of Raft.

        Without `wait`, the work is left to the thread that holds the lock, if any. Without
        `full_tick`, a tick runs only if it is due. A follower without local calls then only
        persists and acknowledges a rapid sequence of entries. It applies them together, in a tick
        or after a pause.
        """
        if full_tick:
            self._tick_due = True
        self._work_pending = True
        if self._drive_lock.acquire(wait):
            try:
                was_idle, last_tick = self._idle, self._last_tick
                for _ in range(STEPS_MAX):
                    # The limits of this thread's own call must not affect the log.
                    with unlimited(must_complete=True):
                        unthrottled(self._step)
                    if not self._work_pending:
                        break
                if was_idle or last_tick != self._last_tick:
                    self._idle = not self._has_timed_calls() and self._consensus.is_idle()
            finally:
                self._drive_lock.release()
            if self._work_pending or (was_idle and not self._idle):
                self._driver_wakeup.end()

    def _step(self) -> None:
        self._work_pending = False
        if tick_due := self._tick_due:
            self._tick_due = False
        if self._stopped is not None:
            return
        try:
            for _ in range(len(self._inbox)):
                call, values = self._inbox.popleft()
                call(*values)
            now, consensus = steady_clock(), self._consensus
            if tick_due or now > self._last_tick + consensus.timing.heartbeat / 2:
                self._last_tick = now
                self._tick()
            elif consensus.is_leader or now > self._last_step + STEP_INTERVAL or self._has_calls():
                self._advance(consensus.step)
            else:
                consensus.persist()
            self._last_step = steady_clock()
        except Exception as error:
            self._on_error(error)
