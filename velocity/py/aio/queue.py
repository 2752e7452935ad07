"""The job queue and the lock for asyncio.

A claim is first tried on the event loop, like the calls of wrappers.py. It never waits for a job on
the database's executor: waiting tasks share the threads of waiting.py.

`put`, `claim` and `done` each spell out that attempt: a shared wrapper would cost half as much as
the call itself.
"""

from __future__ import annotations

import threading
import time
from asyncio import Event, sleep
from collections.abc import Awaitable, Callable, Iterable
from functools import partial
from operator import attrgetter
from typing import (
    TYPE_CHECKING,
    Any,
    Concatenate,
    NoReturn,
    cast,
    overload,
)

from velocity._core.engine import WouldBlock, without_commit_wait
from velocity.py.aio.arguments import ITEMS_MAX
from velocity.py.aio.claims import revocable_claim
from velocity.py.aio.waiting import waiters_of
from velocity.py.aio.worker import TaskWorker
from velocity.py.aio.wrappers import (
    Async,
    AsyncWrapper,
    copy_metadata,
    exit_inline,
    never_inline,
    writes,
)
from velocity.py.api.queue.arguments import (
    Seconds,
    Topics,
    checked_topics,
    deadline,
    integer,
    listed,
    unknown_claim_argument,
)
from velocity.py.api.queue.info import JobInfo
from velocity.py.api.queue.job import Job
from velocity.py.api.queue.lock import Lock
from velocity.py.api.queue.queue import Queue
from velocity.py.api.queue.waits import ANY_TOPIC, FINAL, finished_jobs, ready_topics
from velocity.py.runtime.runner import Runner

if TYPE_CHECKING:
    from velocity.py.aio.database import AsyncCollection


_allocate = object.__new__


async def _claim(
    runner: Runner, queue: Queue, count: int, topics: Topics, lease: Seconds | None, renew: bool
) -> list[Job]:
    """Claim jobs that are ready now. If the task is cancelled, release them."""
    # Updating a listener may block, when it is too late to decline the claim.
    may_block = runner.writes_may_wait or runner.barriers or queue._state.listeners
    if not may_block and count <= ITEMS_MAX:
        runner.calls_left -= 1
        if runner.calls_left <= 0 and runner.must_yield():
            await sleep(0)
        try:
            return without_commit_wait(queue._claim, count, topics, 0, lease, renew)
        except WouldBlock:
            pass
    claim = partial(runner.wait, queue._claim, count, topics, 0, lease, renew)
    return await revocable_claim(claim, undo=partial(runner.wait, _release))


def _release(jobs: list[Job]) -> None:
    for job in jobs:
        job.release(keep_position=True)


def _puts[S, **P, T](method: Callable[Concatenate[S, P], T]) -> Async[S, P, T]:
    """Like `writes`, for `Queue.put`."""

    async def put(self: Any, body: Any, **options: Any) -> Any:
        runner = self._runner
        if not (runner.writes_may_wait or runner.barriers):
            runner.calls_left -= 1
            if runner.calls_left <= 0 and runner.must_yield():
                await sleep(0)
            try:
                if options:
                    return without_commit_wait(self._sync.put, body, **options)
                return without_commit_wait(self._sync.put, body)
            except WouldBlock:
                pass
        return await runner.wait(self._sync.put, body, **options)

    return cast("Async[S, P, T]", copy_metadata(put, method))


def _field(name: str) -> Any:
    return property(attrgetter(f"_sync.{name}"), doc=f"See `Job.{name}`.")


class _Leased[L: (Job, Lock)](AsyncWrapper[L]):
    __slots__ = ()

    async def __aexit__(self, *error: Any) -> None:
        """End a `with` block, even if the task is cancelled before a thread is free."""
        if not exit_inline(self, *error):
            await revocable_claim(partial(self._runner.wait, self._sync.__exit__, *error))


