"""A cursor for asyncio: `async for user in users.cursor()`. Batches are read on the executor."""

import asyncio
from collections.abc import AsyncIterator, Callable, Generator
from typing import Any

from velocity._core.errors import QueryError
from velocity._core.reprs import ITERATE_ASYNC, lazy_repr
from velocity.py.api.reads.cursor import Cursor, checked_size
from velocity.py.runtime.runner import Runner


class AsyncCursor[T](AsyncIterator[T]):
    """A `Cursor` for an `async for` loop, as returned by `AsyncCollection.cursor`.

    The query starts when the cursor is first read, awaited, or entered with `async with`. If a task
    is cancelled while it waits for a batch, the cursor either keeps that batch or fails.
    """

    __repr__ = lazy_repr("aio.AsyncCursor", ITERATE_ASYNC)

    def __init__(self, open: Callable[[], Cursor[T]], runner: Runner) -> None:
        self._open, self._runner = open, runner
        self._cursor: Cursor[T] | None = None
        self._opening = asyncio.Lock()
        self._closed = False

    def __await__(self) -> Generator[Any, None, AsyncCursor[T]]:
        return self.__aenter__().__await__()

    async def __aenter__(self) -> AsyncCursor[T]:
        await self._opened()
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()

    async def __anext__(self) -> T:
        cursor = self._cursor or await self._opened()
        while (result := cursor._take()) is None:
            if not await self._runner.wait_or_stop(cursor._fill):
                raise StopAsyncIteration
        return result

    @property
    def closed(self) -> bool:
        """Whether the cursor has been closed, has failed, or has returned its last result."""
        return self._closed or (self._cursor is not None and self._cursor.closed)

    async def fetchmany(self, size: int) -> list[T]:
        """Return the next results as a list, which is shorter than `size` only at the end.

        Args:
            size: The maximum number of results.
        """
        size, results = checked_size("size", size), []
        try:
            async for result in self:
                results.append(result)
                if len(results) == size:
                    break
        except asyncio.CancelledError:
            if results:  # they are lost, so that reading on would leave a gap
                await self.close()
            raise
        return results

    async def close(self) -> None:
        """Discard the remaining results and release the cursor. Calling it again does nothing."""
        self._closed = True
        if self._cursor is not None:
            await self._runner.wait(self._cursor.close)

    async def _opened(self) -> Cursor[T]:
        async with self._opening:
            if self._cursor is None:
                if self._closed:
                    raise QueryError("the cursor is closed")
                self._cursor = await self._runner.wait_or_stop(self._open)
                if self._closed:
                    await self.close()
            return self._cursor
