"""AsyncTypedCollection: TypedCollection with coroutines."""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import TYPE_CHECKING, Generic, TypeVar

from velocity.py.aio.wrappers import AsyncWrapper, reads, scans, streamed, waits, writes
from velocity.py.api.typed import TypedCollection
from velocity.py.runtime.runner import Runner

if TYPE_CHECKING:
    from velocity.py.aio.database import AsyncCollection

T = TypeVar("T")


class AsyncTypedCollection(AsyncWrapper[TypedCollection[T]], Generic[T]):
    """The asyncio version of `TypedCollection`.

    Get one with `await db.collection(name, type=...)`. It is not a mapping, but `async for` yields
    its ids.

    Attributes:
        untyped: The underlying `AsyncCollection`, for all other methods and for access to a
            document's id, version and timestamps.
        type: The type of the instances.
    """

    __slots__ = ("type", "untyped")

    def __init__(self, sync: TypedCollection[T], runner: Runner, untyped: AsyncCollection) -> None:
        super().__init__(sync, runner)
        self.untyped = untyped
        self.type = sync.type

    def __repr__(self) -> str:
        return f"<velocity.aio.AsyncTypedCollection {self._sync!r}>"

    def __aiter__(self) -> AsyncIterator[str]:
        return streamed(iter(self._sync), self._runner)

    get = reads(TypedCollection[T].get)
    """Return a document by its id. See `TypedCollection.get`."""
    get_many = waits(TypedCollection[T].get_many)
    """Return several documents by their ids. See `TypedCollection.get_many`."""
    insert = writes(TypedCollection[T].insert)
    """Insert a new document. See `TypedCollection.insert`."""
    add = writes(TypedCollection[T].add)
    """Insert a document under a generated id. See `TypedCollection.add`."""
    put = writes(TypedCollection[T].put)
    """Insert or replace a document. See `TypedCollection.put`."""
    replace = writes(TypedCollection[T].replace)
    """Replace all fields of an existing document. See `TypedCollection.replace`."""
    update = writes(TypedCollection[T].update)
    """Change fields of an existing document. See `TypedCollection.update`."""
    delete = writes(TypedCollection[T].delete)
    """Delete a document. See `TypedCollection.delete`."""
    insert_many = waits(TypedCollection[T].insert_many)
    """Insert several documents atomically. See `TypedCollection.insert_many`."""
    put_many = waits(TypedCollection[T].put_many)
    """Insert or replace several documents atomically. See `TypedCollection.put_many`."""
    scan = scans(TypedCollection[T].scan)
    """Iterate over documents in id order with `async for`. See `TypedCollection.scan`."""
    find = waits(TypedCollection[T].find)
    """Return the documents that match a filter. See `TypedCollection.find`."""
    find_one = waits(TypedCollection[T].find_one)
    """Return the first matching document, or None. See `TypedCollection.find_one`."""
    find_one_and_update = waits(TypedCollection[T].find_one_and_update)
    """Atomically update and return the first match. See `TypedCollection.find_one_and_update`."""
    find_one_and_delete = waits(TypedCollection[T].find_one_and_delete)
    """Atomically delete and return the first match. See `TypedCollection.find_one_and_delete`."""
    count = waits(TypedCollection[T].count)
    """Count the documents that match a filter. See `TypedCollection.count`."""
