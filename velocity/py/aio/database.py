"""The database for asyncio, with coroutine methods. The event loop never blocks on the disk.

A call that need not wait, such as a read from the cache, runs directly on the loop's thread, which
is faster than a handoff. A client sends its calls from the loop. Other calls run on the database's
own executor. wrappers.py describes how each kind of method is classified.
"""

from __future__ import annotations

import asyncio
import functools
import inspect
import os
from collections.abc import Awaitable, Callable, Generator, Mapping
from contextlib import suppress
from datetime import datetime, timedelta
from types import TracebackType
from typing import TYPE_CHECKING, Any, Protocol, Unpack, cast, overload

from velocity._core.document import Document
from velocity._core.engine import WouldBlock, close_block
from velocity._core.errors import ConflictError, DatabaseClosedError, VelocityError
from velocity.py.aio.cluster import AsyncCluster
from velocity.py.aio.inline import InlineRunner
from velocity.py.aio.loop_pool import LoopPools
from velocity.py.aio.queue import AsyncJob, AsyncLock, AsyncQueue
from velocity.py.aio.remote import RemoteCollectionRunner, RemoteRunner
from velocity.py.aio.snapshot import AsyncSnapshot
from velocity.py.aio.typed import AsyncTypedCollection
from velocity.py.aio.wrappers import (
    AsyncCollectionBase,
    AsyncWrapper,
    by_name,
    cursors,
    exit_inline,
    inline_if_small,
    lists,
    never_inline,
    reads,
    scans,
    watches,
    writes,
)
from velocity.py.api.backend import Capabilities
from velocity.py.api.collection import Collection, Level
from velocity.py.api.connect import connect as sync_connect
from velocity.py.api.database import VelocityDB
from velocity.py.api.from_url import from_url as sync_from_url
from velocity.py.api.memoized.decorator import memoize as _memoize
from velocity.py.api.methods import Timeout
from velocity.py.api.open import open as sync_open
from velocity.py.api.queue.queue import Queue
from velocity.py.api.transactions.retries import Retries
from velocity.py.api.transactions.transaction import Transaction
from velocity.py.api.typed.collection import TypedCollection
from velocity.py.api.typed.documents import given
from velocity.py.backup.verify import verify as sync_verify
from velocity.py.client.remote import RemoteBackend, RemoteCollection
from velocity.py.config.settings import Config, Retired
from velocity.py.config.values import QUEUE_ATTEMPTS, QUEUE_KEEP, QUEUE_LEASE
from velocity.py.embedded.backend import EmbeddedBackend
from velocity.py.embedded.collection import EmbeddedCollection
from velocity.py.records.enums import Consistency
from velocity.py.records.results import VerifyReport
from velocity.py.rpc.backend import RpcCollection
from velocity.py.runtime.runner import Runner
from velocity.py.schema.definition import Schema

if TYPE_CHECKING:
    from velocity.py.aio.replicated import ReplicatedRunner
    from velocity.py.cluster.replicated import ReplicatedCollection


# The types of wrapped methods with overloads, of which a ParamSpec captures only the first.
class Get(Protocol):
    @overload
    async def __call__(
        self, id: str, default: None = None, *, consistency: Level = None
    ) -> Document | None: ...
    @overload
    async def __call__[D](
        self, id: str, default: D, *, consistency: Level = None
    ) -> Document | D: ...


class GetByName(Protocol):
    @overload
    async def __call__(
        self, collection: str, id: str, default: None = None, *, consistency: Level = None
    ) -> Document | None: ...
    @overload
    async def __call__[D](
        self, collection: str, id: str, default: D, *, consistency: Level = None
    ) -> Document | D: ...


class GetInTransaction(Protocol):
    @overload
    async def __call__(self, collection: str, id: str, default: None = None) -> Document | None: ...
    @overload
    async def __call__[D](self, collection: str, id: str, default: D) -> Document | D: ...


class Pop(Protocol):
    @overload
    async def __call__(self, id: str) -> Document: ...
    @overload
    async def __call__[D](self, id: str, default: D) -> Document | D: ...


class PopByName(Protocol):
    @overload
    async def __call__(self, collection: str, id: str) -> Document: ...
    @overload
    async def __call__[D](self, collection: str, id: str, default: D) -> Document | D: ...


