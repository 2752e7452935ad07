"""Wraps synchronous methods as coroutines, and decides where each call runs.

`reads`, `writes` and `inline_if_small` first run on the runner's inline handle, if it has one
(inline.py). Without one, `reads` and `writes` are tried directly if the backend declares that they
need no I/O. `never_inline` is for calls that sync or are unbounded. Every other call is sent from
the event loop if the runner can do that, and otherwise runs in a thread.

A task yields to the loop only before an inline call, so a cancellation never follows its effect.
"""

import inspect
from asyncio import sleep
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterable, Iterator
from contextlib import suppress
from functools import partial
from typing import Any, Concatenate

from velocity._core.engine import WouldBlock, as_parts, own_blocks, without_commit_wait
from velocity._core.limits import Limits
from velocity._core.usage import PymongoRemedies
from velocity.py.aio.arguments import are_small
from velocity.py.aio.claims import uninterrupted_claim
from velocity.py.aio.cursor import AsyncCursor
from velocity.py.aio.watch import AsyncWatch, WatchOpening
from velocity.py.api.call_forms import is_plain
from velocity.py.api.collection import Collection
from velocity.py.api.methods import CALL_CHECKS, METHODS, OPERATION_CHECKS, method_names
from velocity.py.api.reads.cursor import Cursor
from velocity.py.api.reads.watch import Watch
from velocity.py.api.signatures import ByName, method_signature
from velocity.py.api.typed.collection import TypedCollection
from velocity.py.embedded.backend import EmbeddedBackend
from velocity.py.records.enums import Consistency
from velocity.py.records.index_info import IndexInfo
from velocity.py.runtime.runner import Runner
from velocity.py.schema.definition import Schema

SCAN_BURST = 256  # documents that a scan yields before other tasks get to run

_DOCUMENT_WRITES = {name for name, method in METHODS.items() if method.writes_documents}
CLAIMS = method_names(claims=True)
_HAVE_FORMS = _DOCUMENT_WRITES | method_names(changes_catalog=True)
_TAKE_OPERATIONS = method_names(takes_operations=True)

type Async[S, **P, T] = Callable[Concatenate["AsyncWrapper[S]", P], Coroutine[Any, Any, T]]


class AsyncWrapper[S]:
    """A synchronous object and the runner of its calls."""

    __slots__ = ("_runner", "_sync")

    def __init__(self, sync: S, runner: Runner) -> None:
        self._sync = sync
        self._runner = runner


class AsyncCollectionBase[C: Collection | TypedCollection[Any]](AsyncWrapper[C], PymongoRemedies):
    """The members that typed and untyped collections have in common."""

    __slots__ = ()

    def __aiter__(self) -> AsyncIterator[str]:
        return streamed(iter(self._sync), self._runner)

    @property
    def name(self) -> str:
        """The collection's name."""
        return self._sync.name

    @property
    def consistency(self) -> Consistency:
        """The consistency level of all writes, and of reads that do not specify a weaker one."""
        return self._sync.consistency

    @property
    def native_types(self) -> bool:
        """False for a collection of an earlier release that still needs `migrate_types`."""
        return self._sync.native_types

    @property
    def change_count(self) -> int:
        """A counter that increases with every change to this collection."""
        return self._sync.change_count

    async def fetch_change_count(self) -> int:
        """Return `change_count` without blocking the event loop."""
        return await self._runner.wait(lambda: self._sync.change_count)

    @property
    def schema(self) -> Schema | None:
        """A copy of the collection's schema, or None. Use `evolve` to change it."""
        return self._sync.schema

    async def fetch_schema(self) -> Schema | None:
        """Return `schema` without blocking the event loop."""
        return await self._runner.wait(lambda: self._sync.schema)

    @property
    def shard(self) -> bool:
        """False if the collection belongs on one shard of a sharded MongoDB."""
        return self._sync.shard

    async def fetch_shard(self) -> bool:
        """Return `shard` without blocking the event loop."""
        return await self._runner.wait(lambda: self._sync.shard)

    async def indexes(self) -> list[IndexInfo]:
        """Return the collection's indexes, in the order in which they were created."""
        return await self._runner.wait(lambda: self._sync.indexes)


def _bound_method[S, **P, T](
    wrapper: AsyncWrapper[S], method: Callable[Concatenate[S, P], T]
) -> Callable[P, T]:
    """Look up the method by name on the synchronous object, whose class may override it."""
    bound: Callable[P, T] = getattr(wrapper._sync, method.__name__)
    return bound


