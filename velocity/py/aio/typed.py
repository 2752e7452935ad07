"""AsyncTypedCollection: TypedCollection with coroutines."""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import Generic, TypeVar

from velocity.py.aio.wrappers import AsyncWrapper, reads, scans, streamed, waits, writes
from velocity.py.api.typed import TypedCollection

T = TypeVar("T")


class AsyncTypedCollection(AsyncWrapper[TypedCollection[T]], Generic[T]):
    """A collection whose documents are instances of a program's own type."""

    __slots__ = ()

    def __repr__(self) -> str:
        return f"<velocity.aio.AsyncTypedCollection {self._sync!r}>"

    def __aiter__(self) -> AsyncIterator[str]:
        return streamed(iter(self._sync), self._runner)

    get = reads(TypedCollection[T].get)
    get_many = waits(TypedCollection[T].get_many)
    insert = writes(TypedCollection[T].insert)
    add = writes(TypedCollection[T].add)
    put = writes(TypedCollection[T].put)
    replace = writes(TypedCollection[T].replace)
    update = writes(TypedCollection[T].update)
    delete = writes(TypedCollection[T].delete)
    insert_many = waits(TypedCollection[T].insert_many)
    put_many = waits(TypedCollection[T].put_many)
    scan = scans(TypedCollection[T].scan)
    find = waits(TypedCollection[T].find)
    find_one = waits(TypedCollection[T].find_one)
    find_one_and_update = waits(TypedCollection[T].find_one_and_update)
    find_one_and_delete = waits(TypedCollection[T].find_one_and_delete)
    count = waits(TypedCollection[T].count)