class AsyncJob[Body = Any](_Leased[Job]):
    """The asyncio version of `Job`, with the same attributes.

    An `async with` block settles it as a `with` block does, and releases it if the task is
    cancelled.
    """

    __slots__ = ()

    id: str = _field("id")
    topic: str = _field("topic")
    body: Body = _field("body")
    priority: int = _field("priority")
    attempts: int = _field("attempts")
    fence: int = _field("fence")
    key: str | None = _field("key")
    lost: bool = _field("lost")
    cancelled: bool = _field("cancelled")
    receipt: str = _field("receipt")

    def __repr__(self) -> str:
        return f"<velocity.aio.AsyncJob of {self._sync!r}>"

    async def __aenter__(self) -> AsyncJob[Body]:
        self._sync.__enter__()
        return self

    async def fetch_cancelled(self) -> bool:
        """Return `cancelled` without blocking the event loop."""
        return await self._runner.wait(lambda: self._sync.cancelled)

    async def done(self, result: Any = None) -> bool:
        """Complete the job. See `Job.done`."""
        runner = self._runner
        if not (runner.writes_may_wait or runner.barriers):
            runner.calls_left -= 1
            if runner.calls_left <= 0 and runner.must_yield():
                await sleep(0)
            try:
                return without_commit_wait(self._sync.done, result)
            except WouldBlock:
                pass
        return await runner.wait(self._sync.done, result)

    _done_with = writes(Job._done_with)
    retry = writes(Job.retry)
    """End this attempt as failed. See `Job.retry`."""
    fail = writes(Job.fail)
    """Make the job dead. See `Job.fail`."""
    release = writes(Job.release)
    """Make the job ready again, without counting this attempt. See `Job.release`."""
    extend = writes(Job.extend)
    """Begin a new lease from now. See `Job.extend`."""