def copy_metadata[F: Callable[..., Any]](call: F, method: Any) -> F:
    """Give a wrapper the name, docstring and signature of the wrapped method."""
    call.__name__ = call.__qualname__ = method.__name__
    call.__doc__ = inspect.getdoc(method)
    vars(call)["__signature__"] = method_signature(method, first=("self",))
    return call


def _sent(
    runner: Runner, sync: Any, name: str, args: tuple[Any, ...], kwargs: dict[str, Any]
) -> Awaitable[Any] | None:
    """Check a call as the synchronous method would, and send it. None if it needs a thread."""
    try:
        if name in CALL_CHECKS and isinstance(sync, Collection):
            args = CALL_CHECKS[name].apply(sync, args, kwargs, False)
        elif name in _TAKE_OPERATIONS:
            args = OPERATION_CHECKS.apply(sync, args, kwargs, False)
    except WouldBlock:
        return None
    sent = runner.send(sync, name, args, kwargs)
    if sent is None or "fields" not in kwargs:
        return sent
    return _projected(sent, sync.name, kwargs["fields"])


async def _projected(sent: Awaitable[Any], collection: str, fields: Any) -> Any:
    return as_parts(collection, fields, await sent)


def _may_write(name: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> bool:
    return name in METHODS and not METHODS[name].only_reads([*args, *kwargs.values()])


def _run(
    wrapper: AsyncWrapper[Any], name: str, args: tuple[Any, ...], kwargs: dict[str, Any]
) -> Awaitable[Any]:
    """Make a call that may wait."""
    runner, sync = wrapper._runner, wrapper._sync
    if (
        not runner.barriers
        and (name not in _HAVE_FORMS or is_plain(name, args, kwargs))
        and not (own_blocks() and _may_write(name, args, kwargs))  # the blocking call checks that
        and (sent := _sent(runner, sync, name, args, kwargs.copy())) is not None
    ):
        return sent
    run = runner.wait_or_stop if name in METHODS and METHODS[name].bounded else runner.wait
    return run(getattr(sync, name), *args, **kwargs)


def _run_claim(
    wrapper: AsyncWrapper[Any], name: str, args: tuple[Any, ...], kwargs: dict[str, Any]
) -> Awaitable[Any]:
    """Like `_run`, but await the outcome after a cancellation. That stops the search only in this
    process: a server would need a disconnect, after which the outcome is unknown.
    """
    runner, sync = wrapper._runner, wrapper._sync
    if runner.inline is None or sync._intercepts or not METHODS[name].bounded:
        return uninterrupted_claim(lambda: _run(wrapper, name, args, kwargs))
    limits = Limits(kwargs.pop("timeout", None))
    claim = partial(runner.wait, limits.run, getattr(sync, name), *args, **kwargs)
    return uninterrupted_claim(claim, limits.cancel)


def _inline_first[S, **P, T](
    method: Callable[Concatenate[S, P], T], may_wait: str | None
) -> Async[S, P, T]:
    """`may_wait` names the runner's flag for a call by id, whose positional arguments are small."""
    name = method.__name__
    run = _run_claim if name in CLAIMS else _run

    async def call(self: AsyncWrapper[Any], /, *args: Any, **kwargs: Any) -> Any:
        runner = self._runner
        handle = runner.inline
        if handle is None and may_wait and not getattr(runner, may_wait):
            if runner.engine is None or not runner.engine.reads_may_wait:
                handle = self._sync
        if (
            handle is not None
            and not runner.barriers
            and (may_wait or are_small(args))
            and (not kwargs or are_small(kwargs.values()))
        ):
            runner.calls_left -= 1
            if runner.calls_left <= 0 and runner.must_yield():
                await sleep(0)
            try:
                if handle is runner.inline:
                    return getattr(handle, name)(*args, **kwargs)
                return without_commit_wait(getattr(handle, name), *args, **kwargs)
            except WouldBlock:
                pass
        return await run(self, name, args, kwargs)

    return copy_metadata(call, method)


def exit_inline(wrapper: AsyncWrapper[Any], *error: Any) -> bool:
    """End a `with` block that writes, and return True, unless that needs a thread."""
    if wrapper._runner.writes_may_wait or wrapper._runner.barriers:
        return False
    try:
        without_commit_wait(wrapper._sync.__exit__, *error)
    except WouldBlock:
        return False
    return True


def reads[S, **P, T](method: Callable[Concatenate[S, P], T]) -> Async[S, P, T]:
    return _inline_first(method, "reads_may_wait")


def writes[S, **P, T](method: Callable[Concatenate[S, P], T]) -> Async[S, P, T]:
    return _inline_first(method, "writes_may_wait")


def inline_if_small[S, **P, T](method: Callable[Concatenate[S, P], T]) -> Async[S, P, T]:
    return _inline_first(method, None)


def never_inline[S, **P, T](method: Callable[Concatenate[S, P], T]) -> Async[S, P, T]:
    name = method.__name__
    run = _run_claim if name in CLAIMS else _run

    async def call(self: AsyncWrapper[S], /, *args: P.args, **kwargs: P.kwargs) -> T:
        result: T = await run(self, name, args, kwargs)
        return result

    return copy_metadata(call, method)


def by_name[**P, T](
    general: Callable[Concatenate[Any, str, P], Coroutine[Any, Any, T]],
) -> ByName[P, Coroutine[Any, Any, T]]:
    """Run a database's method on the named collection's wrapper, if that is known to be current."""
    name = general.__name__

    async def call(self: Any, /, *args: Any, **kwargs: Any) -> T:
        known = self._known(args[0]) if args else None
        if known is None or not await known._runner.is_current():
            return await general(self, *args, **kwargs)
        result: T = await getattr(known, name)(*args[1:], **kwargs)
        return result

    copy_metadata(call, general)
    return call  # type: ignore[return-value]  # the bound method has this type


def lists[S, **P, T](
    method: Callable[Concatenate[S, P], Iterable[T]],
) -> Async[S, P, list[T]]:
    """Wrap a method that returns a view, reading the view into a list."""

    async def call(self: AsyncWrapper[S], /, *args: P.args, **kwargs: P.kwargs) -> list[T]:
        def read() -> list[T]:
            return list(_bound_method(self, method)(*args, **kwargs))

        return await self._runner.wait(read)

    return copy_metadata(call, method)


def scans[S, **P, T](
    method: Callable[Concatenate[S, P], Iterator[T]],
) -> Callable[Concatenate[AsyncWrapper[S], P], AsyncIterator[T]]:
    """Wrap a scan as an asynchronous iterator."""

    async def call(self: AsyncWrapper[S], /, *args: P.args, **kwargs: P.kwargs) -> AsyncIterator[T]:
        scan = await self._runner.wait(_bound_method(self, method), *args, **kwargs)
        async for document in streamed(scan, self._runner):
            yield document

    return copy_metadata(call, method)


async def streamed(scan: Any, runner: Runner) -> AsyncIterator[Any]:
    """Yield the items of a scan as they are reached. Non-blocking reads run on the event loop."""
    while (item := await runner.wait(next, scan, None)) is not None:
        yield item
        for _ in range(SCAN_BURST):
            if (item := scan.next_nowait()) is None:
                break
            yield item


def cursors[S, **P, T](
    method: Callable[Concatenate[S, P], Cursor[T]],
) -> Callable[Concatenate[AsyncWrapper[S], P], AsyncCursor[T]]:
    """Wrap a cursor as an asynchronous iterator."""

    def call(self: AsyncWrapper[S], /, *args: P.args, **kwargs: P.kwargs) -> AsyncCursor[T]:
        return AsyncCursor(partial(_bound_method(self, method), *args, **kwargs), self._runner)

    return copy_metadata(call, method)


def watches[S, **P](
    method: Callable[Concatenate[S, P], Watch],
) -> Callable[Concatenate[AsyncWrapper[S], P], AsyncWatch]:
    """Wrap a watch as an asynchronous iterator."""

    def call(self: AsyncWrapper[S], /, *args: P.args, **kwargs: P.kwargs) -> AsyncWatch:
        open, runner = partial(_bound_method(self, method), *args, **kwargs), self._runner
        if _is_embedded(self._sync):
            with suppress(WouldBlock):
                return AsyncWatch(without_commit_wait(open), runner.wait)
        return AsyncWatch(WatchOpening(open, runner), runner.wait)

    return copy_metadata(call, method)


def _is_embedded(sync: Any) -> bool:
    """Whether a collection, or each one of a database, is read without another process."""
    return isinstance(sync._backend, EmbeddedBackend) and (
        isinstance(sync, Collection) or sync.config.cluster is None
    )
