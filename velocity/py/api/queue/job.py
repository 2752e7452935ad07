"""Job: a claimed job."""

from __future__ import annotations

import contextlib
import os
import sys
from collections.abc import Sequence
from types import TracebackType
from typing import TYPE_CHECKING, Any, NoReturn

from velocity._core.document import Document
from velocity._core.engine import JobBase, WouldBlock, check_write, make_jobs
from velocity._core.errors import QueryError, UnavailableError
from velocity._core.usage import unchecked
from velocity._core.waiting import steady_clock
from velocity.py.api.queue import defaults
from velocity.py.api.queue.arguments import SECOND, SECONDS_MIN, UNSET, Seconds, duration
from velocity.py.api.queue.documents import is_held
from velocity.py.api.queue.events import DONE, EXTEND, FAIL, RELEASE, RETRY, RETURN
from velocity.py.api.queue.info import lease_end
from velocity.py.api.queue.late_claims import is_late
from velocity.py.api.queue.outages import is_transient
from velocity.py.api.queue.records import Claimed, Taken
from velocity.py.api.queue.results import (
    REJECTIONS,
    complete,
    converted,
    is_droppable,
    report,
    result_fields,
)
from velocity.py.api.queue.settings import stored_settings
from velocity.py.config.values import QUEUE_LEASE

if TYPE_CHECKING:
    from velocity.py.api.queue.queue import Queue
    from velocity.py.api.queue.state import QueueState

ERROR_MAX = 10_000  # characters of an exception's description, and of its traceback


