"""Typed collections with coroutines.

Most methods let the synchronous method plan its one untyped call, and await that on the untyped
wrapper. Upserts, validated updates and the writes that return a document take several calls, and
run inline or in a thread.
"""

from __future__ import annotations

import asyncio
import copy
from collections.abc import AsyncIterator, Callable, Mapping
from functools import partial
from typing import TYPE_CHECKING, Any, Concatenate, NamedTuple, overload

from velocity._core.document import Document
from velocity._core.engine import QueryResult, WouldBlock
from velocity._core.limits import Limits
from velocity._core.reprs import ITERATE_ASYNC, lazy_repr
from velocity.py.aio.arguments import ITEMS_MAX, are_small
from velocity.py.aio.claims import uninterrupted_claim
from velocity.py.aio.watch import AsyncWatch
from velocity.py.aio.wrappers import (
    CLAIMS,
    Async,
    AsyncCollectionBase,
    AsyncWrapper,
    copy_metadata,
    cursors,
    lists,
    never_inline,
    scans,
)
from velocity.py.api.collection import REQUIRED, Filter, Level
from velocity.py.api.methods import METHODS, Timeout
from velocity.py.api.typed.collection import TypedCollection
from velocity.py.api.typed.documents import Id, TypedDocuments, TypedTransaction, given
from velocity.py.api.typed.results import TypedChangeEvent
from velocity.py.runtime.threads import no_op

if TYPE_CHECKING:
    from velocity.py.aio.database import AsyncCollection, AsyncTransaction
    from velocity.py.records.change_event import ChangeEvent
    from velocity.py.runtime.runner import Runner


def _plan(name: str, convert: Any, /, *args: Any, **options: Any) -> tuple[Any, ...]:
    """Replaces TypedDocuments._call."""
    return name, convert, args, given(options)


class _Steps(NamedTuple):
    """Replaces TypedDocuments._steps, in a method or in the conversion of its call's result."""

    write: Callable[[], Any]


def _unless_on_loop[R](read: Callable[..., R], *args: Any) -> R:
    """Replaces the reads that a write may need. The pairs of `put_many` are built in a thread."""
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return read(*args)
    raise WouldBlock


def _forwards[S, **P, R](method: Callable[Concatenate[S, P], R]) -> Async[S, P, R]:
    """Wrap a method that makes one untyped call, or a claim."""
    name = method.__name__

    async def call(self: Any, /, *args: P.args, **kwargs: P.kwargs) -> Any:
        return await (self._claim if name in CLAIMS else self._forward)(name, *args, **kwargs)

    return copy_metadata(call, method)


