"""The database for asyncio, with coroutine methods. The event loop never blocks on the disk.

A call that cannot block, such as a read from memory, runs directly on the loop's thread, which is
faster than a handoff. A call that may block runs on the database's own executor. wrappers.py
describes how each kind of method is classified.
"""

from __future__ import annotations

import asyncio
import functools
import os
from collections.abc import AsyncIterator, Callable, Generator, Mapping
from types import TracebackType
from typing import Any, ParamSpec, TypeVar, overload

from velocity.py.aio.cluster import AsyncCluster
from velocity.py.aio.multiplexed import runner_of
from velocity.py.aio.typed import AsyncTypedCollection
from velocity.py.aio.wrappers import (
    AsyncWrapper,
    claims,
    lists,
    reads,
    scans,
    streamed,
    waits,
    watches,
    writes,
)
from velocity.py.api import database as sync
from velocity.py.api.backend import Capabilities
from velocity.py.api.collection import Collection
from velocity.py.api.connect import connect as sync_connect
from velocity.py.api.database import VelocityDB
from velocity.py.api.memoize import memoize as _memoize
from velocity.py.api.transaction import Transaction
from velocity.py.backup.verify import verify as sync_verify
from velocity.py.config.settings import Config
from velocity.py.records.enums import Consistency
from velocity.py.records.index_info import IndexInfo
from velocity.py.records.results import VerifyReport
from velocity.py.runtime.runner import Runner
from velocity.py.schema.definition import Schema

P = ParamSpec("P")
T = TypeVar("T")


class AsyncCollection(AsyncWrapper[Collection]):
    """A collection handle with coroutine methods."""

    __slots__ = ()

    @property
    def name(self) -> str:
        return self._sync.name

    @property
    def level(self) -> int:
        return self._sync.level

    @property
    def consistency(self) -> Consistency:
        return self._sync.consistency

    @property
    def change_count(self) -> int:
        return self._sync.change_count

    @property
    def schema(self) -> Schema | None:
        return self._sync.schema

    def __repr__(self) -> str:
        return f"<velocity.aio.AsyncCollection {self.name!r}, {self.consistency.value}>"

    def __aiter__(self) -> AsyncIterator[str]:
        return streamed(iter(self._sync), self._runner)

    get = reads(Collection.get)
    get_many = waits(Collection.get_many)
    insert = writes(Collection.insert)
    insert_many = waits(Collection.insert_many)
    add = writes(Collection.add)
    put = writes(Collection.put)
    put_many = waits(Collection.put_many)
    update = writes(Collection.update)
    replace = writes(Collection.replace)
    delete = writes(Collection.delete)
    delete_many = waits(Collection.delete_many)
    compare_and_swap = writes(Collection.compare_and_swap)
    scan = scans(Collection.scan)
    count = waits(Collection.count)
    find = waits(Collection.find)
    find_one = waits(Collection.find_one)
    find_one_and_update = claims(Collection.find_one_and_update, Collection._claim_nowait)
    find_one_and_delete = waits(Collection.find_one_and_delete)
    distinct = waits(Collection.distinct)
    explain = waits(Collection.explain)
    update_where = waits(Collection.update_where)
    delete_where = waits(Collection.delete_where)
    evolve = waits(Collection.evolve)
    aggregate = waits(Collection.aggregate)
    keys = lists(Collection.keys)
    values = lists(Collection.values)
    items = lists(Collection.items)
    pop = writes(Collection.pop)
    popitem = waits(Collection.popitem)
    setdefault = writes(Collection.setdefault)
    clear = waits(Collection.clear)
    watch = watches(Collection.watch)
    create_index = waits(Collection.create_index)
    drop_index = waits(Collection.drop_index)

    async def indexes(self) -> list[IndexInfo]:
        """Return the collection's indexes, in order of creation."""
        return await self._runner.wait(lambda: self._sync.indexes)

    search = waits(Collection.search)
    column = waits(Collection.column)
    to_arrow = waits(Collection.to_arrow)
    to_pandas = waits(Collection.to_pandas)
    put_arrow = waits(Collection.put_arrow)


