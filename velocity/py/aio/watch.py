"""A watch for asyncio: `async for event in users.watch()`.

Reads run on the database's executor. A wait can last indefinitely and must not occupy one of its
threads, so the watch has its own thread. All waiting tasks share one future, which that thread
completes. A watch that already receives its changes in the background needs no such thread.
"""

import asyncio
import contextlib
import threading
import time
from collections.abc import AsyncIterator, Callable, Coroutine
from functools import partial
from queue import SimpleQueue
from typing import Any

from velocity._core.engine import detect_fork
from velocity._core.errors import VelocityError
from velocity._core.reprs import ITERATE_ASYNC, lazy_repr
from velocity.py.api.reads.watch import Watch
from velocity.py.records.change_event import ChangeEvent
from velocity.py.runtime.forks import reset_on_fork
from velocity.py.runtime.runner import Runner
from velocity.py.runtime.shutdown import check_main_thread
from velocity.py.runtime.threads import BackgroundThread

OPENING_WAIT = 0.1  # seconds for which watch() waits before it leaves the opening to the background
WAIT = 1.0  # seconds between checks of the main thread during a wait

_Run = Callable[[Callable[[], int | None]], Coroutine[Any, Any, int | None]]
_WaitRequest = tuple[Watch, int, "asyncio.Future[None]"]  # with the sequence number to wait after


class WatchOpening:
    """Opens a watch on the executor. Later calls wait for that, so the watch sees their writes.

    `watch()` cannot be awaited, yet its callers expect its errors and every later write, also of
    other handles. It therefore waits briefly, unless an earlier opening is already overdue.
    """

    def __init__(self, open: Callable[[], Watch], runner: Runner) -> None:
        self.watch: Watch | None = None
        self.error: Exception = VelocityError(
            "the process forked before this change stream was open. Call watch() again"
        )
        self._barrier, self._barriers, self._closed = threading.Event(), runner.barriers, False
        detect_fork()
        wait = 0 if self._barriers else OPENING_WAIT
        self._barriers.add(self._barrier)
        runner.start(lambda: self._open(open))
        if self._barrier.wait(wait) and self.watch is None:
            raise self.error

    def _open(self, open: Callable[[], Watch]) -> None:
        try:
            self.watch = open()
        except Exception as error:
            self.error = error
        finally:
            self._lift_barrier()
        if self._closed:
            self.close()

    def _lift_barrier(self) -> None:
        self._barriers.discard(self._barrier)
        self._barrier.set()

    def close(self) -> None:
        """Close the watch, now or as soon as it is open."""
        self._closed = True
        self._lift_barrier()
        if self.watch is not None:
            self.watch.close()


