"""QueueState: shared by the Queue, Job and Lock objects of a collection in a database handle."""

from __future__ import annotations

import os
import time
import weakref
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from velocity._core.document import Document
from velocity._core.engine import (
    QueueStateBase,
    Renewer,
    before_commit_wait,
    detect_fork,
    new_token,
)
from velocity._core.errors import (
    QueryTimeoutError,
    UnavailableError,
    VelocityError,
    database_closed,
)
from velocity._core.limits import Limits
from velocity._core.usage import unchecked
from velocity.py.api.queue import events
from velocity.py.api.queue.arguments import SECOND
from velocity.py.api.queue.outages import resend_after
from velocity.py.api.queue.records import ClaimRequest, Taken
from velocity.py.api.queue.renewal import Renewal
from velocity.py.api.queue.schedules import enqueue_due
from velocity.py.api.queue.store import DUE, READY, JobStore
from velocity.py.runtime.forks import reset_on_fork
from velocity.py.runtime.shutdown import check_main_thread, is_exiting_daemon, release_at_exit
from velocity.py.runtime.threads import native_lock

if TYPE_CHECKING:
    from velocity.py.api.collection import Collection


_CLAIM_WAIT = 1.0  # seconds, at exit
_STATES_AFTER = {
    events.DONE: ["done"],
    events.RETRY: ["delayed", "ready", "dead"],
    events.FAIL: ["dead"],
    events.RELEASE: ["delayed", "ready"],
    events.RETURN: ["delayed", "ready"],  # its key may block it
}


class Backoff:
    """Slows down a loop whose waits keep ending at once, although there is no job to claim."""

    FREE_ROUNDS, FIRST, LONGEST = 3, 0.001, 0.05

    def __init__(self) -> None:
        self._rounds, self._last = 0, time.monotonic()

    def pause(self, end: float) -> None:
        now = time.monotonic()
        self._rounds = self._rounds + 1 if now - self._last < self.LONGEST else 0
        if (extra := min(self._rounds - self.FREE_ROUNDS, 10)) > 0:
            time.sleep(max(0, min(self.FIRST * 2**extra, self.LONGEST, end - now)))
        self._last = time.monotonic()


