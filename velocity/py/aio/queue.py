"""The job queue and the lock for asyncio.

A call that waits for a job, a lock or a result has a thread of its own, so that it never occupies
the database's executor. The tasks that wait for the same topics take turns to use one.
"""

from __future__ import annotations

import asyncio
import threading
import time
from collections import deque
from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from functools import partial
from typing import TYPE_CHECKING, Any, TypeVar

from velocity._core.limits import Limits
from velocity.py.aio.claims import revocable_claim
from velocity.py.aio.wrappers import AsyncWrapper, exit_inline, never_inline, writes
from velocity.py.api.queue.arguments import Seconds, Topics, checked_topics, deadline, integer
from velocity.py.api.queue.info import JobInfo
from velocity.py.api.queue.job import Job
from velocity.py.api.queue.lock import Lock
from velocity.py.api.queue.queue import Queue
from velocity.py.runtime.runner import Runner

if TYPE_CHECKING:
    from velocity.py.aio.database import AsyncCollection

L = TypeVar("L", Job, Lock)
T = TypeVar("T")


def _in_own_thread(call: Callable[..., T], *args: Any) -> Awaitable[T]:
    outcome: Future[T] = Future()
    outcome.set_running_or_notify_cancel()

    def run() -> None:
        try:
            outcome.set_result(call(*args))
        except BaseException as error:
            outcome.set_exception(error)

    threading.Thread(target=run, name="velocity-aio-wait", daemon=True).start()
    return asyncio.wrap_future(outcome)


async def _claim(runner: Runner, claim: Callable[[Limits], list[Job]], waits: bool) -> list[Job]:
    """Run a claim. If the task is cancelled, release the jobs that it got."""

    def release(jobs: list[Job]) -> None:
        for job in jobs:
            job.release()

    limits = Limits()
    run: Callable[..., Awaitable[list[Job]]] = _in_own_thread if waits else runner.wait
    return await revocable_claim(
        partial(run, claim, limits), limits.cancel, partial(runner.wait, release)
    )


def _field(name: str) -> Any:
    return property(lambda self: getattr(self._sync, name), doc=f"See `Job.{name}`.")


class _Leased(AsyncWrapper[L]):
    __slots__ = ()

    async def __aexit__(self, *error: Any) -> None:
        """End a `with` block, even if the task is cancelled before a thread is free."""
        if not exit_inline(self, *error):
            await revocable_claim(partial(self._runner.wait, self._sync.__exit__, *error))


class AsyncJob(_Leased[Job]):
    """The asyncio version of `Job`, with the same attributes.

    An `async with` block settles it as a `with` block does, and releases it if the task is
    cancelled.
    """

    __slots__ = ()

    id: str = _field("id")
    topic: str = _field("topic")
    body: Any = _field("body")
    priority: int = _field("priority")
    attempts: int = _field("attempts")
    fence: int = _field("fence")
    lost: bool = _field("lost")
    receipt: str = _field("receipt")

    def __repr__(self) -> str:
        return f"<velocity.aio.AsyncJob of {self._sync!r}>"

    async def __aenter__(self) -> AsyncJob:
        self._sync.__enter__()
        return self

    done = writes(Job.done)
    """Complete the job. See `Job.done`."""
    retry = writes(Job.retry)
    """End this attempt as failed. See `Job.retry`."""
    fail = writes(Job.fail)
    """Make the job dead. See `Job.fail`."""
    release = writes(Job.release)
    """Make the job ready again, without counting this attempt. See `Job.release`."""
    extend = writes(Job.extend)
    """Begin a new lease from now. See `Job.extend`."""