class AsyncWatch(AsyncIterator[ChangeEvent]):
    """A change stream for an `async for` loop, as returned by `AsyncCollection.watch`.

    Cancelling a task that waits for an event loses no events. Call `close` when you are done, or
    use the stream in an `async with` block.

    A stream that must wait more than 0.1 seconds for a server or a lock opens in the background.
    Entering the block and `next` wait for that, and raise its errors.
    """

    __repr__ = lazy_repr("aio.AsyncWatch", ITERATE_ASYNC)

    def __init__(self, watch: Watch | WatchOpening, run: _Run) -> None:
        self._source, self._run, self._closed = watch, run, False
        self._reset_thread()
        reset_on_fork(self, AsyncWatch._reset_thread)

    def _reset_thread(self) -> None:
        self._requests: SimpleQueue[_WaitRequest | None] = SimpleQueue()
        self._future: asyncio.Future[None] | None = None  # of the latest request
        self._has_thread = False

    @property
    def _watch(self) -> Watch | None:
        return self._source.watch if isinstance(self._source, WatchOpening) else self._source

    async def _opened(self) -> Watch | None:
        """Return the watch once it is open, or None if it is closed before that."""
        source = self._source
        if isinstance(source, WatchOpening) and source.watch is None and not self._closed:
            await self._run(lambda: None)  # waits at the barrier
            if source.watch is None and not self._closed:
                raise source.error
        return self._watch

    def __del__(self) -> None:
        self._end()

    async def __aenter__(self) -> AsyncWatch:
        try:
            await self._opened()
        except BaseException:
            self._end()
            raise
        return self

    async def __aexit__(self, *exception: object) -> None:
        self._end()

    def __aiter__(self) -> AsyncWatch:
        return self

    async def __anext__(self) -> ChangeEvent:
        event = await self.next()
        if event is None:
            raise StopAsyncIteration
        return event

    @property
    def closed(self) -> bool:
        """Whether the change stream has been closed."""
        return self._closed or (self._watch is not None and self._watch.closed)

    @property
    def resume_token(self) -> str:
        """A string that resumes after the events returned so far. See `Watch.resume_token`.

        Raises:
            VelocityError: The stream has not opened yet.
        """
        if self._watch is None:
            raise VelocityError(
                "the change stream has not opened. Enter its `async with` block or await next()"
            )
        return self._watch.resume_token

    async def next(self, timeout: float | None = None) -> ChangeEvent | None:
        """Wait for the next event and return it.

        Args:
            timeout: The maximum time to wait, in seconds. None means no limit.

        Returns:
            The event, or None if the timeout expired or the stream is closed.

        Raises:
            HistoryLostError: The next changes are no longer available.
        """
        deadline = None if timeout is None else time.monotonic() + timeout
        watch = self._watch or await self._opened()
        while watch is not None and not (self._closed or watch.closed):
            for event in watch._events:
                if not watch._closed:  # closing may have discarded earlier events
                    watch._delivered = event.sequence, event.position
                return event
            sequence = await self._run(watch._poll)
            if sequence is not None:
                check_main_thread()
                left = None if deadline is None else deadline - time.monotonic()
                if left is None or left > 0:
                    await self._wait(watch, sequence, left)
                elif not await self._run(watch._catch_up):
                    return None
        return None

    async def _wait(self, watch: Watch, sequence: int, timeout: float | None) -> None:
        """Wait for at most `timeout` seconds until changes may follow `sequence`."""
        loop = asyncio.get_running_loop()
        detect_fork()
        future = self._future
        if future is None or future.done() or future.get_loop() is not loop:
            future = self._future = loop.create_future()
            if not watch._notify(partial(_complete, future)):
                if not self._has_thread:
                    BackgroundThread("velocity-watch", _wait_for_changes, self._requests)
                    self._has_thread = True
                self._requests.put((watch, sequence, future))
        if not self._has_thread:  # the next read renews the notification
            timeout = WAIT if timeout is None else min(timeout, WAIT)
        if self.closed:  # the thread may have exited already, or missed the close
            self._requests.put(None)
        else:
            await asyncio.wait([future], timeout=timeout)

    async def close(self) -> None:
        """Close the change stream, even while another task waits. Calling it again does nothing."""
        self._end()

    def _end(self) -> None:
        if not self._closed:
            self._closed = True
            self._source.close()
        self._requests.put(None)


def _wait_for_changes(requests: SimpleQueue[_WaitRequest | None]) -> None:
    """Complete the future of each request once there may be changes."""
    while request := requests.get():
        watch, sequence, future = request
        with contextlib.suppress(VelocityError):  # the next read raises it
            _wait_until_readable(watch, sequence)
        _complete(future)


def _wait_until_readable(watch: Watch, sequence: int | None) -> None:
    """Passes the writes to other collections without waking the event loop."""
    while sequence is not None:
        check_main_thread()
        if watch._reader.wait(sequence, WAIT):
            sequence = watch._poll()


def _complete(future: asyncio.Future[None]) -> None:
    """Complete a future from any thread, unless it is complete."""

    def complete() -> None:
        if not future.done():
            future.set_result(None)

    if not future.done():
        with contextlib.suppress(RuntimeError):  # the loop is closed
            future.get_loop().call_soon_threadsafe(complete)
