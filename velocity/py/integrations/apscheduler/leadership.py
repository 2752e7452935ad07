"""Leadership: elects the scheduler that runs the jobs, and wakes it for the changes of others."""

import contextlib
import logging
import os
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from apscheduler.events import EVENT_SCHEDULER_PAUSED
from apscheduler.schedulers.base import STATE_RUNNING

import velocity
from velocity.py.runtime.shutdown import is_shutting_down, release_at_exit

RETRY = 1.0  # seconds after a database error
# Seconds. A shutdown and an exit first wait for the running jobs, and no event announces them.
STOP_CHECK = 0.2


@dataclass
class Term:
    """One period in which a scheduler holds the lock."""

    lock: velocity.Lock
    changes: velocity.Watch
    began: float  # seconds since 1970
    vacancy: float  # the seconds before that in which a dead leader may have held the lock
    renewed: float  # on the monotonic clock


class Leadership:
    """A thread acquires the lock, but only the scheduler's rounds renew it.

    So a scheduler whose thread or event loop has died or hangs loses the lock, and does not compete
    for it again until it has begun another round.
    """

    def __init__(
        self,
        scheduler: Any,
        new_lock: Callable[[], velocity.Lock],
        watch: Callable[[], velocity.Watch],
        lease: float,
        logger: logging.Logger,
    ) -> None:
        self._scheduler, self._new_lock, self._watch = scheduler, new_lock, watch
        self._lease, self._logger, self._pid = lease, logger, os.getpid()
        self._term: Term | None = None
        self._lock: velocity.Lock | None = None  # the latest
        self._responded = threading.Event()  # a round has begun since the last wakeup
        self._stopped = threading.Event()
        self._ends_at_exit = False  # False if the interpreter waits for the thread of the rounds
        self._resigning = threading.RLock()  # an exit waits for a release that has begun
        release_at_exit(self)
        scheduler.add_listener(self._resign, EVENT_SCHEDULER_PAUSED)
        threading.Thread(target=self._run, name="velocity-apscheduler", daemon=True).start()

    @property
    def term(self) -> Term | None:
        """The current term, or None unless this scheduler leads."""
        term = self._term
        return None if term is None or term.lock.lost or not self._is_running() else term

    def begin_round(self) -> None:
        thread = threading.current_thread()
        self._ends_at_exit = thread.daemon or thread is threading.main_thread()
        self._responded.set()

    def renew(self) -> Term | None:
        """Extend the lease if a quarter of it has passed, and return the current term."""
        if (term := self.term) is not None:
            if (now := time.monotonic()) - term.renewed > self._lease / 4:
                if not term.lock.extend():
                    return None
                term.renewed = now
        return term

    def stop(self) -> None:
        """A thread that is waiting for the lock ends within a third of the lease."""
        self._scheduler.remove_listener(self._resign)
        self._stopped.set()
        self._responded.set()
        self._resign()

    def release_leases(self) -> None:
        """Called at exit, which otherwise releases only the locks that renew themselves."""
        if os.getpid() == self._pid:
            self.stop()

    def _resign(self, _event: object = None) -> None:
        if os.getpid() != self._pid:  # a fork's copy is the parent's lock
            return
        with self._resigning:
            term, self._term = self._term, None
            if term is not None:
                term.changes.close()
                with contextlib.suppress(velocity.VelocityError):  # then its lease ends
                    term.lock.release()

    def _is_running(self) -> bool:
        if self._ends_at_exit and is_shutting_down():
            return False
        return self._scheduler.state == STATE_RUNNING and not self._stopped.is_set()

    def _run(self) -> None:
        failing = False
        while self._responded.wait() and not self._stopped.is_set():
            try:
                if (term := self._acquire()) is not None:
                    failing = False
                    self._lead(term)
            except Exception as error:
                is_exiting = type(error) is velocity.DatabaseClosedError
                if not (failing or is_exiting) and self._is_running():
                    self._logger.warning("Cannot run the jobs of this store, retrying: %s", error)
                failing = True
                self._stopped.wait(RETRY)

    def _acquire(self) -> Term | None:
        """Wait for the lock. Return None once the scheduler is paused or stopped."""
        if self._lock is not None:  # after an outage, it would otherwise wait for its own lease
            self._lock.release()
        self._lock = lock = self._new_lock()
        since = time.monotonic()
        while self._is_running():
            if lock.acquire(wait=self._lease / 3, renew=False):
                now = time.monotonic()
                return Term(lock, self._watch(), time.time(), min(now - since, self._lease), now)
        self._responded.clear()
        if self._is_running() or self._stopped.is_set():  # its signal may just have been cleared
            self._responded.set()
        return None

    def _lead(self, term: Term) -> None:
        self._term = term
        try:
            if self._is_running():
                self._logger.info("This scheduler runs the jobs of this store")
            while self.term is term:
                self._wake()
                self._wait_for_change(term)
        finally:
            self._resign()

    def _wake(self) -> None:
        if self._responded.is_set():  # otherwise a round is about to begin
            self._responded.clear()
            if self._stopped.is_set():
                self._responded.set()
            else:
                self._scheduler.wakeup()

    def _wait_for_change(self, term: Term) -> None:
        """Return when another process has written a job, or when the lease needs a renewal."""
        end = time.monotonic() + self._lease / 3
        while self.term is term and (left := end - time.monotonic()) > 0:
            event = term.changes.next(min(left, STOP_CHECK))
            if term.changes.closed or (event is not None and event.document is not None):
                return