class AsyncQueue(AsyncWrapper[Queue]):
    """The asyncio version of `Queue`, as returned by `await db.queue(name)`.

    A claim that is cancelled releases any job that it got.
    """

    __slots__ = ("_jobs", "_turns")

    def __init__(self, queue: Queue, runner: Runner, jobs: AsyncCollection) -> None:
        super().__init__(queue, runner)
        self._jobs = jobs
        self._turns: dict[Any, deque[asyncio.Future[None]]] = {}  # by event loop and topics

    def __repr__(self) -> str:
        return f"<velocity.aio.AsyncQueue {self.name!r}>"

    @property
    def name(self) -> str:
        """The name of the queue and of its collection."""
        return self._sync.name

    @property
    def jobs(self) -> AsyncCollection:
        """The collection that stores the jobs, for queries."""
        return self._jobs

    async def claim(
        self,
        topics: Topics = None,
        *,
        wait: Seconds | None = 0,
        lease: Seconds | None = None,
        renew: bool = True,
    ) -> AsyncJob | None:
        """Claim the next ready job. See `Queue.claim`."""
        jobs = await self.claim_many(1, topics, wait=wait, lease=lease, renew=renew)
        return jobs[0] if jobs else None

    async def claim_many(
        self,
        count: int,
        topics: Topics = None,
        *,
        wait: Seconds | None = 0,
        lease: Seconds | None = None,
        renew: bool = True,
    ) -> list[AsyncJob]:
        """Claim the next ready jobs. See `Queue.claim_many`."""
        count, names, end = (
            integer("count", count, 1),
            checked_topics(topics),
            deadline("wait", wait),
        )

        def claim(limits: Limits, end: float = 0) -> list[Job]:
            left = max(0, end - time.monotonic())
            return self._sync._claim(count, names or None, left, lease, renew, limits)

        jobs = await _claim(self._runner, claim, False)
        if not jobs and time.monotonic() < end:
            jobs = await self._claim_in_turn(frozenset(names), partial(claim, end=end), end)
        return [AsyncJob(job, self._runner) for job in jobs]

    async def _claim_in_turn(
        self, topics: frozenset[str], claim: Callable[[Limits], list[Job]], end: float
    ) -> list[Job]:
        loop = asyncio.get_running_loop()
        turns, turn = self._turns.setdefault((loop, topics), deque()), loop.create_future()
        turns.append(turn)
        try:
            while turns[0] is not turn:
                if (left := end - time.monotonic()) <= 0:
                    return []
                await asyncio.wait([turn], timeout=min(left, 3600))
            return await _claim(self._runner, claim, True)
        finally:
            turns.remove(turn)
            if not turns:
                del self._turns[loop, topics]
            elif not turns[0].done():
                turns[0].set_result(None)

    async def job(self, receipt: str) -> AsyncJob:
        """Return a claimed job by its receipt. See `Queue.job`."""
        return AsyncJob(await self._runner.wait(self._sync.job, receipt), self._runner)

    async def wait(self, id: str, timeout: Seconds | None = None) -> JobInfo | None:
        """Wait until a job is done or dead. See `Queue.wait`."""
        limits = Limits()
        return await revocable_claim(
            partial(_in_own_thread, self._sync._wait, id, timeout, limits),
            partial(_in_own_thread, limits.cancel),  # which may free the wait's change stream
        )

    put = writes(Queue.put)
    """Add a job. See `Queue.put`."""
    put_many = never_inline(Queue.put_many)
    """Add several jobs atomically. See `Queue.put_many`."""
    listener = never_inline(Queue.listener)
    """Return a file descriptor for an event loop. See `Queue.listener`."""
    get = never_inline(Queue.get)
    """Return the state of a job. See `Queue.get`."""
    counts = never_inline(Queue.counts)
    """Return the number of jobs in each state. See `Queue.counts`."""
    oldest_age = never_inline(Queue.oldest_age)
    """Return the age of the oldest ready job. See `Queue.oldest_age`."""
    cancel = never_inline(Queue.cancel)
    """Remove a delayed, ready or dead job. See `Queue.cancel`."""
    revive = never_inline(Queue.revive)
    """Make a dead job ready. See `Queue.revive`."""
    purge = never_inline(Queue.purge)
    """Remove the delayed and the ready jobs. See `Queue.purge`."""
    topics = never_inline(Queue.topics)
    """Return the topics that have jobs. See `Queue.topics`."""
    list = never_inline(Queue.list)
    """Return a page of jobs. See `Queue.list`."""


class AsyncLock(_Leased[Lock]):
    """The asyncio version of `Lock`, as returned by `db.lock(name)`, for an `async with` block.

    Give each task its own. An `acquire` that is cancelled does not keep the lock.
    """

    __slots__ = ()

    def __repr__(self) -> str:
        return f"<velocity.aio.AsyncLock {self.name!r}>"

    async def __aenter__(self) -> AsyncLock:
        await self.acquire()
        return self

    @property
    def name(self) -> str:
        """The name of the lock."""
        return self._sync.name

    @property
    def fence(self) -> int | None:
        """The fencing token of the latest acquisition. See `Lock.fence`."""
        return self._sync.fence

    @property
    def lost(self) -> bool:
        """Whether the lease has ended before the lock was released. See `Lock.lost`."""
        return self._sync.lost

    async def acquire(self, wait: Seconds | None = None, renew: bool = True) -> bool:
        """Acquire the lock. See `Lock.acquire`."""
        return bool(
            await _claim(self._runner, partial(self._sync._acquire, wait, renew), wait != 0)
        )

    release = writes(Lock.release)
    """Release the lock. See `Lock.release`."""
    extend = writes(Lock.extend)
    """Begin a new lease from now. See `Lock.extend`."""
    locked = never_inline(Lock.locked)
    """Return whether any holder has the lock. See `Lock.locked`."""
