"""Makes the objects of velocity.aio: decides where calls run, and turns methods into coroutines.

`reads` asks the engine's reads_may_wait, `writes` its writes_may_wait, `waits` is always handed
over (it syncs, or its length has no bound), `claims` is unless it turns out to be short.
"""

from __future__ import annotations

import inspect
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator
from typing import Any, Concatenate, Generic, ParamSpec, TypeVar

from velocity._core.document import Document
from velocity.py.aio.watch import AsyncWatch
from velocity.py.api.signatures import method_signature
from velocity.py.embedded.watch import Watch
from velocity.py.runtime.runner import (
    Runner,
)

P = ParamSpec("P")
T = TypeVar("T")
S = TypeVar("S", covariant=True)

SOON = 256  # documents that a scan gives at once, before others on the loop have their turn

Async = Callable[Concatenate["AsyncWrapper[S]", P], Coroutine[Any, Any, T]]


class AsyncWrapper(Generic[S]):
    """A synchronous object and where its calls run."""

    __slots__ = ("_runner", "_sync")

    def __init__(self, sync: S, runner: Runner) -> None:
        self._sync = sync
        self._runner = runner


def _of(mirror: AsyncWrapper[S], method: Callable[Concatenate[S, P], T]) -> Callable[P, T]:
    """The method of this name that the synchronous object has, which may be served elsewhere."""
    bound: Callable[P, T] = getattr(mirror._sync, method.__name__)
    return bound


def _named(call: Any, method: Any) -> None:
    """Give a coroutine the name, text and signature of the method it mirrors."""
    call.__name__ = call.__qualname__ = method.__name__
    call.__doc__ = inspect.getdoc(method)
    call.__signature__ = method_signature(method, first=("self",))


def reads(method: Callable[Concatenate[S, P], T]) -> Async[S, P, T]:
    name = method.__name__

    async def call(self: AsyncWrapper[S], /, *args: P.args, **kwargs: P.kwargs) -> T:
        if self._runner.reads_may_wait:
            done: T = await self._runner.begin(self._sync, name, args, kwargs)
        else:
            done = getattr(self._sync, name)(*args, **kwargs)
        return done

    _named(call, method)
    return call


def writes(method: Callable[Concatenate[S, P], T]) -> Async[S, P, T]:
    name = method.__name__

    async def call(self: AsyncWrapper[S], /, *args: P.args, **kwargs: P.kwargs) -> T:
        if self._runner.writes_may_wait:
            done: T = await self._runner.begin(self._sync, name, args, kwargs)
        else:
            done = getattr(self._sync, name)(*args, **kwargs)
        return done

    _named(call, method)
    return call


def waits(method: Callable[Concatenate[S, P], T]) -> Async[S, P, T]:
    async def call(self: AsyncWrapper[S], /, *args: P.args, **kwargs: P.kwargs) -> T:
        return await self._runner.wait(_of(self, method), *args, **kwargs)

    _named(call, method)
    return call


def claims(
    method: Callable[Concatenate[S, P], Document | None],
    soon: Callable[Concatenate[S, P], Document | None],
) -> Async[S, P, Document | None]:
    """soon: does the same if it takes no time; otherwise it does nothing and returns None."""

    async def call(self: AsyncWrapper[S], /, *args: P.args, **kwargs: P.kwargs) -> Document | None:
        if not self._runner.writes_may_wait:
            found = _of(self, soon)(*args, **kwargs)
            if found is not None:
                return found
        return await self._runner.wait(_of(self, method), *args, **kwargs)

    _named(call, method)
    return call


def lists(
    method: Callable[Concatenate[S, P], Any],
) -> Async[S, P, list[Any]]:
    """A view of the collection, read whole into a list."""

    async def call(self: AsyncWrapper[S], /, *args: P.args, **kwargs: P.kwargs) -> list[Any]:
        def read() -> list[Any]:
            return list(_of(self, method)(*args, **kwargs))

        return await self._runner.wait(read)

    _named(call, method)
    return call


def scans(
    method: Callable[Concatenate[S, P], Iterator[T]],
) -> Callable[Concatenate[AsyncWrapper[S], P], AsyncIterator[T]]:
    """An asynchronous iterator of a scan."""

    async def call(self: AsyncWrapper[S], /, *args: P.args, **kwargs: P.kwargs) -> AsyncIterator[T]:
        scan = await self._runner.wait(_of(self, method), *args, **kwargs)
        async for document in streamed(scan, self._runner):
            yield document

    _named(call, method)
    return call


async def streamed(scan: Any, runner: Runner) -> AsyncIterator[Any]:
    """What a scan gives, each as it is when it is reached: what needs no waiting is read here."""
    while (item := await runner.wait(next, scan, None)) is not None:
        yield item
        for _ in range(SOON):
            if (item := scan.next_nowait()) is None:
                break
            yield item


def watches(
    method: Callable[Concatenate[S, P], Watch],
) -> Callable[Concatenate[AsyncWrapper[S], P], AsyncWatch]:
    """An asynchronous iterator of changes."""

    def call(self: AsyncWrapper[S], /, *args: P.args, **kwargs: P.kwargs) -> AsyncWatch:
        return AsyncWatch(_of(self, method)(*args, **kwargs), self._runner.wait)

    _named(call, method)
    return call