class Job[Body = Any](JobBase):
    """A job that this process has claimed. `Queue.claim` returns it.

    Settle it with `done`, `retry`, `fail` or `release`. Until then its lease is renewed in the
    background, for as long as this object exists. Each of these methods returns False, and changes
    nothing, if the lease was lost or the job is already settled.

    A `with` block calls `done` when it ends, or `retry` if it raises an exception, which
    propagates. After a `KeyboardInterrupt` it calls `release(keep_position=True)`.

    Attributes:
        id: The job's id.
        topic: Its topic.
        body: The value that was put.
        priority: Its priority.
        attempts: The number of this attempt, counting from 1.
        fence: The fencing token: a number that is greater than that of every earlier claim of this
            job.
        key: Its key, or None.
    """

    __slots__ = ("__weakref__",)

    id: str
    topic: str
    body: Body
    priority: int
    attempts: int
    fence: int
    key: str | None
    _queue: Queue
    _state: QueueState

    def __repr__(self) -> str:
        return f"<velocity.Job {self.id!r} of {self._queue.name!r}, attempt {self.attempts}>"

    def __reduce__(self) -> NoReturn:
        raise TypeError("a job cannot be pickled. Send its receipt, and pass that to Queue.job")

    def __enter__(self) -> Job[Body]:
        self._pid = os.getpid()
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        if self._pid != os.getpid():  # a child that was forked within the block
            return
        try:
            if error is None:
                self.done()
            elif is_stop_request(error):
                unchecked(self.release, keep_position=True)
            else:  # also in a transaction's block, whose rejection would replace the error
                unchecked(self.retry, error=error)
        except WouldBlock:  # velocity.aio repeats this in a thread, and needs the lease until then
            raise
        except BaseException:
            self._stop_renewal()  # the job returns when its lease ends
            raise

    @property
    def lost(self) -> bool:
        """Whether the lease has ended, so that another worker may have the job.

        It is also True once no renewal has succeeded for the length of the lease. This makes no
        call to the database.
        """
        return self._has_expired() if self._lost is None else self._lost

    @property
    def cancelled(self) -> bool:
        """Whether the job was cancelled or deleted during this attempt. See `Queue.cancel`.

        This reads the database. It is False while that is unavailable.
        """
        with contextlib.suppress(UnavailableError):
            job = self._state.jobs.find_one({"_id": self.id}, fields=["cancelled"])
            if job is None:  # after the lease, another worker may have completed it
                return not (self._is_settled or self.lost)
            return bool(job.get("cancelled"))
        return False

    @property
    def _is_settled(self) -> bool:
        return self._lost is False

    @property
    def receipt(self) -> str:
        """A string with which another process can settle this claim. See `Queue.job`.

        Once it has been read, its lease does not end when this process exits.
        """
        self._share_lease()
        return f"{self._token:x}.{self.fence:x}.{self.id}"

    def done(self, result: Any = None) -> bool:
        """Complete the job.

        Args:
            result: A value to store with the job, if the queue keeps done jobs. If it cannot be
                stored, the job is done without it, and `JobInfo.error` has the reason.
        """
        check_write(self._queue._jobs)
        if result is None or not self._keep:
            return self._settle(DONE, {"result": None} if self._keep else None, self._keep, 0)
        return complete(self, converted(self, result))

    def _done_with(self, result: Any) -> bool:
        """Like `done`, but raises if the result cannot be stored. The job is then still held."""
        return complete(self, result, dropping=())

    def retry(self, delay: Seconds = defaults.DELAY, error: Any = None) -> bool:
        """End this attempt as failed. The job is dead if it was the last one.

        Args:
            delay: Seconds until the job is ready again. Without it, the queue's `backoff` applies.
            error: An exception, whose description is stored with the job, or any storable value.
        """
        check_write(self._queue._jobs)
        ns = UNSET if delay is defaults.DELAY else duration("delay", delay)
        return self._settle(RETRY, _error_fields(error), ns, 0)

    def _retry_with_backoff(self, error: Any, backoff: Seconds) -> bool:
        """`backoff` applies unless the queue has its own."""
        return self._settle(RETRY, _error_fields(error), UNSET, duration("backoff", backoff))

    def fail(self, error: Any = None) -> bool:
        """Make the job dead, without further attempts. `Queue.revive` makes it ready again.

        Args:
            error: An exception, whose description is stored with the job, or any storable value.
        """
        check_write(self._queue._jobs)
        return self._settle(FAIL, _error_fields(error), 0, 0)

    def release(self, *, keep_position: bool = False, delay: Seconds | None = None) -> bool:
        """Make the job ready again, without counting this attempt.

        Args:
            keep_position: Return it to its place in the queue, as a worker that shuts down should.
                Otherwise it follows the other ready jobs of its priority.
            delay: Seconds until it is ready. It cannot be combined with `keep_position`.
        """
        check_write(self._queue._jobs)
        if delay is None:
            return self._settle(RETURN if keep_position else RELEASE, None, 0, 0)
        if keep_position:
            raise QueryError(
                "delay cannot be combined with keep_position=True, because a delayed job loses "
                "its position. Pass only one of them"
            )
        return self._settle(RELEASE, None, duration("delay", delay), 0)

    def extend(self, lease: Seconds | None = None) -> bool:
        """Begin a new lease from now. Return False if the current one was lost.

        Args:
            lease: Its length in seconds, which later renewals also use. None keeps the length.
        """
        length = self._length if lease is None else duration("lease", lease, SECONDS_MIN)
        if self._lost is not None:
            return False
        for _ in range(2):  # a lease that has committed late starts again, or is found to be lost
            granted = steady_clock()
            if not self._state.settle(EXTEND, [[self.id, self._token, None]], length, 0)[0]:
                return self._ended(False)
            if not is_late(length, granted):
                break
        self._begin_lease(length, granted)
        return True

    def _settlement_failed(self, error: BaseException | None) -> None:
        """After an outage, a worker may keep this object without settling it again."""
        if error is not None and is_transient(error):
            self._stop_renewal()