class AsyncCollection(AsyncCollectionBase[Collection]):
    """The asyncio version of `Collection`.

    Get one with `db["users"]` or `await db.collection("users")`. It is not a mapping: use
    `await users.get(id)` instead of `users[id]`, and `await users.count()` instead of `len(users)`.
    `async for` yields its ids.
    """

    __slots__ = ("_wrap",)

    def __init__(
        self, sync: Collection, runner: Runner, wrap: Callable[[Collection], AsyncCollection]
    ) -> None:
        super().__init__(sync, runner)
        self._wrap = wrap

    def __repr__(self) -> str:
        return f"<velocity.aio.AsyncCollection {self.name!r}, {self.consistency.value}>"

    async def migrate_types(self, types: Mapping[str, str]) -> AsyncCollection:
        """Convert to native types, and return a new handle. See `Collection.migrate_types`."""
        return self._wrap(await self._runner.wait(_with_level, self._sync.migrate_types, types))

    get = cast(Get, reads(Collection.get))
    """Return a document by its id. See `Collection.get`."""
    get_many = inline_if_small(Collection.get_many)
    """Return several documents by their ids. See `Collection.get_many`."""
    insert = writes(Collection.insert)
    """Insert a new document. See `Collection.insert`."""
    insert_many = inline_if_small(Collection.insert_many)
    """Insert several documents atomically. See `Collection.insert_many`."""
    add = writes(Collection.add)
    """Insert a document under a generated id. See `Collection.add`."""
    add_many = inline_if_small(Collection.add_many)
    """Insert several documents under generated ids. See `Collection.add_many`."""
    put = writes(Collection.put)
    """Insert or replace a document. See `Collection.put`."""
    put_many = inline_if_small(Collection.put_many)
    """Insert or replace several documents atomically. See `Collection.put_many`."""
    update = writes(Collection.update)
    """Change fields of a document. See `Collection.update`."""
    replace = writes(Collection.replace)
    """Replace all fields of an existing document. See `Collection.replace`."""
    delete = writes(Collection.delete)
    """Delete a document. See `Collection.delete`."""
    delete_many = inline_if_small(Collection.delete_many)
    """Delete several documents atomically. See `Collection.delete_many`."""
    compare_and_swap = writes(Collection.compare_and_swap)
    """Write a document if it is as expected. See `Collection.compare_and_swap`."""
    scan = scans(Collection.scan)
    """Iterate over documents in id order with `async for`. See `Collection.scan`."""
    count = inline_if_small(Collection.count)
    """Count the documents that match a filter. See `Collection.count`."""
    find = inline_if_small(Collection.find)
    """Return the documents that match a filter. See `Collection.find`."""
    find_one = inline_if_small(Collection.find_one)
    """Return the first matching document, or None. See `Collection.find_one`."""
    find_one_and_update = inline_if_small(Collection.find_one_and_update)
    """Atomically update and return the first match. See `Collection.find_one_and_update`."""
    find_one_and_delete = inline_if_small(Collection.find_one_and_delete)
    """Atomically delete and return the first match. See `Collection.find_one_and_delete`."""
    distinct = never_inline(Collection.distinct)
    """Return the distinct values of a field. See `Collection.distinct`."""
    explain = never_inline(Collection.explain)
    """Run a query and report its plan. See `Collection.explain`."""
    update_where = never_inline(Collection.update_where)
    """Atomically update all matching documents. See `Collection.update_where`."""
    delete_where = never_inline(Collection.delete_where)
    """Atomically delete all matching documents. See `Collection.delete_where`."""
    evolve = never_inline(Collection.evolve)
    """Change the collection's schema. See `Collection.evolve`."""
    aggregate = never_inline(Collection.aggregate)
    """Run an aggregation pipeline. See `Collection.aggregate`."""
    cursor = cursors(Collection.cursor)
    """Iterate over the matches of a filter with `async for`. See `Collection.cursor`."""
    aggregate_cursor = cursors(Collection.aggregate_cursor)
    """Iterate over a pipeline's results with `async for`. See `Collection.aggregate_cursor`."""
    keys = lists(Collection.keys)
    """Return a list of the ids. See `Collection.keys`."""
    values = lists(Collection.values)
    """Return a list of the documents. See `Collection.values`."""
    items = lists(Collection.items)
    """Return a list of the `(id, document)` pairs. See `Collection.items`."""
    pop = cast(Pop, writes(Collection.pop))
    """Atomically delete a document and return it. See `Collection.pop`."""
    popitem = never_inline(Collection.popitem)
    """Atomically delete and return an arbitrary document. See `Collection.popitem`."""
    setdefault = writes(Collection.setdefault)
    """Return a document, inserting it if it is missing. See `Collection.setdefault`."""
    clear = never_inline(Collection.clear)
    """Delete all documents of the collection. See `Collection.clear`."""
    watch = watches(Collection.watch)
    """Open a change stream as an `AsyncWatch`. See `Collection.watch`."""
    create_index = never_inline(Collection.create_index)
    """Build an index on one or more fields. See `Collection.create_index`."""
    drop_index = never_inline(Collection.drop_index)
    """Drop an index. See `Collection.drop_index`."""
    search = never_inline(Collection.search)
    """Run a full-text search. See `Collection.search`."""
    column = never_inline(Collection.column)
    """Return one field as a NumPy array. See `Collection.column`."""
    to_arrow = never_inline(Collection.to_arrow)
    """Return documents as a `pyarrow.Table`. See `Collection.to_arrow`."""
    to_pandas = never_inline(Collection.to_pandas)
    """Return documents as a `pandas.DataFrame`. See `Collection.to_pandas`."""
    import_file = never_inline(Collection.import_file)
    """Store the documents of a file. See `Collection.import_file`."""
    put_arrow = never_inline(Collection.put_arrow)
    """Store one document for each row of a table. See `Collection.put_arrow`."""
    export_file = never_inline(Collection.export_file)
    """Write documents to a file. See `Collection.export_file`."""