class AsyncTypedDocuments[Sync: TypedDocuments[Any], T](AsyncWrapper[Sync]):
    """The methods that a collection and a transaction have in common."""

    __slots__ = ("_planner", "type")

    def __init__(self, sync: Sync, runner: Runner) -> None:
        super().__init__(sync, runner)
        self.type: type[T] = sync.type
        self._planner: Any = copy.copy(sync)
        self._planner._direct, self._planner._may_wait = None, False
        vars(self._planner).update(_call=_plan, _steps=_Steps)
        for read in "_read_stored", "_read_definition":
            setattr(self._planner, read, partial(_unless_on_loop, getattr(sync, read)))

    def _method(self, name: str) -> Callable[..., Any]:
        """Return the untyped method of this name."""
        raise NotImplementedError

    async def _forward(self, name: str, /, *args: Any, **kwargs: Any) -> Any:
        try:
            plan = getattr(self._planner, name)(*args, **kwargs)
        except WouldBlock:
            return await self._runner.wait_or_stop(
                partial(getattr(self._sync, name), *args, **kwargs)
            )
        if type(plan) is not _Steps:
            verb, convert, arguments, options = plan
            result = await self._method(verb)(*arguments, **options)
            if isinstance(result, (list, QueryResult)) and len(result) > ITEMS_MAX:
                return await self._runner.wait(convert, result)
            if type(plan := convert(result)) is not _Steps:
                return plan
        run = self._runner.wait_or_stop if METHODS[name].bounded else self._runner.wait
        return await run(plan.write)

    @overload
    async def get(self, id: Id, default: None = None, *, consistency: Level = None) -> T | None: ...
    @overload
    async def get[D](self, id: Id, default: D, *, consistency: Level = None) -> T | D: ...
    async def get(self, id: Id, default: Any = None, *, consistency: Level = None) -> Any:
        """Return the instance with this id, or `default`. See `TypedCollection.get`."""
        return await self._forward("get", id, default, consistency=consistency)

    get_many = _forwards(TypedDocuments[T].get_many)
    """Return several instances by their ids. See `TypedCollection.get_many`."""
    add = _forwards(TypedDocuments[T].add)
    """Insert an instance and return its id. See `TypedCollection.add`."""
    insert = _forwards(TypedDocuments[T].insert)
    """Insert a new document. See `TypedCollection.insert`."""
    put = _forwards(TypedDocuments[T].put)
    """Insert or replace a document. See `TypedCollection.put`."""
    replace = _forwards(TypedDocuments[T].replace)
    """Replace an existing document. See `TypedCollection.replace`."""
    update = _forwards(TypedDocuments[T].update)
    """Change fields of a document. See `TypedCollection.update`."""
    delete = _forwards(TypedDocuments[T].delete)
    """Delete a document. See `TypedCollection.delete`."""
    compare_and_swap = _forwards(TypedDocuments[T].compare_and_swap)
    """Write a document if it is as expected. See `TypedCollection.compare_and_swap`."""
    scan = scans(TypedDocuments[T].scan)
    """Iterate over instances in id order with `async for`. See `TypedCollection.scan`."""
    find = _forwards(TypedDocuments[T].find)
    """Return the instances that match a filter. See `TypedCollection.find`."""
    find_one = _forwards(TypedDocuments[T].find_one)
    """Return the first matching instance, or None. See `TypedCollection.find_one`."""
    count = _forwards(TypedDocuments[T].count)
    """Count the documents that match a filter. See `TypedCollection.count`."""


class AsyncTypedTransaction[T](AsyncTypedDocuments[TypedTransaction[T], T]):
    """The asyncio version of `TypedTransaction`, from `AsyncTypedCollection.in_transaction`."""

    __slots__ = ("_transaction",)

    def __init__(self, sync: TypedTransaction[T], transaction: AsyncTransaction) -> None:
        super().__init__(sync, transaction._runner)
        self._transaction = transaction

    def _method(self, name: str) -> Callable[..., Any]:
        return partial(getattr(self._transaction, name), self._sync._name)

    async def contains(self, id: Id) -> bool:
        """Return True if the document exists. See `Transaction.contains`."""
        return bool(await self._forward("contains", id))


class AsyncTypedWatch[T](AsyncIterator[TypedChangeEvent[T]]):
    """An `AsyncWatch` that yields `TypedChangeEvent` objects, from `AsyncTypedCollection.watch`."""

    __repr__ = lazy_repr("aio.AsyncTypedWatch", ITERATE_ASYNC)

    def __init__(self, watch: AsyncWatch, convert: Callable[[Document], T]) -> None:
        self._watch, self._convert = watch, convert

    async def __aenter__(self) -> AsyncTypedWatch[T]:
        await self._watch.__aenter__()
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()

    async def __anext__(self) -> TypedChangeEvent[T]:
        return TypedChangeEvent._of(await anext(self._watch), self._convert)

    @property
    def closed(self) -> bool:
        """Whether the change stream has been closed."""
        return self._watch.closed

    @property
    def resume_token(self) -> str:
        """A string that resumes after the events returned so far. See `AsyncWatch.resume_token`."""
        return self._watch.resume_token

    async def next(self, timeout: float | None = None) -> TypedChangeEvent[T] | None:
        """Wait for the next event and return it. See `AsyncWatch.next`."""
        event = await self._watch.next(timeout)
        return None if event is None else TypedChangeEvent._of(event, self._convert)

    async def close(self) -> None:
        """Close the change stream, even while another task waits. Calling it again does nothing."""
        await self._watch.close()


