"""Job: a claimed job. JobInfo: the state of any job."""

from __future__ import annotations

import math
import os
from types import TracebackType
from typing import TYPE_CHECKING, Any, NoReturn

from velocity._core.engine import Lease, Renewer, WouldBlock
from velocity._core.errors import QueryError
from velocity._core.waiting import steady_clock
from velocity.py.api.queue.arguments import SECONDS_MIN, Seconds, duration
from velocity.py.api.queue.store import Claimed, is_held

if TYPE_CHECKING:
    from velocity.py.api.queue.queue import Queue

ERROR_MAX = 10_000  # characters of an exception's description


class Job:
    """A job that this process has claimed. `Queue.claim` returns it.

    Settle it with `done`, `retry`, `fail` or `release`. Until then its lease is renewed in the
    background, for as long as this object exists. Each of these methods returns False, and changes
    nothing, if the lease was lost or the job is already settled.

    A `with` block calls `done` when it ends, or `retry` if it raises an exception, which
    propagates. After a `KeyboardInterrupt` it calls `release`.

    Attributes:
        id: The job's id.
        topic: Its topic.
        body: The value that was put.
        priority: Its priority.
        attempts: The number of this attempt, counting from 1.
        fence: The fencing token: a number that is greater than that of every earlier claim of this
            job.
    """

    __slots__ = (
        "__weakref__", "_is_enlisted", "_lease", "_length", "_lost", "_pid", "_queue", "_renewer",
        "_token", "attempts", "body", "fence", "id", "priority", "topic",
    )  # fmt: skip

    id: str
    topic: str
    body: Any
    priority: int
    attempts: int
    fence: int

    def __init__(
        self,
        queue: Queue,
        claimed: Claimed,
        token: int,
        length: int,
        granted: float,
        renewer: Renewer | None,
    ) -> None:
        self.id, self.topic, self.body, self.priority, self.attempts, self.fence = claimed
        self._queue, self._token, self._length, self._renewer = queue, token, length, renewer
        self._pid = 0  # of the process that has entered its `with` block
        self._lost: bool | None = None  # None until it is settled, or found to be lost
        self._is_enlisted = False  # whether it has been passed to Transaction.done
        # A job from a receipt has no known lease: its first holder may be renewing it.
        self._lease = Lease(renewer, self.id, token, length, granted) if granted else None

    def __repr__(self) -> str:
        return f"<velocity.Job {self.id!r} of {self._queue.name!r}, attempt {self.attempts}>"

    def __reduce__(self) -> NoReturn:
        raise TypeError("a job cannot be pickled. Send its receipt, and pass that to Queue.job")

    def __enter__(self) -> Job:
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
            elif isinstance(error, (Exception, SystemExit)):
                self.retry(error=error)
            else:
                self.release()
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
        if self._lost is None:
            return self._lease is not None and self._lease.expired
        return self._lost

    @property
    def _is_settled(self) -> bool:
        return self._lost is False

    @property
    def receipt(self) -> str:
        """A string with which another process can settle this claim. See `Queue.job`."""
        return f"{self._token:x}.{self.fence:x}.{self.id}"

    def done(self, result: Any = None) -> bool:
        """Complete the job.

        Args:
            result: A value to store with the job, if the queue keeps done jobs.
        """
        return self._settle(*self._completion(result))

    def _completion(self, result: Any) -> tuple[dict[str, Any] | None, int, int]:
        if not (keep := self._queue._keep):
            return None, 0, 0
        return {"state": "done", "result": result}, 0, 0 if keep == math.inf else int(keep)

    def retry(self, delay: Seconds = 0, error: Any = None) -> bool:
        """End this attempt as failed. The job is dead if it was the last one.

        Args:
            delay: Seconds until the job is ready again.
            error: An exception, whose description is stored with the job, or any storable value.
        """
        ns = duration("delay", delay)
        if 0 < self._queue._max_attempts <= self.attempts:
            return self.fail(error)
        return self._settle({"state": "delayed" if ns else "ready", "error": _stored(error)}, ns, 0)

    def fail(self, error: Any = None) -> bool:
        """Make the job dead, without further attempts. `Queue.revive` makes it ready again.

        Args:
            error: An exception, whose description is stored with the job, or any storable value.
        """
        return self._settle({"state": "dead", "error": _stored(error)}, 0, 0)

    def release(self) -> bool:
        """Make the job ready again, without counting this attempt."""
        return self._settle({"state": "ready", "attempts": self.attempts - 1}, 0, 0)

    def extend(self, lease: Seconds | None = None) -> bool:
        """Begin a new lease from now. Return False if the current one was lost.

        Args:
            lease: Its length in seconds, which later renewals also use. None keeps the length.
        """
        length = self._length if lease is None else duration("lease", lease, SECONDS_MIN)
        if self._lost is not None:
            return False
        granted = steady_clock()
        if not self._queue._state.change(self.id, self._token, {}, length, 0):
            return self._ended(False)
        self._lease = Lease(self._renewer, self.id, self._token, length, granted)
        self._length = length
        return True

    def _settle(self, fields: dict[str, Any] | None, delay: int, ttl: int) -> bool:
        if self._lost is not None:
            return False
        return self._ended(self._queue._state.change(self.id, self._token, fields, delay, ttl))

    def _ended(self, held: bool) -> bool:
        if self._lost is None or held:  # of two threads that settle it, one succeeds
            self._lost = not held
        self._stop_renewal()
        return held

    def _stop_renewal(self) -> None:
        if self._lease is not None:
            self._lease.stop()


def job_of_receipt(queue: Queue, receipt: str) -> Job:
    try:
        token_text, fence_text, id = str.split(receipt, ".", 2)
        token, fence = int(token_text, 16), int(fence_text, 16)
        if not id or not 0 <= token < 2**63:
            raise ValueError
    except (TypeError, ValueError):
        raise QueryError(f"receipt must be the receipt of a job, got {receipt!r:.80}") from None
    store = queue._state.store
    document = store.jobs.get(id)
    held = document is not None and is_held(document, token, store.time())
    fields = {} if document is None else document.to_dict()
    known = [fields.get(name) for name in ("topic", "body", "priority")]
    job = Job(queue, [id, *known, fields.get("attempts", 0), fence], token, queue._lease, 0, None)
    job._lost = None if held else True
    return job


def _stored(error: Any) -> Any:
    if not isinstance(error, BaseException):
        return error
    from traceback import format_exception_only

    text = "".join(format_exception_only(error)).strip()[:ERROR_MAX]
    return text.encode(errors="backslashreplace").decode()  # without lone surrogates
