"""Wraps synchronous methods as coroutines, and decides where each call runs.

`reads` use the executor if the backend's reads_may_wait is set, and `writes` if writes_may_wait is.
`waits` always use it, because they sync or are unbounded. `claims` try a non-blocking call first.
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

SCAN_BURST = 256  # documents that a scan yields before other tasks get to run

Async = Callable[Concatenate["AsyncWrapper[S]", P], Coroutine[Any, Any, T]]


class AsyncWrapper(Generic[S]):
    """A synchronous object and the runner of its calls."""

    __slots__ = ("_runner", "_sync")

    def __init__(self, sync: S, runner: Runner) -> None:
        self._sync = sync
        self._runner = runner


def _bound_method(
    wrapper: AsyncWrapper[S], method: Callable[Concatenate[S, P], T]
) -> Callable[P, T]:
    """Look up the method by name on the synchronous object, whose class may override it."""
    bound: Callable[P, T] = getattr(wrapper._sync, method.__name__)
    return bound


def _copy_metadata(call: Any, method: Any) -> None:
    """Give a wrapper the name, docstring and signature of the wrapped method."""
    call.__name__ = call.__qualname__ = method.__name__
    call.__doc__ = inspect.getdoc(method)
    call.__signature__ = method_signature(method, first=("self",))


def reads(method: Callable[Concatenate[S, P], T]) -> Async[S, P, T]:
    name = method.__name__

    async def call(self: AsyncWrapper[S], /, *args: P.args, **kwargs: P.kwargs) -> T:
        if self._runner.reads_may_wait:
            result: T = await self._runner.begin(self._sync, name, args, kwargs)
        else:
            result = getattr(self._sync, name)(*args, **kwargs)
        return result

    _copy_metadata(call, method)
    return call


def writes(method: Callable[Concatenate[S, P], T]) -> Async[S, P, T]:
    name = method.__name__

    async def call(self: AsyncWrapper[S], /, *args: P.args, **kwargs: P.kwargs) -> T:
        if self._runner.writes_may_wait:
            result: T = await self._runner.begin(self._sync, name, args, kwargs)
        else:
            result = getattr(self._sync, name)(*args, **kwargs)
        return result

    _copy_metadata(call, method)
    return call


def waits(method: Callable[Concatenate[S, P], T]) -> Async[S, P, T]:
    async def call(self: AsyncWrapper[S], /, *args: P.args, **kwargs: P.kwargs) -> T:
        return await self._runner.wait(_bound_method(self, method), *args, **kwargs)

    _copy_metadata(call, method)
    return call


def claims(
    method: Callable[Concatenate[S, P], Document | None],
    nowait: Callable[..., Document | None],
) -> Async[S, P, Document | None]:
    """`nowait` is the non-blocking variant: it does nothing and returns None if it would block."""

    async def call(self: AsyncWrapper[S], /, *args: P.args, **kwargs: P.kwargs) -> Document | None:
        if not self._runner.writes_may_wait:
            found = _bound_method(self, nowait)(*args, **kwargs)
            if found is not None:
                return found
        return await self._runner.wait(_bound_method(self, method), *args, **kwargs)

    _copy_metadata(call, method)
    return call


def lists(
    method: Callable[Concatenate[S, P], Any],
) -> Async[S, P, list[Any]]:
    """Wrap a method that returns a view, reading the view into a list."""

    async def call(self: AsyncWrapper[S], /, *args: P.args, **kwargs: P.kwargs) -> list[Any]:
        def read() -> list[Any]:
            return list(_bound_method(self, method)(*args, **kwargs))

        return await self._runner.wait(read)

    _copy_metadata(call, method)
    return call


def scans(
    method: Callable[Concatenate[S, P], Iterator[T]],
) -> Callable[Concatenate[AsyncWrapper[S], P], AsyncIterator[T]]:
    """Wrap a scan as an asynchronous iterator."""

    async def call(self: AsyncWrapper[S], /, *args: P.args, **kwargs: P.kwargs) -> AsyncIterator[T]:
        scan = await self._runner.wait(_bound_method(self, method), *args, **kwargs)
        async for document in streamed(scan, self._runner):
            yield document

    _copy_metadata(call, method)
    return call


async def streamed(scan: Any, runner: Runner) -> AsyncIterator[Any]:
    """Yield the items of a scan as they are reached. Non-blocking reads run on the event loop."""
    while (item := await runner.wait(next, scan, None)) is not None:
        yield item
        for _ in range(SCAN_BURST):
            if (item := scan.next_nowait()) is None:
                break
            yield item


def watches(
    method: Callable[Concatenate[S, P], Watch],
) -> Callable[Concatenate[AsyncWrapper[S], P], AsyncWatch]:
    """Wrap a watch as an asynchronous iterator."""

    def call(self: AsyncWrapper[S], /, *args: P.args, **kwargs: P.kwargs) -> AsyncWatch:
        return AsyncWatch(_bound_method(self, method)(*args, **kwargs), self._runner.wait)

    _copy_metadata(call, method)
    return call
