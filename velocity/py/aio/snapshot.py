"""A snapshot for asyncio: `async with db.snapshot() as snapshot`. Its calls run on the executor."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Generator
from typing import TYPE_CHECKING, Any, overload

from velocity._core.errors import DatabaseClosedError
from velocity.py.aio.typed import AsyncTypedCollection
from velocity.py.api.collection import Collection
from velocity.py.api.reads.snapshot import Snapshot
from velocity.py.runtime.runner import Runner

if TYPE_CHECKING:
    from velocity.py.aio.database import AsyncCollection


class AsyncSnapshot:
    """The asyncio version of `Snapshot`, as returned by `AsyncVelocityDB.snapshot`.

    Entering its `async with` block, or awaiting it, opens it. `snapshot["users"]` returns an
    `AsyncCollection`. Tasks may share a snapshot.
    """

    def __init__(
        self,
        open: Callable[[], Snapshot],
        runner: Runner,
        wrap: Callable[[Collection], AsyncCollection],
    ) -> None:
        self._open, self._runner, self._wrap = open, runner, wrap
        self._snapshot: Snapshot | None = None
        self._opening = asyncio.Lock()
        self._closed = False

    def __await__(self) -> Generator[Any, None, AsyncSnapshot]:
        return self.__aenter__().__await__()

    async def __aenter__(self) -> AsyncSnapshot:
        async with self._opening:
            if self._snapshot is None:
                try:
                    await self._runner.wait(self._acquire)
                except asyncio.CancelledError:
                    self._runner.start(self._release)
                    raise
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()

    def __repr__(self) -> str:
        state = "closed" if self.closed else "not open yet" if self._snapshot is None else "open"
        return f"<velocity.aio.AsyncSnapshot, {state}>"

    __reduce__ = Snapshot.__reduce__

    def __getitem__(self, name: str) -> AsyncCollection:
        return self._wrap(self._sync[name])

    @property
    def closed(self) -> bool:
        """Whether the snapshot or its database has been closed."""
        return self._closed or (self._snapshot is not None and self._snapshot.closed)

    async def close(self) -> None:
        """Release the snapshot. Calling it again does nothing."""
        try:
            await self._runner.wait(self._release)
        except asyncio.CancelledError:  # the call may not have reached a thread
            self._runner.start(self._release)
            raise

    @overload
    async def collection(self, name: str, type: None = None) -> AsyncCollection: ...
    @overload
    async def collection[T](
        self,
        name: str,
        type: type[T],
        *,
        id_field: str | None = None,
        version_field: str | None = None,
        revision_field: str | None = None,
    ) -> AsyncTypedCollection[T]: ...
    async def collection(
        self,
        name: str,
        type: Any = None,
        *,
        id_field: str | None = None,
        version_field: str | None = None,
        revision_field: str | None = None,
    ) -> Any:
        """Return a collection, typed if `type` is given. See `Snapshot.collection`."""
        find: Any = self._sync.collection
        found = await self._runner.wait(
            find,
            name,
            type,
            id_field=id_field,
            version_field=version_field,
            revision_field=revision_field,
        )
        if type is None:
            return self._wrap(found)
        return AsyncTypedCollection(found, self._wrap(found.untyped))

    async def list_collections(self) -> list[str]:
        """Return the names of the collections in the snapshot, sorted."""
        return await self._runner.wait(self._sync.list_collections)

    @property
    def _sync(self) -> Snapshot:
        if self._snapshot is None:
            raise DatabaseClosedError(
                "the snapshot is not open", remedy="Use `async with` or `await` on db.snapshot()"
            )
        return self._snapshot

    def _acquire(self) -> None:
        self._snapshot = self._open()
        if self._closed:  # checked afterwards, in case of a concurrent `_release`
            self._snapshot.close()

    def _release(self) -> None:
        self._closed = True
        if self._snapshot is not None:
            self._snapshot.close()