class AsyncQueue[Body = Any](AsyncWrapper[Queue]):
    """The asyncio version of `Queue`, as returned by `await db.queue(name)`.

    A claim that is cancelled releases any job that it got.
    """

    __slots__ = ("_jobs",)

    def __init__(self, queue: Queue[Body], runner: Runner, jobs: AsyncCollection) -> None:
        super().__init__(queue, runner)
        self._jobs = jobs

    def __repr__(self) -> str:
        return f"<velocity.aio.AsyncQueue {self.name!r}>"

    @property
    def name(self) -> str:
        """The name of the queue and of its collection."""
        return self._sync.name

    @property
    def jobs(self) -> AsyncCollection:
        """The jobs as a collection, for queries. It has one document per job."""
        return self._jobs

    @overload
    async def claim(
        self, topics: Topics = None, *, wait: None, lease: Seconds | None = None, renew: bool = True
    ) -> AsyncJob[Body]: ...
    @overload
    async def claim(
        self,
        topics: Topics = None,
        *,
        wait: Seconds | None = 0,
        lease: Seconds | None = None,
        renew: bool = True,
    ) -> AsyncJob[Body] | None: ...
    async def claim(
        self,
        topics: Topics = None,
        *,
        wait: Seconds | None = 0,
        lease: Seconds | None = None,
        renew: bool = True,
        **unknown: NoReturn,
    ) -> AsyncJob[Body] | None:
        """Claim the next ready job. See `Queue.claim`."""
        if unknown:
            raise unknown_claim_argument(min(unknown))
        runner = self._runner
        if (
            (topics is None or type(topics) is str)
            and lease is None
            and renew
            and (wait is None or ((type(wait) is int or type(wait) is float) and wait >= 0))
            and not (runner.writes_may_wait or runner.barriers or self._sync._state.listeners)
        ):
            runner.calls_left -= 1
            if runner.calls_left <= 0 and runner.must_yield():
                await sleep(0)
            try:
                if ready := without_commit_wait(self._sync.claim, topics):
                    job = _allocate(AsyncJob)
                    job._sync, job._runner = ready, runner
                    return job
            except WouldBlock:
                pass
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
    ) -> list[AsyncJob[Body]]:
        """Claim the next ready jobs. See `Queue.claim_many`."""
        queue, runner, names = self._sync, self._runner, checked_topics(topics)
        count, end = integer("count", count, 1), deadline("wait", wait)
        claim = partial(_claim, runner, queue, count, names or None, lease, renew)
        if not (jobs := await claim()) and time.monotonic() < end:
            waiters = waiters_of(queue._state, ready_topics, runner)
            jobs = await waiters.until(claim, names or [ANY_TOPIC], end)
        return [self._wrap(job) for job in jobs]

    def _wrap(self, held: Job[Body]) -> AsyncJob[Body]:
        job = _allocate(AsyncJob)
        job._sync, job._runner = held, self._runner
        return job

    async def work(
        self,
        handler: Callable[[AsyncJob[Body]], Awaitable[object]],
        *,
        topics: Topics = None,
        concurrency: int = 1,
        stop: Event | threading.Event | None = None,
        grace: Seconds | None = None,
        signals: bool = True,
    ) -> None:
        """Run a coroutine function for each job, in a task. See `Queue.work`.

        Cancelling this call cancels the running handlers, and releases their jobs.
        """
        await TaskWorker(self, handler, topics, concurrency, stop, grace).run(signals)

    async def done_many(
        self, jobs: Iterable[AsyncJob[Body]], results: Iterable[Any] | None = None
    ) -> list[bool]:
        """Complete several jobs with one write. See `Queue.done_many`."""
        held = [job._sync if isinstance(job, AsyncJob) else job for job in listed("jobs", jobs)]
        return await self._runner.wait(self._sync.done_many, held, results)

    async def get(self, id: str) -> JobInfo[Body] | None:
        """Return the state of a job. See `Queue.get`."""
        return await self._runner.wait(self._sync.get, id)

    async def job(self, receipt: str) -> AsyncJob[Body]:
        """Return a claimed job by its receipt. See `Queue.job`."""
        return AsyncJob(await self._runner.wait(self._sync.job, receipt), self._runner)

    async def wait(self, id: str, timeout: Seconds | None = None) -> JobInfo[Body] | None:
        """Wait until a job is done or dead. See `Queue.wait`."""

        async def outcome() -> list[JobInfo[Body] | None]:
            job = await self.get(id)
            return [job] if job is None or job.state in FINAL else []

        end = deadline("timeout", timeout)
        if not (found := await outcome()) and time.monotonic() < end:
            waiters = waiters_of(self._sync._state, finished_jobs, self._runner)
            found = await waiters.until(outcome, [id], end) or await outcome()
        return found[0] if found else None

    put = _puts(Queue[Body].put)
    """Add a job. See `Queue.put`."""
    put_many = never_inline(Queue[Body].put_many)
    """Add several jobs atomically. See `Queue.put_many`."""
    schedule = never_inline(Queue[Body].schedule)
    """Store a recurring job. See `Queue.schedule`."""
    unschedule = never_inline(Queue.unschedule)
    """Remove a schedule. See `Queue.unschedule`."""
    schedules = never_inline(Queue.schedules)
    """Return all schedules. See `Queue.schedules`."""
    listener = never_inline(Queue.listener)
    """Return a file descriptor for an event loop. See `Queue.listener`."""
    configure = never_inline(Queue.configure)
    """Store settings for all workers. See `Queue.configure`."""
    settings = never_inline(Queue.settings)
    """Return the stored settings. See `Queue.settings`."""
    pause = never_inline(Queue.pause)
    """Stop the claims of a topic, or all. See `Queue.pause`."""
    resume = never_inline(Queue.resume)
    """End a pause. See `Queue.resume`."""
    paused = never_inline(Queue.paused)
    """Return whether the queue or a topic is paused. See `Queue.paused`."""
    paused_topics = never_inline(Queue.paused_topics)
    """Return the topics that were paused by name. See `Queue.paused_topics`."""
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

    async def list(
        self,
        state: str | None = None,
        topic: str | None = None,
        limit: int | None = None,
        *,
        after: str | None = None,
    ) -> list[JobInfo[Body]]:
        """Return the jobs. See `Queue.list`."""
        return await self._runner.wait(self._sync.list, state, topic, limit, after=after)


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
        runner, name, end = self._runner, self.name, deadline("wait", wait)
        queue = await runner.wait(self._sync._queue)
        claim = partial(_claim, runner, queue, 1, name, None, renew)
        waiters, may_wait = waiters_of(queue._state, ready_topics, runner), time.monotonic() < end
        # Otherwise a task that acquires the lock in a loop would starve the waiting ones.
        jobs = [] if may_wait and name in waiters else await claim()
        if may_wait and not jobs:
            jobs = await waiters.until(claim, [name], end)
        return self._sync._hold(jobs)

    release = writes(Lock.release)
    """Release the lock. See `Lock.release`."""
    extend = writes(Lock.extend)
    """Begin a new lease from now. See `Lock.extend`."""
    locked = never_inline(Lock.locked)
    """Return whether any holder has the lock. See `Lock.locked`."""
