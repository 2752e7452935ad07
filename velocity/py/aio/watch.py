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
_Question = tuple[int, "asyncio.Future[None]"]  # the sequence number to wait after


class AsyncWatch(AsyncIterator[ChangeEvent]):
    """The changes of a collection, for an `async for` loop; see Collection.watch.

    Cancelling a waiting task loses no event. Close the watch, or use `async with`.
    """

    def __init__(self, watch: Watch, run: _Run) -> None:
        self._watch = watch
        self._run = run
        self._reset_thread()
        reset_on_fork(self, AsyncWatch._reset_thread)

    def _reset_thread(self) -> None:
        self._questions: SimpleQueue[_Question | None] = SimpleQueue()
        self._answer: asyncio.Future[None] | None = None  # of the latest request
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
        return self._watch.closed

    async def next(self, timeout: float | None = None) -> ChangeEvent | None:
        """Like Watch.next."""
        deadline = None if timeout is None else time.monotonic() + timeout
        while not self._watch.closed:
            for event in self._watch._events:
                return event
            sequence = await self._run(self._watch._read_on)
            if sequence is not None:
                check_main_thread()
                left = None if deadline is None else deadline - time.monotonic()
                if left is not None and left <= 0:
                    return None
                await self._wait(sequence, left)
        return None

    async def _wait(self, sequence: int, timeout: float | None) -> None:
        """Wait for at most `timeout` seconds until changes may follow `sequence`."""
        loop = asyncio.get_running_loop()
        detect_fork()
        if not self._has_thread:
            self._has_thread = True
            BackgroundThread("velocity-watch", _answer, self._watch._reader, self._questions)
        answer = self._answer
        if answer is None or answer.done() or answer.get_loop() is not loop:
            answer = self._answer = loop.create_future()
            self._questions.put((sequence, answer))
        if self._watch.closed:  # the thread may have exited already, or missed the close
            self._questions.put(None)
        else:
            await asyncio.wait([answer], timeout=timeout)

    async def close(self) -> None:
        """End the watch, even while another task waits. Idempotent."""
        self._end()

    def _end(self) -> None:
        self._watch.close()
        self._questions.put(None)


def _answer(reader: ChangeReader, questions: SimpleQueue[_Question | None]) -> None:
    """Complete the future of each request once there may be changes to read."""
    while question := questions.get():
        sequence, answer = question
        with contextlib.suppress(VelocityError):  # the next read raises it
            while not reader.wait(sequence, WAIT):
                check_main_thread()
        with contextlib.suppress(RuntimeError):  # the loop is closed
            answer.get_loop().call_soon_threadsafe(answer.set_result, None)