class AsyncReplicatedCollection(AsyncCollection):
    """On a leader with a lease, the general wrapper would be most of the cost of `get`."""

    __slots__ = ()
    _runner: ReplicatedRunner

    async def get(self, id: str, default: Any = None, *, consistency: Level = None) -> Any:
        runner = self._runner
        if consistency is not None or runner.barriers:
            return await super().get(id, default, consistency=consistency)
        if runner.calls_left > 1 and runner.local is not None and runner.node.can_read_locally():
            runner.calls_left -= 1
            try:
                return runner.local.get(id, default)
            except WouldBlock, DatabaseClosedError:
                pass
        return await runner.read("get", (id, default), {})


class AsyncTransaction(AsyncWrapper[Transaction]):
    """The asyncio version of `Transaction`, for use in an `async with` block.

    Only one task at a time may use a transaction.
    """

    __slots__ = ()

    async def __aenter__(self) -> AsyncTransaction:
        self._sync.__enter__()
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        close_block(self._sync)  # a cancellation may keep the thread below from running
        if kind is not None:
            self._sync.__exit__(kind, error, trace)
        elif not exit_inline(self, kind, error, trace):
            await self._runner.wait(self._sync.__exit__, kind, error, trace)

    commit = writes(Transaction.commit)
    """Apply all writes atomically. See `Transaction.commit`."""
    rollback = reads(Transaction.rollback)
    """Discard all writes. See `Transaction.rollback`."""
    get = cast(GetInTransaction, reads(Transaction.get))
    """Return a document by its id. See `Transaction.get`."""
    get_many = never_inline(Transaction.get_many)
    """Return several documents by their ids. See `Transaction.get_many`."""
    contains = reads(Transaction.contains)
    """Return True if a document exists. See `Transaction.contains`."""
    insert = reads(Transaction.insert)
    """Insert a new document. See `Transaction.insert`."""
    add = reads(Transaction.add)
    """Insert a document under a generated id. See `Transaction.add`."""
    put = reads(Transaction.put)
    """Insert or replace a document. See `Transaction.put`."""
    update = reads(Transaction.update)
    """Change fields of a document. See `Transaction.update`."""
    replace = reads(Transaction.replace)
    """Replace all fields of an existing document. See `Transaction.replace`."""
    delete = reads(Transaction.delete)
    """Delete a document. See `Transaction.delete`."""
    compare_and_swap = reads(Transaction.compare_and_swap)
    """Write a document if it is as expected. See `Transaction.compare_and_swap`."""
    scan = scans(Transaction.scan)
    """Iterate over documents in id order with `async for`. See `Transaction.scan`."""
    find = never_inline(Transaction.find)
    """Return the documents that match a filter. See `Transaction.find`."""
    find_one = never_inline(Transaction.find_one)
    """Return the first matching document, or None. See `Transaction.find_one`."""
    count = never_inline(Transaction.count)
    """Count the documents that match a filter. See `Transaction.count`."""

    async def enqueue[T](
        self,
        queue: AsyncQueue[T],
        body: T,
        *,
        topic: str = "default",
        priority: int = 0,
        delay: float | timedelta | None = None,
        at: datetime | float | None = None,
        id: str | None = None,
        ttl: float | timedelta | None = None,
        key: str | None = None,
    ) -> str | None:
        """Add a job to a queue when the transaction commits. See `Transaction.enqueue`."""
        target = queue._sync if isinstance(queue, AsyncQueue) else queue
        enqueue = functools.partial(self._sync.enqueue, target, body, topic=topic, id=id, key=key)
        return await self._runner.wait(enqueue, priority=priority, delay=delay, at=at, ttl=ttl)

    async def done(self, job: AsyncJob, result: Any = None) -> None:
        """Complete a job when the transaction commits. See `Transaction.done`."""
        target = job._sync if isinstance(job, AsyncJob) else job
        await self._done(target, result)

    _done = reads(Transaction.done)