class QueueState(QueueStateBase):
    """Thread-safe. It refers to its database weakly, and its threads end when it is freed."""

    def __init__(self, db: Any, jobs: Collection) -> None:
        self.db, self.jobs = weakref.ref(db), jobs
        self._lock = native_lock()
        self._closed: Callable[[], Exception] | None = None  # makes the error of later calls
        self._reset()
        reset_on_fork(self, QueueState._reset)

    jobs: Collection
    _store: JobStore | None
    _renewal: Renewal | None
    _renewer: Renewer | None  # while it runs. The core claims only with one
    _stop_renewal: weakref.finalize[..., QueueState] | None = None

    def _reset(self) -> None:
        if self._stop_renewal is not None:
            self._stop_renewal.detach()
        self._store = self._renewal = self._renewer = self._stop_renewal = None
        self._is_prepared = False
        self.running_claims = 0
        self.token_range = 0  # by which a supervisor recognizes the claims of this process
        self._enabled: set[bool] = set()  # the arguments `keys` of require_rules so far
        self._worker = f"{os.uname().nodename[:200]}:{os.getpid()}".encode(
            "ascii", "replace"
        ).decode()
        self._waits: set[Limits] = set()
        # Each is called after a claim, with its topics and whether it found all that were ready.
        self.listeners: set[Callable[[Sequence[str], bool], None]] = set()

    @property
    def store(self) -> JobStore:
        detect_fork()
        if (store := self._store) is None:
            self._reopen()
            with self._lock:
                self._check_open()
                self._store = store = self._store or self.jobs._job_store()
        return store

    def prepare_renewals(self) -> None:
        if not self._is_prepared:
            self.store.prepare_renewals()
            self._is_prepared = True

    def renewer(self) -> Renewer:
        """Return the renewer, and start its thread on first use."""
        store = self.store
        if (renewer := self._renewer) is not None:
            return renewer
        self.prepare_renewals()
        with self._lock:
            self._check_open()
            if self._renewal is None:
                self._renewal = renewal = Renewal(store)
                self._stop_renewal = weakref.finalize(self, renewal.stop)
                self._stop_renewal.atexit = False
                self._renewer = renewal.renewer
                release_at_exit(self)
            return self._renewal.renewer

    def release_leases(self) -> None:
        """Give up the leases at exit. A claim that a daemon thread has begun would take one of
        their jobs, so wait for it first."""
        detect_fork()
        self._renewer, end = None, time.monotonic() + _CLAIM_WAIT
        while self.running_claims > 0 and time.monotonic() < end:
            time.sleep(0.001)
        self._stop_renewals()

    def _stop_renewals(self) -> None:
        """This gives up their leases."""
        if self._stop_renewal is not None and (pending := self._stop_renewal.detach()):
            pending[1]()  # the finalizer itself does nothing once the interpreter exits

    def require_rules(self, feature: str, keys: bool = False) -> None:
        """Call it before a rule is stored. Raises ConfigError if the backend has none."""
        if keys not in self._enabled:
            before_commit_wait()
            unchecked(self.store.enable, feature, keys)  # also for Transaction.enqueue
            self._enabled |= {False, keys}

    def _reopen(self) -> None:
        """A handle can become valid again, if its collection gets its name back."""
        if self._closed not in (None, database_closed) and (db := self.db()) is not None:
            if not self.jobs._stale:
                entry = db._entries.of(db._handle(self.jobs.name))
                self._closed, self._is_prepared = None, False
                db._entries.add_queue(entry, self)

    def _check_open(self) -> None:
        if self._closed is not None:
            raise self._closed()

    def close(self, error: Callable[[], Exception]) -> None:
        """Stop the renewals. All waits and later calls raise error()."""
        detect_fork()
        with self._lock:
            self._closed, store = error, self._store
            self._store = self._renewal = self._renewer = None
        for limits in self._waits.copy():
            limits.cancel()
        self._stop_renewals()
        if store is not None:
            store.close()

    # --- writes that are resent if their outcome is unknown ---

    def claim(
        self, topics: Sequence[str], count: int, lease: int, max_attempts: int
    ) -> tuple[int, Taken]:
        """Return the token and the jobs."""
        self.count_claims(1)
        try:
            if is_exiting_daemon():  # it would take the released jobs, and waste an attempt of each
                count = 0
            token = self.claim_token()
            request = ClaimRequest(topics, count, lease, max_attempts, token, False, self._worker)
            taken = self._take(request)
        finally:
            self.count_claims(-1)
        if self.listeners and count:
            for listener in self.listeners.copy():
                listener(topics, len(taken.jobs) < count)
        return token, taken

    def _take(self, request: ClaimRequest) -> Taken:
        store = self.store
        while True:
            try:
                taken = store.take(request)
            except UnavailableError as error:
                taken = resend_after(error, store.take, request._replace(resent=True))
            if taken is not None:
                return taken
            before_commit_wait()
            enqueue_due(store)
            request = request._replace(checks_schedules=False)

    def promote(self) -> None:
        """Make due jobs ready, and enqueue those of due schedules."""
        self.claim([], 0, 0, 0)

    def review_keys(self) -> None:
        """Give the next turns now. The core's gradual sweep would let lower priorities go first."""
        self.store.review_keys()
        request = ClaimRequest(
            [], 0, 0, 0, new_token(), False, self._worker, checks_schedules=False
        )
        with suppress(VelocityError):  # the caller's write has succeeded, and later claims do this
            while self.store.take(request) is None:  # each call examines thousands of keys
                pass

    def settle(self, event: int, jobs: events.Targets, duration: int, backoff: int) -> list[bool]:
        """Apply an event to jobs that this process holds."""
        store = self.store
        try:
            return store.apply(event, jobs, duration, backoff)
        except UnavailableError as error:
            applied = resend_after(error, store.apply, event, jobs, duration, backoff)
        doubtful = [id for is_applied, (id, _, _) in zip(applied, jobs) if not is_applied]
        if not doubtful:
            return applied
        found = self.jobs._unpinned().find({"_id": {"$in": doubtful}}, fields=["state", "token"])
        stored = {job.id: job for job in found}
        return [
            is_applied or _was_applied(event, stored.get(id), token, duration)
            for is_applied, (id, token, _) in zip(applied, jobs)
        ]

    # --- waiting ---

    def wait(self, topics: Sequence[str], end: float, limits: Limits) -> bool:
        """Wait until a claim may succeed. Return False at `end`, a time of the monotonic clock.

        Raises QueryTimeoutError if the limits are cancelled.
        """
        backoff, promoted = Backoff(), False
        while True:
            store = self.store
            seconds = max(0, min(end - time.monotonic(), store.wait_slice))
            outcome = self.interruptibly(limits, store.wait, topics, round(seconds * SECOND))
            if outcome == READY:
                return True
            if (promoted or outcome != DUE) and time.monotonic() >= end:
                return False
            if promoted := outcome == DUE:
                self.promote()
                backoff.pause(end)
            check_main_thread()

    def interruptibly[T](self, limits: Limits, wait: Callable[..., T], *args: Any) -> T:
        """Run a wait within limits that `close` cancels."""
        self._waits.add(limits)
        try:
            self._check_open()
            return limits.run(wait, *args)
        except QueryTimeoutError:
            self._check_open()
            raise
        finally:
            self._waits.discard(limits)


def _was_applied(event: int, job: Document | None, token: int, duration: int) -> bool:
    """Return whether the job shows that an earlier attempt has succeeded."""
    if job is None:
        return not duration if event == events.DONE else event in _STATES_AFTER
    if "token" not in job:  # its replacement
        return event in _STATES_AFTER
    return job.get("token") == token and job.get("state") in _STATES_AFTER.get(event, ())
