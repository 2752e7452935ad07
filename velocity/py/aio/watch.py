"""A watch for asyncio: `async for event in users.watch()`.

Reads run on the database's executor. A wait can last indefinitely and must not occupy one of its
threads, so the watch starts its own thread the first time that there is nothing to read. All
waiting tasks share one future, which that thread completes.
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import AsyncIterator, Callable, Coroutine
from queue import SimpleQueue
from types import TracebackType
from typing import Any

from velocity._core.engine import ChangeReader, detect_fork
from velocity._core.errors import VelocityError
from velocity.py.embedded.watch import Watch
from velocity.py.records.change_event import ChangeEvent
from velocity.py.runtime.forks import reset_on_fork
from velocity.py.runtime.shutdown import check_main_thread
from velocity.py.runtime.threads import BackgroundThread

WAIT = 1.0  # seconds between checks of the main thread during a wait

_Run = Callable[[Callable[[], int | None]], Coroutine[Any, Any, int | None]]
_WaitRequest = tuple[int, "asyncio.Future[None]"]  # the sequence number to wait after


class AsyncWatch(AsyncIterator[ChangeEvent]):
    """A change stream for an `async for` loop, as returned by `AsyncCollection.watch`.

    Cancelling a task that waits for an event loses no events. Call `close` when you are done, or
    use the stream in an `async with` block.
    """

    def __init__(self, watch: Watch, run: _Run) -> None:
        self._watch = watch
        self._run = run
        self._reset_thread()
        reset_on_fork(self, AsyncWatch._reset_thread)

    def _reset_thread(self) -> None:
        self._requests: SimpleQueue[_WaitRequest | None] = SimpleQueue()
        self._future: asyncio.Future[None] | None = None  # of the latest request
        self._has_thread = False

    def __del__(self) -> None:
        self._end()

    async def __aenter__(self) -> AsyncWatch:
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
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
        return self._watch.closed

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
        while not self._watch.closed:
            for event in self._watch._events:
                return event
            sequence = await self._run(self._watch._poll)
            if sequence is not None:
                check_main_thread()
                left = None if deadline is None else deadline - time.monotonic()
                if left is None or left > 0:
                    await self._wait(sequence, left)
                elif not await self._run(self._watch._catch_up):
                    return None
        return None

    async def _wait(self, sequence: int, timeout: float | None) -> None:
        """Wait for at most `timeout` seconds until changes may follow `sequence`."""
        loop = asyncio.get_running_loop()
        detect_fork()
        if not self._has_thread:
            self._has_thread = True
            BackgroundThread(
                "velocity-watch", _wait_for_changes, self._watch._reader, self._requests
            )
        future = self._future
        if future is None or future.done() or future.get_loop() is not loop:
            future = self._future = loop.create_future()
            self._requests.put((sequence, future))
        if self._watch.closed:  # the thread may have exited already, or missed the close
            self._requests.put(None)
        else:
            await asyncio.wait([future], timeout=timeout)

    async def close(self) -> None:
        """Close the change stream, even while another task waits. Calling it again does nothing."""
        self._end()

    def _end(self) -> None:
        self._watch.close()
        self._requests.put(None)


def _wait_for_changes(reader: ChangeReader, requests: SimpleQueue[_WaitRequest | None]) -> None:
    """Complete the future of each request once there may be changes to read."""
    while request := requests.get():
        sequence, future = request
        with contextlib.suppress(VelocityError):  # the next read raises it
            while not reader.wait(sequence, WAIT):
                check_main_thread()
        with contextlib.suppress(RuntimeError):  # the loop is closed
            future.get_loop().call_soon_threadsafe(future.set_result, None)