def _database_runner(db: VelocityDB, runner: Runner, loops: LoopPools) -> Runner:
    """Return the runner for a database, given the one that has opened it."""
    if isinstance(db._backend, RemoteBackend) and db._tracer is None:
        runner = RemoteRunner(runner, loops, db._backend, db)
    if db._backend.default is None:  # else an attempt on the loop could consume an iterator
        runner.reads_may_wait = db.capabilities.reads_may_wait
        if isinstance(db._backend, EmbeddedBackend):
            runner.engine = db._backend.engine
        # An attempt that is declined would leave a second span.
        runner.writes_may_wait = db.capabilities.writes_may_wait or db._tracer is not None
    return runner


def _queue_runner(db: VelocityDB, runner: Runner) -> Runner:
    """Return the runner for queues and locks. The core declines their calls that need the disk."""
    own, backend = Runner(runner), db._backend
    if isinstance(backend, EmbeddedBackend) and db._transaction_engine and backend.default is None:
        own.writes_may_wait = db.config.sync_writes
    return own


def _wrapped(collection: Collection, runner: Runner, loops: LoopPools) -> AsyncCollection:
    """Wrap a collection, given the runner of its database."""
    wrap = functools.partial(_wrapped, runner=runner, loops=loops)
    if isinstance(collection, RemoteCollection):
        runner = RemoteCollectionRunner(runner, loops, collection)
    elif isinstance(collection, RpcCollection):
        from velocity.py.aio.replicated import ReplicatedRunner  # requires the `cluster` extra

        runner = ReplicatedRunner(runner, cast("ReplicatedCollection", collection))
        return AsyncReplicatedCollection(collection, runner, wrap)
    # A follower of an owner in this process first applies that owner's writes, which may wait.
    elif isinstance(collection, EmbeddedCollection) and not collection._engine.has_local_owner:
        runner = InlineRunner(runner, collection)
    return AsyncCollection(collection, runner, wrap)


def _threaded(collection: Collection, runner: Runner) -> AsyncCollection:
    """Wrap a collection whose calls all run on the executor of `runner`."""
    return AsyncCollection(collection, Runner(runner), functools.partial(_threaded, runner=runner))