class AsyncTypedCollection[T](
    AsyncTypedDocuments[TypedCollection[T], T], AsyncCollectionBase[TypedCollection[T]]
):
    """The asyncio version of `TypedCollection`.

    Get one with `await db.collection(name, type=...)` or `await db.create_collection(name,
    type=...)`. It is not a mapping, but `async for` yields its ids.

    Attributes:
        untyped: The underlying `AsyncCollection`.
        type: The type of the instances.
    """

    __slots__ = ("_inline", "untyped")

    def __init__(self, sync: TypedCollection[T], untyped: AsyncCollection) -> None:
        super().__init__(sync, untyped._runner)
        self.untyped = untyped
        self._inline = copy.copy(sync)
        self._inline.untyped, self._inline._may_wait = untyped._runner.inline, False
        vars(self._inline)["_read_definition"] = self._planner._read_definition

    def __repr__(self) -> str:
        return f"<velocity.aio.AsyncTypedCollection {self.name!r} of {self.type.__name__}>"

    def _method(self, name: str) -> Callable[..., Any]:
        method: Callable[..., Any] = getattr(self.untyped, name)
        return method

    async def migrate_types(
        self, types: Mapping[str, str] | None = None
    ) -> AsyncTypedCollection[T]:
        """Convert to native types, and return a new handle. See `TypedCollection.migrate_types`."""
        untyped = await self.untyped.migrate_types(self._sync._new_types(types))
        typed = await self._runner.wait(TypedCollection, untyped._sync, self._sync._binding)
        return AsyncTypedCollection(typed, untyped)

    async def _claim(self, name: str, /, *args: Any, **kwargs: Any) -> Any:
        """A cancelled task still gets the document that it has taken."""
        runner, collection = self._runner, self._sync.untyped
        is_local = runner.inline is not None and not collection._intercepts
        may_run_inline = is_local and name != "popitem" and not runner.barriers
        if may_run_inline and are_small([*args, *kwargs.values()]):
            runner.calls_left -= 1
            if runner.calls_left <= 0 and runner.must_yield():
                await asyncio.sleep(0)
            try:
                return getattr(self._inline, name)(*args, **kwargs)
            except WouldBlock:
                pass
        limits = Limits(kwargs.pop("timeout", None))
        claim = partial(runner.wait, limits.run, getattr(self._sync, name), *args, **kwargs)
        # An interrupted call to a server would have an unknown outcome.
        return await uninterrupted_claim(claim, limits.cancel if is_local else no_op)

    def in_transaction(self, transaction: AsyncTransaction) -> AsyncTypedTransaction[T]:
        """Return a handle for a transaction. See `TypedCollection.in_transaction`."""
        return AsyncTypedTransaction(self._sync.in_transaction(transaction._sync), transaction)

    keys = lists(TypedCollection[T].keys)
    """Return a list of the ids, in id order."""
    values = lists(TypedCollection[T].values)
    """Return a list of the instances, in id order."""
    items = lists(TypedCollection[T].items)
    """Return a list of the `(id, instance)` pairs, in id order."""

    @overload
    async def pop(self, key: Id) -> T: ...
    @overload
    async def pop[D](self, key: Id, default: D) -> T | D: ...
    async def pop(self, key: Id, default: Any = REQUIRED) -> Any:
        """Atomically delete a document and return its instance. See `TypedCollection.pop`."""
        return await self._claim("pop", key, default)

    def watch(
        self,
        filter: Filter = None,
        since: str | int | ChangeEvent | TypedChangeEvent[T] | None = None,
    ) -> AsyncTypedWatch[T]:
        """Open a change stream whose events have instances. See `TypedCollection.watch`."""
        _, _, arguments, _ = self._planner.watch(filter, since)
        return AsyncTypedWatch(self.untyped.watch(*arguments), self._sync._convert)

    async def fill_defaults(self, *, batch_size: int = 1000, timeout: Timeout = None) -> int:
        """Store the defaults that documents lack. See `TypedCollection.fill_defaults`."""
        fill = self._sync.fill_defaults
        return await self._runner.wait_or_stop(fill, batch_size=batch_size, timeout=timeout)

    evolve = never_inline(TypedCollection[T].evolve)
    """Change the collection's schema. See `TypedCollection.evolve`."""
    create_index = never_inline(TypedCollection[T].create_index)
    """Build an index on one or more fields. See `TypedCollection.create_index`."""
    drop_index = _forwards(TypedCollection[T].drop_index)
    """Drop an index. See `TypedCollection.drop_index`."""
    add_many = _forwards(TypedCollection[T].add_many)
    """Insert several instances atomically. See `TypedCollection.add_many`."""
    insert_many = _forwards(TypedCollection[T].insert_many)
    """Insert several documents atomically. See `TypedCollection.insert_many`."""
    put_many = _forwards(TypedCollection[T].put_many)
    """Insert or replace several documents atomically. See `TypedCollection.put_many`."""
    delete_many = _forwards(TypedCollection[T].delete_many)
    """Delete several documents atomically. See `TypedCollection.delete_many`."""
    popitem = _forwards(TypedCollection[T].popitem)
    """Atomically delete and return an arbitrary document. See `TypedCollection.popitem`."""
    setdefault = _forwards(TypedCollection[T].setdefault)
    """Return an instance, inserting it if it is missing. See `TypedCollection.setdefault`."""
    clear = _forwards(TypedCollection[T].clear)
    """Delete all documents. See `TypedCollection.clear`."""
    cursor = cursors(TypedCollection[T].cursor)
    """Iterate over the matches of a filter with `async for`. See `TypedCollection.cursor`."""
    distinct = _forwards(TypedCollection[T].distinct)
    """Return the distinct values of a field. See `TypedCollection.distinct`."""
    aggregate = _forwards(TypedCollection[T].aggregate)
    """Run an aggregation pipeline. See `TypedCollection.aggregate`."""
    aggregate_cursor = cursors(TypedCollection[T].aggregate_cursor)
    """Iterate over a pipeline's results. See `TypedCollection.aggregate_cursor`."""
    explain = _forwards(TypedCollection[T].explain)
    """Run a query and report its plan. See `TypedCollection.explain`."""
    search = _forwards(TypedCollection[T].search)
    """Run a full-text search. See `TypedCollection.search`."""
    find_one_and_update = _forwards(TypedCollection[T].find_one_and_update)
    """Atomically update and return the first match. See `TypedCollection.find_one_and_update`."""
    find_one_and_delete = _forwards(TypedCollection[T].find_one_and_delete)
    """Atomically delete and return the first match. See `TypedCollection.find_one_and_delete`."""
    update_where = _forwards(TypedCollection[T].update_where)
    """Atomically update all matching documents. See `TypedCollection.update_where`."""
    delete_where = _forwards(TypedCollection[T].delete_where)
    """Atomically delete all matching documents. See `TypedCollection.delete_where`."""
    column = _forwards(TypedCollection[T].column)
    """Return one field as a NumPy array. See `TypedCollection.column`."""
    to_arrow = _forwards(TypedCollection[T].to_arrow)
    """Return documents as a `pyarrow.Table`. See `TypedCollection.to_arrow`."""
    to_pandas = _forwards(TypedCollection[T].to_pandas)
    """Return documents as a `pandas.DataFrame`. See `TypedCollection.to_pandas`."""
    import_file = never_inline(TypedCollection[T].import_file)
    """Store the documents of a file. See `TypedCollection.import_file`."""
    put_arrow = _forwards(TypedCollection[T].put_arrow)
    """Store one document for each row of a table. See `TypedCollection.put_arrow`."""
    export_file = _forwards(TypedCollection[T].export_file)
    """Write documents to a file. See `TypedCollection.export_file`."""