class AsyncTransaction(AsyncWrapper[Transaction]):
    """A transaction for an `async with` block. Only one task at a time may use it."""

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
        if kind is None and self._runner.writes_may_wait:
            await self._runner.wait(self._sync.__exit__, kind, error, trace)
        else:
            self._sync.__exit__(kind, error, trace)

    commit = writes(Transaction.commit)
    rollback = reads(Transaction.rollback)
    get = reads(Transaction.get)
    get_many = waits(Transaction.get_many)
    contains = reads(Transaction.contains)
    insert = reads(Transaction.insert)
    add = reads(Transaction.add)
    put = reads(Transaction.put)
    update = reads(Transaction.update)
    replace = reads(Transaction.replace)
    delete = reads(Transaction.delete)
    compare_and_swap = reads(Transaction.compare_and_swap)
    scan = scans(Transaction.scan)
    find = waits(Transaction.find)
    find_one = waits(Transaction.find_one)
    count = waits(Transaction.count)


class AsyncVelocityDB(AsyncWrapper[VelocityDB]):
    """An open database with coroutine methods, as returned by `velocity.aio.open`."""

    __slots__ = ("_collections",)

    def __init__(self, db: VelocityDB, runner: Runner) -> None:
        super().__init__(db, runner)
        self._collections: dict[str, AsyncCollection] = {}
        runner.reads_may_wait = db.capabilities.reads_may_wait
        runner.writes_may_wait = db.capabilities.writes_may_wait
        db._backend.prepare_for_tasks()

    async def __aenter__(self) -> AsyncVelocityDB:
        self._sync.__enter__()
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        await self.close()

    def __repr__(self) -> str:
        return f"<velocity.aio.AsyncVelocityDB of {self._sync!r}>"

    @property
    def config(self) -> Config:
        return self._sync.config

    @property
    def capabilities(self) -> Capabilities:
        return self._sync.capabilities

    @property
    def closed(self) -> bool:
        return self._sync.closed

    @property
    def owner(self) -> int | None:
        return self._sync.owner

    @property
    def cluster(self) -> AsyncCluster:
        return AsyncCluster(self._sync.cluster, self._runner)

    async def close(self) -> None:
        """Close the database and shut down its threads. Idempotent."""
        try:
            await self._runner.wait(self._sync.close)
        finally:
            self._runner.end()

    def __getitem__(self, name: str) -> AsyncCollection:
        return self._handle(self._sync.collection(name))

    def _handle(self, collection: Collection) -> AsyncCollection:
        known = self._collections.get(collection.name)
        if known is None or known._sync is not collection:
            known = AsyncCollection(collection, runner_of(collection, self._runner))
            self._collections[collection.name] = known
        return known

    @overload
    async def collection(self, name: str, type: None = None) -> AsyncCollection: ...
    @overload
    async def collection(self, name: str, type: type[T]) -> AsyncTypedCollection[T]: ...
    async def collection(self, name: str, type: Any = None) -> Any:
        """Return a collection's handle. Raises NotFoundError if it does not exist.

        With `type`, documents are instances of that type, as in VelocityDB.collection.
        """
        find: Any = self._sync.collection
        if self._runner.reads_may_wait:  # a node may have to contact its peers
            found = await self._runner.wait(find, name, type)
        else:
            found = find(name, type)
        return self._handle(found) if type is None else AsyncTypedCollection(found, self._runner)

    async def create_collection(
        self,
        name: str,
        schema: Schema | Mapping[str, Any] | None = None,
        *,
        consistency: Consistency | str | None = None,
        if_not_exists: bool = False,
    ) -> AsyncCollection:
        """Create a collection. Raises DuplicateKeyError if it exists, unless if_not_exists."""
        made = await self._runner.wait(
            self._sync.create_collection,
            name,
            schema,
            consistency=consistency,
            if_not_exists=if_not_exists,
        )
        return self._handle(made)

    def transaction(self) -> AsyncTransaction:
        """Return a serializable transaction, for an `async with` block."""
        return AsyncTransaction(self._sync.transaction(), self._runner)

    memoize = _memoize
    drop_collection = waits(VelocityDB.drop_collection)
    list_collections = waits(VelocityDB.list_collections)
    batch = waits(VelocityDB.batch)
    transact = waits(VelocityDB.transact)
    flush = waits(VelocityDB.flush)
    compact = waits(VelocityDB.compact)
    backup = waits(VelocityDB.backup)
    refresh = waits(VelocityDB.refresh)
    stats = waits(VelocityDB.stats)
    health = waits(VelocityDB.health)
    calls = waits(VelocityDB.calls)
    slow_queries = waits(VelocityDB.slow_queries)
    metrics = reads(VelocityDB.metrics)

    get = reads(VelocityDB.get)
    get_many = waits(VelocityDB.get_many)
    insert = writes(VelocityDB.insert)
    insert_many = waits(VelocityDB.insert_many)
    add = writes(VelocityDB.add)
    put = writes(VelocityDB.put)
    put_many = waits(VelocityDB.put_many)
    update = writes(VelocityDB.update)
    replace = writes(VelocityDB.replace)
    delete = writes(VelocityDB.delete)
    delete_many = waits(VelocityDB.delete_many)
    compare_and_swap = writes(VelocityDB.compare_and_swap)
    scan = scans(VelocityDB.scan)
    count = waits(VelocityDB.count)
    find = waits(VelocityDB.find)
    find_one = waits(VelocityDB.find_one)
    find_one_and_update = claims(VelocityDB.find_one_and_update, VelocityDB._claim_nowait)
    find_one_and_delete = waits(VelocityDB.find_one_and_delete)
    distinct = waits(VelocityDB.distinct)
    explain = waits(VelocityDB.explain)
    update_where = waits(VelocityDB.update_where)
    delete_where = waits(VelocityDB.delete_where)
    query = waits(VelocityDB.query)
    evolve = waits(VelocityDB.evolve)
    aggregate = waits(VelocityDB.aggregate)
    keys = lists(VelocityDB.keys)
    values = lists(VelocityDB.values)
    items = lists(VelocityDB.items)
    pop = writes(VelocityDB.pop)
    popitem = waits(VelocityDB.popitem)
    setdefault = writes(VelocityDB.setdefault)
    clear = waits(VelocityDB.clear)
    watch = watches(VelocityDB.watch)
    create_index = waits(VelocityDB.create_index)
    drop_index = waits(VelocityDB.drop_index)
    indexes = waits(VelocityDB.indexes)
    search = waits(VelocityDB.search)
    column = waits(VelocityDB.column)
    to_arrow = waits(VelocityDB.to_arrow)
    to_pandas = waits(VelocityDB.to_pandas)
    put_arrow = waits(VelocityDB.put_arrow)


class _Opening:
    """`await` it, or use it in an `async with` block."""

    def __init__(self, make: Callable[[], VelocityDB]) -> None:
        self._make = make
        self._db: AsyncVelocityDB | None = None

    def __await__(self) -> Generator[Any, None, AsyncVelocityDB]:
        return self._open().__await__()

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

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        if self._db is not None:
            await self._db.close()


def _opens(make: Callable[P, VelocityDB]) -> Callable[P, _Opening]:
    @functools.wraps(make)
    def open(*args: P.args, **kwargs: P.kwargs) -> _Opening:
        return _Opening(functools.partial(make, *args, **kwargs))

    return open


open = _opens(sync.open)
connect = _opens(sync_connect)


async def verify(path: str | os.PathLike[str]) -> VerifyReport:
    """Like velocity.verify."""
    return await asyncio.to_thread(sync_verify, path)