def _with_level(find: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
    """Return a collection that knows its level, which a client would fetch on first use."""
    collection = find(*args, **kwargs)
    with suppress(VelocityError):  # the collection may just have been created
        _ = collection.consistency
    return collection


class AsyncVelocityDB(AsyncWrapper[VelocityDB]):
    """The asyncio version of `VelocityDB`, as returned by `velocity.aio.open` and `connect`.

    `db["users"]` returns an `AsyncCollection` without `await`. Call `close` when you are done, or
    use the database in an `async with` block.
    """

    __slots__ = ("_entries", "_loops", "_queue_runner")

    def __init__(self, db: VelocityDB, runner: Runner) -> None:
        self._entries, self._loops = db._entries.by_name, LoopPools()
        super().__init__(db, _database_runner(db, runner, self._loops))
        self._queue_runner = _queue_runner(db, runner)
        db._backend.prepare_for_tasks()

    async def __aenter__(self) -> AsyncVelocityDB:
        self._sync.__enter__()
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()

    def __repr__(self) -> str:
        return f"<velocity.aio.AsyncVelocityDB of {self._sync!r}>"

    @property
    def config(self) -> Config:
        """The settings of the database. For a client, those of the server."""
        return self._sync.config

    async def fetch_config(self) -> Config:
        """Return `config` without blocking the event loop."""
        return await self._runner.wait(lambda: self._sync.config)

    @property
    def capabilities(self) -> Capabilities:
        """The optional features that this database's backend supports."""
        return self._sync.capabilities

    @property
    def closed(self) -> bool:
        """Whether this handle has been closed."""
        return self._sync.closed

    @property
    def owner(self) -> int | None:
        """The process id of the data directory's owner, or None if it has none or is unknown."""
        return self._sync.owner

    async def fetch_owner(self) -> int | None:
        """Return `owner` without blocking the event loop."""
        return await self._runner.wait(lambda: self._sync.owner)

    @property
    def cluster(self) -> AsyncCluster:
        """The status and membership of the cluster. See `VelocityDB.cluster`."""
        return AsyncCluster(self._sync.cluster, self._runner)

    async def close(self) -> None:
        """Close the database and shut down its threads. Calling it again does nothing."""
        try:
            await self._runner.wait(self._sync.close)
        except asyncio.CancelledError:  # the call may not have reached a thread
            self._runner.start(self._sync.close)
            raise
        finally:
            self._loops.close()
            self._runner.end()

    def __getitem__(self, name: str) -> AsyncCollection:
        return self._handle(self._sync.collection(name))

    def _handle(self, collection: Collection) -> AsyncCollection:
        try:
            known: AsyncCollection = self._entries[collection.name].wrappers[self._loops]
            if known._sync is collection:
                return known
        except KeyError:
            pass
        made = _wrapped(collection, self._runner, self._loops)
        self._sync._entries.of(collection).wrappers[self._loops] = made
        return made

    def _known(self, name: Any) -> AsyncCollection | None:
        """Return the collection that last had this name, without a lookup."""
        collection = self._sync._handles.get(name) if isinstance(name, str) else None
        return None if collection is None else self._handle(collection)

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
        """Return an existing collection, typed if `type` is given. See `VelocityDB.collection`."""
        find: Any = self._sync.collection
        fields = given(
            {"id_field": id_field, "version_field": version_field, "revision_field": revision_field}
        )
        if self._runner.reads_may_wait:  # a node may have to contact its peers
            return self._wrapped(await self._runner.wait(_with_level, find, name, type, **fields))
        return self._wrapped(find(name, type, **fields))

    @overload
    async def create_collection(
        self,
        name: str,
        schema: Schema | Mapping[str, Any] | None = None,
        *,
        consistency: Consistency | str | None = None,
        if_not_exists: bool = False,
        shard: bool = True,
        type: None = None,
        **retired: Unpack[Retired],
    ) -> AsyncCollection: ...
    @overload
    async def create_collection[T](
        self,
        name: str,
        schema: Schema | Mapping[str, Any] | None = None,
        *,
        consistency: Consistency | str | None = None,
        if_not_exists: bool = False,
        shard: bool = True,
        type: type[T],
        id_field: str | None = None,
        version_field: str | None = None,
        revision_field: str | None = None,
        **retired: Unpack[Retired],
    ) -> AsyncTypedCollection[T]: ...
    async def create_collection(
        self,
        name: str,
        schema: Schema | Mapping[str, Any] | None = None,
        *,
        consistency: Consistency | str | None = None,
        if_not_exists: bool = False,
        shard: bool = True,
        type: Any = None,
        id_field: str | None = None,
        version_field: str | None = None,
        revision_field: str | None = None,
        **retired: Unpack[Retired],
    ) -> Any:
        """Create a collection and return it. See `VelocityDB.create_collection`."""
        create: Any = self._sync.create_collection
        made = await self._runner.wait(
            _with_level,
            create,
            name,
            schema,
            consistency=consistency,
            if_not_exists=if_not_exists,
            shard=shard,
            type=type,
            id_field=id_field,
            version_field=version_field,
            revision_field=revision_field,
            **retired,
        )
        return self._wrapped(made)

    async def migrate_types(self, collection: str, types: Mapping[str, str]) -> AsyncCollection:
        """Convert to native types, and return a new handle. See `Collection.migrate_types`."""
        return await (await self.collection(collection)).migrate_types(types)

    def _wrapped(self, found: Collection | TypedCollection[Any]) -> Any:
        if isinstance(found, TypedCollection):
            return AsyncTypedCollection(found, self._handle(found.untyped))
        return self._handle(found)

    def snapshot(self) -> AsyncSnapshot:
        """Return a read-only view of one state, for `async with`. See `VelocityDB.snapshot`."""
        wrap = functools.partial(_threaded, runner=self._runner)
        return AsyncSnapshot(self._sync.snapshot, self._runner, wrap)

    def transaction(self) -> AsyncTransaction:
        """Begin a serializable transaction, for use in an `async with` block, without `await`."""
        return AsyncTransaction(self._sync.transaction(), self._runner)

    async def run_transaction[T](
        self,
        function: Callable[[AsyncTransaction], Awaitable[T]],
        *,
        max_attempts: int | None = None,
        timeout: Timeout = 30,
    ) -> T:
        """Await a function in a transaction, with retries. See `VelocityDB.run_transaction`."""
        retries = Retries(max_attempts, timeout)
        while True:
            if (prepared := retries.prepared) is None:
                tx = self.transaction()
            else:  # its reads may wait for a snapshot or a lock
                tx = AsyncTransaction(prepared, Runner(self._runner))
            try:
                async with tx:
                    try:
                        return await function(tx)
                    except Exception:
                        await self._runner.wait(retries.function_failed, tx._sync)
                        raise
            except ConflictError:
                if (delay := retries.delay(tx._sync)) is None:
                    raise
            finally:
                if prepared is not None:
                    await asyncio.shield(self._runner.wait(prepared._release))
            await asyncio.sleep(delay)

    async def queue[Body = Any](
        self,
        name: str,
        *,
        type: type[Body] | None = None,
        lease: float | timedelta = QUEUE_LEASE,
        max_attempts: int | None = QUEUE_ATTEMPTS,
        keep: float | timedelta | None = QUEUE_KEEP,
        consistency: Consistency | str | None = None,
        create: bool = True,
        **retired: Unpack[Retired],
    ) -> AsyncQueue[Body]:
        """Return a job queue, and create it if it does not exist. See `VelocityDB.queue`."""
        queue = await self._runner.wait(
            self._sync.queue,
            name,
            type=type,
            lease=lease,
            max_attempts=max_attempts,
            keep=keep,
            consistency=consistency,
            create=create,
            **retired,
        )
        return await self._runner.wait(self._async_queue, queue)

    def _async_queue[Body](self, queue: Queue[Body]) -> AsyncQueue[Body]:
        """Wrap a queue. The first call imports modules."""
        jobs = _wrapped(queue.jobs, self._runner, self._loops)
        return AsyncQueue(queue, self._queue_runner, jobs)

    def lock(self, name: str, *, lease: float | timedelta = 30) -> AsyncLock:
        """Return a lock for an `async with` block, without `await`. See `VelocityDB.lock`."""
        return AsyncLock(self._sync.lock(name, lease=lease), self._queue_runner)

    list_queues = never_inline(VelocityDB.list_queues)
    """Return the names of all queues. See `VelocityDB.list_queues`."""
    memoize = _memoize
    """Decorator that caches a function's results. It accepts `ttl`, `collection` and `key`."""
    rename_collection = never_inline(VelocityDB.rename_collection)
    """Rename a collection. See `VelocityDB.rename_collection`."""
    drop_collection = never_inline(VelocityDB.drop_collection)
    """Drop a collection. See `VelocityDB.drop_collection`."""
    list_collections = never_inline(VelocityDB.list_collections)
    """Return the names of all collections. See `VelocityDB.list_collections`."""
    batch = never_inline(VelocityDB.batch)
    """Apply several writes atomically. See `VelocityDB.batch`."""
    transact = never_inline(VelocityDB.transact)
    """Apply operations conditionally and atomically. See `VelocityDB.transact`."""
    flush = never_inline(VelocityDB.flush)
    """Wait until all earlier writes are on disk. See `VelocityDB.flush`."""
    compact = never_inline(VelocityDB.compact)
    """Reclaim the disk space of obsolete records. See `VelocityDB.compact`."""
    backup = never_inline(VelocityDB.backup)
    """Write a consistent snapshot to a file. See `VelocityDB.backup`."""
    refresh = never_inline(VelocityDB.refresh)
    """Wait until a read-only database is up to date. See `VelocityDB.refresh`."""
    stats = never_inline(VelocityDB.stats)
    """Return the database's statistics. See `VelocityDB.stats`."""
    health = never_inline(VelocityDB.health)
    """Run the health checks. See `VelocityDB.health`."""
    calls = never_inline(VelocityDB.calls)
    """Return call counts and latency histograms. See `VelocityDB.calls`."""
    slow_queries = never_inline(VelocityDB.slow_queries)
    """Return the most recent slow queries. See `VelocityDB.slow_queries`."""
    metrics = reads(VelocityDB.metrics)
    """Return a collector of Prometheus metrics. See `VelocityDB.metrics`."""

    get = cast(GetByName, by_name(reads(cast(Any, VelocityDB.get))))
    """Return a document by its id. See `Collection.get`."""
    get_many = by_name(never_inline(VelocityDB.get_many))
    """Return several documents by their ids. See `Collection.get_many`."""
    insert = by_name(writes(VelocityDB.insert))
    """Insert a new document. See `Collection.insert`."""
    insert_many = by_name(never_inline(VelocityDB.insert_many))
    """Insert several documents atomically. See `Collection.insert_many`."""
    add = by_name(writes(VelocityDB.add))
    """Insert a document under a generated id. See `Collection.add`."""
    add_many = by_name(never_inline(VelocityDB.add_many))
    """Insert several documents under generated ids. See `Collection.add_many`."""
    put = by_name(writes(VelocityDB.put))
    """Insert or replace a document. See `Collection.put`."""
    put_many = by_name(never_inline(VelocityDB.put_many))
    """Insert or replace several documents atomically. See `Collection.put_many`."""
    update = by_name(writes(VelocityDB.update))
    """Change fields of a document. See `Collection.update`."""
    replace = by_name(writes(VelocityDB.replace))
    """Replace all fields of an existing document. See `Collection.replace`."""
    delete = by_name(writes(VelocityDB.delete))
    """Delete a document. See `Collection.delete`."""
    delete_many = by_name(never_inline(VelocityDB.delete_many))
    """Delete several documents atomically. See `Collection.delete_many`."""
    compare_and_swap = by_name(writes(VelocityDB.compare_and_swap))
    """Write a document if it is as expected. See `Collection.compare_and_swap`."""
    scan = scans(VelocityDB.scan)
    """Iterate over documents in id order with `async for`. See `Collection.scan`."""
    count = by_name(never_inline(VelocityDB.count))
    """Count the documents that match a filter. See `Collection.count`."""
    find = by_name(never_inline(VelocityDB.find))
    """Return the documents that match a filter. See `Collection.find`."""
    find_one = by_name(never_inline(VelocityDB.find_one))
    """Return the first matching document, or None. See `Collection.find_one`."""
    find_one_and_update = by_name(never_inline(VelocityDB.find_one_and_update))
    """Atomically update and return the first match. See `Collection.find_one_and_update`."""
    find_one_and_delete = by_name(never_inline(VelocityDB.find_one_and_delete))
    """Atomically delete and return the first match. See `Collection.find_one_and_delete`."""
    distinct = by_name(never_inline(VelocityDB.distinct))
    """Return the distinct values of a field. See `Collection.distinct`."""
    explain = by_name(never_inline(VelocityDB.explain))
    """Run a query and report its plan. See `Collection.explain`."""
    update_where = by_name(never_inline(VelocityDB.update_where))
    """Atomically update all matching documents. See `Collection.update_where`."""
    delete_where = by_name(never_inline(VelocityDB.delete_where))
    """Atomically delete all matching documents. See `Collection.delete_where`."""
    query = never_inline(VelocityDB.query)
    """Run a query given as a `Query` object. See `VelocityDB.query`."""
    evolve = never_inline(VelocityDB.evolve)
    """Change the collection's schema. See `Collection.evolve`."""
    aggregate = by_name(never_inline(VelocityDB.aggregate))
    """Run an aggregation pipeline. See `Collection.aggregate`."""
    cursor = cursors(VelocityDB.cursor)
    """Iterate over the matches of a filter with `async for`. See `Collection.cursor`."""
    aggregate_cursor = cursors(VelocityDB.aggregate_cursor)
    """Iterate over a pipeline's results with `async for`. See `Collection.aggregate_cursor`."""
    keys = lists(VelocityDB.keys)
    """Return a list of the ids. See `Collection.keys`."""
    values = lists(VelocityDB.values)
    """Return a list of the documents. See `Collection.values`."""
    items = lists(VelocityDB.items)
    """Return a list of the `(id, document)` pairs. See `Collection.items`."""
    pop = cast(PopByName, by_name(writes(cast(Any, VelocityDB.pop))))
    """Atomically delete a document and return it. See `Collection.pop`."""
    popitem = by_name(never_inline(VelocityDB.popitem))
    """Atomically delete and return an arbitrary document. See `Collection.popitem`."""
    setdefault = by_name(writes(VelocityDB.setdefault))
    """Return a document, inserting it if it is missing. See `Collection.setdefault`."""
    clear = by_name(never_inline(VelocityDB.clear))
    """Delete all documents of the collection. See `Collection.clear`."""
    watch = watches(VelocityDB.watch)
    """Open a change stream as an `AsyncWatch`. See `Collection.watch`."""
    create_index = never_inline(VelocityDB.create_index)
    """Build an index on one or more fields. See `Collection.create_index`."""
    drop_index = never_inline(VelocityDB.drop_index)
    """Drop an index. See `Collection.drop_index`."""
    indexes = never_inline(VelocityDB.indexes)
    """Return the indexes of a collection. See `VelocityDB.indexes`."""
    search = by_name(never_inline(VelocityDB.search))
    """Run a full-text search. See `Collection.search`."""
    column = never_inline(VelocityDB.column)
    """Return one field as a NumPy array. See `Collection.column`."""
    to_arrow = never_inline(VelocityDB.to_arrow)
    """Return documents as a `pyarrow.Table`. See `Collection.to_arrow`."""
    to_pandas = never_inline(VelocityDB.to_pandas)
    """Return documents as a `pandas.DataFrame`. See `Collection.to_pandas`."""
    import_file = never_inline(VelocityDB.import_file)
    """Store the documents of a file. See `Collection.import_file`."""
    put_arrow = never_inline(VelocityDB.put_arrow)
    """Store one document for each row of a table. See `Collection.put_arrow`."""
    export_file = never_inline(VelocityDB.export_file)
    """Write documents to a file. See `Collection.export_file`."""


class _Opening:
    """A database that is opened by `await` or by entering an `async with` block."""

    def __init__(self, make: Callable[[], VelocityDB]) -> None:
        self._make = make
        self._db: AsyncVelocityDB | None = None

    def __await__(self) -> Generator[Any, None, AsyncVelocityDB]:
        return self._open().__await__()

    if not TYPE_CHECKING:  # type checkers must still report the missing attribute

        def __getattr__(self, name: str) -> Any:
            raise AttributeError(
                f"cannot access {name!r}: the database is not open yet. Use `await` or "
                "`async with` on the result of velocity.aio.open or velocity.aio.connect"
            )

    async def _open(self) -> AsyncVelocityDB:
        runner = Runner()
        try:
            return AsyncVelocityDB(await runner.wait(self._make), runner)
        except BaseException:
            runner.end()
            raise

    async def __aenter__(self) -> AsyncVelocityDB:
        self._db = await self._open()
        return self._db

    async def __aexit__(self, *exception: object) -> None:
        if self._db is not None:
            await self._db.close()


def _opens[**P](make: Callable[P, VelocityDB]) -> Callable[P, _Opening]:
    """Return the asyncio version of a function that opens a database."""

    @functools.wraps(make)
    def open(*args: P.args, **kwargs: P.kwargs) -> _Opening:
        return _Opening(functools.partial(make, *args, **kwargs))

    open.__doc__ = f"For asyncio: use this with `await` or `async with`.\n\n{inspect.getdoc(make)}"
    open.__signature__ = inspect.signature(make).replace(  # type: ignore[attr-defined]
        return_annotation="Awaitable[AsyncVelocityDB]"
    )
    return open


open = _opens(sync_open)
"""Open or create a database for asyncio, with the arguments of `velocity.open`.

Use `await` or `async with` on the result to get an `AsyncVelocityDB`.
"""

connect = _opens(sync_connect)
"""Connect to a database server for asyncio, with the arguments of `velocity.connect`.

Use `await` or `async with` on the result to get an `AsyncVelocityDB`.
"""
from_url = _opens(sync_from_url)
"""Open a database by its URL for asyncio, with the arguments of `velocity.from_url`.

Use `await` or `async with` on the result to get an `AsyncVelocityDB`.
"""


async def verify(path: str | os.PathLike[str]) -> VerifyReport:
    """Check a data directory or a backup for corruption. See `velocity.verify`."""
    return await asyncio.to_thread(sync_verify, path)