def is_stop_request(error: BaseException) -> bool:
    """Return whether an exception is a graceful stop, after which an attempt does not count."""
    asyncio = sys.modules.get("asyncio")  # a program without it has no cancellations
    if asyncio is None or not isinstance(error, asyncio.CancelledError):
        return isinstance(error, KeyboardInterrupt)
    # asyncio.run also cancels its tasks while it handles an exit or an uncaught error.
    cause = error.__context__
    while isinstance(cause, asyncio.CancelledError):
        cause = cause.__context__
    return cause is None or isinstance(cause, KeyboardInterrupt)


def complete_all(
    state: QueueState, jobs: Sequence[Job], results: Sequence[Any], may_drop: bool = True
) -> list[bool]:
    """Complete jobs in one write, or in one for each time for which they are kept.

    With `may_drop`, the jobs of a write that is rejected are completed separately.
    """
    groups: dict[int, dict[tuple[str, int], int]] = {}  # the first position of each claim
    for at, job in enumerate(jobs):
        if job._lost is None:
            groups.setdefault(job._keep, {}).setdefault((job.id, job._token), at)
    done = [False] * len(jobs)
    for keep, claims in groups.items():
        own = {at: converted(jobs[at], results[at]) if keep else None for at in claims.values()}
        targets = [[*claim, result_fields(jobs[at], own[at])] for claim, at in claims.items()]
        try:
            applied = state.settle(DONE, targets, keep, 0)
        except Exception as error:
            has_results = any(is_droppable(jobs[at], result) for at, result in own.items())
            if may_drop and has_results and isinstance(error, REJECTIONS):
                for at, result in own.items():
                    done[at] = complete(jobs[at], result) or jobs[at]._ended(_is_done(jobs[at]))
                continue
            for job in jobs:
                job._settlement_failed(error)
            raise
        for at, held in zip(claims.values(), applied):
            done[at] = jobs[at]._ended(held)
            if keep and held:
                report(jobs[at], own[at])
    return done


def _is_done(job: Job) -> bool:
    """A store may have applied a part of a write before it rejected the rest."""
    own = {"_id": job.id, "state": "done", "token": job._token}
    return job._state.jobs.find_one(own, fields=["state"]) is not None


def is_still_held(job: Job) -> bool:
    return _holds(job._state, job._state.jobs.get(job.id), job._token)


def _holds(state: QueueState, job: Document | None, token: int) -> bool:
    now = state.store.time()
    return job is not None and is_held(job, token, now) and lease_end(state.jobs, job) > now


def job_of_receipt(queue: Queue, receipt: str) -> Job:
    try:
        token_text, fence_text, id = str.split(receipt, ".", 2)
        token, fence = int(token_text, 16), int(fence_text, 16)
        if not id or not 0 <= token < 2**63:
            raise ValueError
    except TypeError, ValueError:
        raise QueryError(f"receipt must be the receipt of a job, got {receipt!r:.80}") from None
    jobs = queue._state.store.jobs
    document, stored = jobs.get(id), stored_settings(jobs)
    lease = stored.get("lease", QUEUE_LEASE * SECOND) if queue._lease == UNSET else queue._lease
    fields = {} if document is None else document.to_dict()
    topic, body, priority, key = map(fields.get, ("topic", "body", "priority", "key"))
    claimed = Claimed(id, topic, body, priority, fields.get("attempts", 0), fence, key)
    taken = Taken(lease, 0, stored.get("keep", 0), [claimed])
    job: Job = make_jobs(queue, taken, token, 0, None)[0]
    job._lost = None if _holds(queue._state, document, token) else True
    return job


def _error_fields(error: Any) -> dict[str, Any]:
    if not isinstance(error, BaseException):
        return {"error": error, "traceback": None}
    from traceback import format_exception, format_exception_only

    return {
        "error": _storable(format_exception_only(error))[:ERROR_MAX],
        "traceback": error.__traceback__ and _storable(format_exception(error))[-ERROR_MAX:],
    }


def _storable(lines: list[str]) -> str:
    return "".join(lines).strip().encode(errors="backslashreplace").decode()  # no lone surrogates
