"""AsyncTypedCollection: TypedCollection with coroutines."""

from __future__ import annotations

import copy
from collections.abc import AsyncIterator, Callable
from functools import partial
from typing import TYPE_CHECKING, Any, Concatenate, Generic, NoReturn, ParamSpec, TypeVar

from velocity.py.aio.arguments import ITEMS_MAX
from velocity.py.aio.wrappers import Async, AsyncWrapper, copy_metadata, cursors, scans, streamed
from velocity.py.api.methods import METHODS
from velocity.py.api.typed import TypedCollection
from velocity.py.runtime.runner import Runner

if TYPE_CHECKING:
    from velocity.py.aio.database import AsyncCollection

P = ParamSpec("P")
R = TypeVar("R")
S = TypeVar("S")
T = TypeVar("T")


class _UntypedCall(BaseException):
    """The name, the arguments and the keyword arguments of a call of the untyped collection."""


class _Recorder:
    """Stands in for the untyped collection: each method raises _UntypedCall."""

    def __init__(self, name: str) -> None:
        self.name = name

    def __getattr__(self, name: str) -> Callable[..., NoReturn]:
        method = self.__dict__[name] = partial(self._record, name)
        return method

    @staticmethod
    def _record(name: str, /, *args: Any, **kwargs: Any) -> NoReturn:
        raise _UntypedCall(name, args, kwargs)


def _forwards(
    method: Callable[Concatenate[S, P], R], convert: Callable[[Any, Any], Any] | None = None
) -> Async[S, P, R]:
    """Await the untyped call that a typed method makes, and convert its result."""
    name, returns_many = method.__name__, method.__name__ in ("find", "get_many")

    async def call(self: Any, /, *args: P.args, **kwargs: P.kwargs) -> Any:
        timeout = kwargs.pop("timeout", None) if METHODS[name].bounded else None
        try:
            getattr(self._recording, name)(*args, **kwargs)
        except _UntypedCall as recorded:
            verb, converted, options = recorded.args
        if timeout is not None:
            options["timeout"] = timeout
        result = await getattr(self.untyped, verb)(*converted, **options)
        if convert is None:
            return result
        if returns_many and len(result) > ITEMS_MAX:
            return await self._runner.wait(convert, self._sync, result)
        return convert(self._sync, result)

    copy_metadata(call, method)
    return call


def _convert_each(typed: TypedCollection[T], documents: list[Any]) -> list[T | None]:
    return [typed._convert_optional(each) for each in documents]


class AsyncTypedCollection(AsyncWrapper[TypedCollection[T]], Generic[T]):
    """The asyncio version of `TypedCollection`.

    Get one with `await db.collection(name, type=...)`. It is not a mapping, but `async for` yields
    its ids.

    Attributes:
        untyped: The underlying `AsyncCollection`, for all other methods and for access to a
            document's id, version and timestamps.
        type: The type of the instances.
    """

    __slots__ = ("_recording", "type", "untyped")

    def __init__(self, sync: TypedCollection[T], runner: Runner, untyped: AsyncCollection) -> None:
        super().__init__(sync, runner)
        self.untyped = untyped
        self.type = sync.type
        recording: Any = copy.copy(sync)
        recording.untyped = recording._writer = _Recorder(untyped.name)
        self._recording = recording

    def __repr__(self) -> str:
        return f"<velocity.aio.AsyncTypedCollection {self._sync!r}>"

    def __aiter__(self) -> AsyncIterator[str]:
        return streamed(iter(self._sync), self._runner)

    get = _forwards(TypedCollection[T].get, TypedCollection._convert_optional)
    """Return a document by its id. See `TypedCollection.get`."""
    get_many = _forwards(TypedCollection[T].get_many, _convert_each)
    """Return several documents by their ids. See `TypedCollection.get_many`."""
    insert = _forwards(TypedCollection[T].insert)
    """Insert a new document. See `TypedCollection.insert`."""
    add = _forwards(TypedCollection[T].add)
    """Insert a document under a generated id. See `TypedCollection.add`."""
    put = _forwards(TypedCollection[T].put)
    """Insert or replace a document. See `TypedCollection.put`."""
    replace = _forwards(TypedCollection[T].replace)
    """Replace all fields of an existing document. See `TypedCollection.replace`."""
    update = _forwards(TypedCollection[T].update)
    """Change fields of an existing document. See `TypedCollection.update`."""
    delete = _forwards(TypedCollection[T].delete)
    """Delete a document. See `TypedCollection.delete`."""
    insert_many = _forwards(TypedCollection[T].insert_many)
    """Insert several documents atomically. See `TypedCollection.insert_many`."""
    put_many = _forwards(TypedCollection[T].put_many)
    """Insert or replace several documents atomically. See `TypedCollection.put_many`."""
    scan = scans(TypedCollection[T].scan)
    """Iterate over documents in id order with `async for`. See `TypedCollection.scan`."""
    find = _forwards(TypedCollection[T].find, TypedCollection._result)
    """Return the documents that match a filter. See `TypedCollection.find`."""
    cursor = cursors(TypedCollection[T].cursor)
    """Iterate over the matches of a filter with `async for`. See `TypedCollection.cursor`."""
    find_one = _forwards(TypedCollection[T].find_one, TypedCollection._convert_optional)
    """Return the first matching document, or None. See `TypedCollection.find_one`."""
    find_one_and_update = _forwards(
        TypedCollection[T].find_one_and_update, TypedCollection._convert_optional
    )
    """Atomically update and return the first match. See `TypedCollection.find_one_and_update`."""
    find_one_and_delete = _forwards(
        TypedCollection[T].find_one_and_delete, TypedCollection._convert_optional
    )
    """Atomically delete and return the first match. See `TypedCollection.find_one_and_delete`."""
    count = _forwards(TypedCollection[T].count)
    """Count the documents that match a filter. See `TypedCollection.count`."""
