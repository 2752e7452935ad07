"""VelocityDB: an open database on any Backend, and the function that opens one.

It caches one collection handle per name, and has every method of Collection with the collection's
name as the first argument. Any thread may use it.
"""

from __future__ import annotations

import dataclasses
import functools
import inspect
import os
from collections.abc import Callable, Iterable, Iterator, Mapping
from types import TracebackType
from typing import Any, Concatenate, NoReturn, ParamSpec, TypeVar, overload

from velocity._core.engine import CASResult, QueryResult
from velocity._core.errors import (
    ConfigError,
    ConsistencyError,
    DuplicateKeyError,
    QueryError,
    SchemaError,
)
from velocity._core.foreign import Fields, TimeToLive
from velocity.py.api.backend import Backend, Capabilities
from velocity.py.api.batch import apply_batch
from velocity.py.api.cluster import Cluster
from velocity.py.api.collection import Collection
from velocity.py.api.handles import ProxyCollection
from velocity.py.api.memoize import memoize
from velocity.py.api.methods import Call, Method, intercepted
from velocity.py.api.registry import backend_for_config
from velocity.py.api.signatures import method_signature
from velocity.py.api.tracing import Tracer
from velocity.py.api.transact import transact
from velocity.py.api.transaction import Transaction
from velocity.py.api.typed import TypedCollection
from velocity.py.backup.create import BackupReport
from velocity.py.config.settings import Config, consistency_setting, seconds_setting
from velocity.py.monitoring.metrics import Metrics
from velocity.py.records.enums import Consistency
from velocity.py.records.index_info import IndexInfo
from velocity.py.records.operation import BatchOperation
from velocity.py.records.query import Query
from velocity.py.records.results import CASRequest, Compare, Health, Stats, TransactResult
from velocity.py.runtime.aliases import with_aliases
from velocity.py.runtime.threads import native_lock
from velocity.py.schema.definition import Schema, schema_of

P = ParamSpec("P")
T = TypeVar("T")


def _by_name(
    method: Callable[Concatenate[Collection, P], T],
) -> Callable[Concatenate[VelocityDB, str, P], T]:
    """A method of Collection as one of the database, with the collection's name first."""
    name = method.__name__

    def call(self: VelocityDB, collection: str, *args: P.args, **kwargs: P.kwargs) -> T:
        result: T = getattr(self.collection(collection), name)(*args, **kwargs)
        return result

    call.__name__, call.__qualname__ = name, f"VelocityDB.{name}"
    text = inspect.getdoc(method) or ""
    call.__doc__ = f"Collection.{name} of the named collection.\n\n{text}".rstrip()
    call.__signature__ = method_signature(  # type: ignore[attr-defined]
        method, first=("self", "collection")
    )
    return call  # type: ignore[return-value]  # Concatenate cannot express keyword arguments


class VelocityDB:
    """An open database, as `velocity.open` returns it: `db["users"]` is a collection, and
    `db.get("users", "ada")` a document. Close it, or use it in a `with` block.

    backend: an open Backend to use instead of a config; closing the database closes it. tracing:
    as in Config.
    """

    _assigned_config: Config | None = None

    def __init__(
        self,
        config: Config | None = None,
        *extra: NoReturn,  # the released signature has *args, and rejects them too
        backend: Backend | None = None,
        tracing: bool = False,
    ) -> None:
        if extra:
            raise TypeError(f"VelocityDB takes one positional argument, got {1 + len(extra)}")
        if backend is not None and config is not None:
            raise ConfigError("pass either a config or a backend, not both")
        if config is None:
            config = Config()
        if not isinstance(config, Config):
            raise ConfigError(f"config: wants a Config, not {type(config).__name__}")
        self._tracer = Tracer() if tracing or config.tracing else None
        self._opened = backend_for_config(config) if backend is None else backend
        self._intercepts = self._tracer is not None or _may_intercept(type(self._opened))
        self._handles: dict[str, Collection] = {}
        self._handles_lock = native_lock()  # held to change them; never across a call

    def __enter__(self) -> VelocityDB:
        self._check_open()
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self.close()

    def __repr__(self) -> str:
        return f"<velocity.VelocityDB {self._backend}>"

    @property
    def _backend(self) -> Backend:
        return self._opened.current()

    def _intercept(
        self,
        method: Method,
        function: Callable[..., Any],
        args: tuple[Any, ...],
        kwargs: dict[str, Any],
    ) -> Any:
        call, run = Call(method, self, args, kwargs, function), self._backend.intercept
        return run(call) if self._tracer is None else self._tracer.trace(call, run)

    def _check_open(self) -> None:
        self._backend.apply(())  # a backend that cannot be used rejects even an empty batch

    @property
    def config(self) -> Config:
        """The settings of the database. For a client, those of the server."""
        return self._assigned_config or self._backend.config

    @config.setter
    def config(self, config: Config) -> None:
        self._assigned_config = config  # a subclass may assign it; that changes no setting

    @property
    def capabilities(self) -> Capabilities:
        """The optional features that this database's backend supports."""
        return self._backend.capabilities

    @property
    def closed(self) -> bool:
        """Whether this handle was closed."""
        return self._backend.closed

    def close(self) -> None:
        """Close this handle. Closing the last handle of a directory syncs all writes and releases
        the directory. A served database stays open on its server. Idempotent."""
        self._backend.close()
        self._forget_handles(list(self._handles))

    # --- collections ---

    @intercepted
    def create_collection(
        self,
        name: str,
        schema: Schema | Mapping[str, Any] | None = None,
        *,
        consistency: Consistency | str | None = None,
        if_not_exists: bool = False,
    ) -> Collection:
        """Create a collection. Raises DuplicateKeyError if it exists, unless if_not_exists.

        schema: a Schema or its dict, which the documents must satisfy. An existing collection must
        have the same schema (SchemaError).
        """
        wanted = None if schema is None else schema_of(schema)
        level = None if consistency is None else consistency_setting("consistency", consistency)
        if self._backend.create_collection(name, wanted, level):
            self._refresh_handle(name)
            return self.collection(name)
        if not if_not_exists:
            raise DuplicateKeyError(f"there is a collection {name!r} already")
        collection = self._refresh_handle(name)
        if level is not None and collection.consistency is not level:
            raise ConsistencyError(
                f"collection {name!r} is {collection.consistency.value}, not {level.value}"
            )
        if wanted is not None and collection.schema != wanted:
            raise SchemaError(f"collection {name!r} has another schema; evolve changes it")
        return self.collection(name)

    @overload
    def collection(self, name: str, type: None = None) -> Collection: ...
    @overload
    def collection(self, name: str, type: type[T]) -> TypedCollection[T]: ...
    def collection(self, name: str, type: Any = None) -> Any:
        """Return a collection's handle. Raises NotFoundError if there is none.

        type: a dataclass, pydantic model, msgspec Struct or TypedDict; documents are then instances
        of it.
        """
        handle = self._handles.get(name) if isinstance(name, str) else None
        if handle is None or handle._stale:
            handle = self._refresh_handle(name)
        return handle if type is None else TypedCollection(handle, type)

    def __getitem__(self, name: str) -> Collection:
        return self.collection(name)

    def _handle(self, name: str) -> Collection:
        """The handle that the backend's primitives take, which is never a proxy."""
        handle = self.collection(name)  # a subclass may override it
        while type(handle) is ProxyCollection:
            handle = handle._inner
        return handle

    def _refresh_handle(self, name: str) -> Collection:
        """Ask the backend. A cached handle stays if it belongs to the same collection."""
        while True:
            before = self._handles.get(name) if isinstance(name, str) else None
            handle = self._backend.collection(name)
            if self._tracer is not None:
                handle = ProxyCollection(handle, self._tracer.trace)
            with self._handles_lock:
                known = self._handles.get(name)
                if known is not None and _identity(known) == _identity(handle):
                    return known
                if known is before:  # else another thread changed it, and either may be older
                    self._handles[name] = handle
                    return handle

    def _forget_handles(self, names: list[str]) -> None:
        with self._handles_lock:
            for name in names:
                self._handles.pop(name, None)

    def __contains__(self, name: object) -> bool:
        return name in self.list_collections()

    def __iter__(self) -> Iterator[str]:
        return iter(self.list_collections())

    @intercepted
    def drop_collection(self, name: str) -> None:
        """Drop a collection with its documents. Raises NotFoundError if there is none."""
        try:
            self._backend.drop_collection(name)
        finally:
            self._forget_handles([name] if isinstance(name, str) else [])

    def list_collections(self) -> list[str]:
        """Return the names of all collections, sorted."""
        return self._backend.list_collections()

    _ipython_key_completions_ = list_collections

    # --- several documents in one step ---

    @intercepted
    def batch(self, operations: Iterable[BatchOperation]) -> list[int]:
        """Apply all operations atomically. Return the new version of each; for a delete, 1 if the
        document existed."""
        return apply_batch(self, operations)

    @intercepted
    def transaction(self) -> Transaction:
        """Begin a serializable transaction, for a `with` block. If the block's end raises
        ConflictError, run it again."""
        self._check_open()
        return Transaction(self)

    @intercepted
    def transact(
        self,
        compare: Iterable[Compare | Mapping[str, Any]] = (),
        then: Iterable[BatchOperation] = (),
        otherwise: Iterable[BatchOperation] = (),
    ) -> TransactResult:
        """Atomically apply `then` if all comparisons hold, and `otherwise` if one does not."""
        self._check_open()
        return transact(self, compare, then, otherwise)

    def query(self, query: Query, *, consistency: Consistency | str | None = None) -> QueryResult:
        """Collection.find, with the arguments in one object."""
        if not isinstance(query, Query):
            raise QueryError(f"query: wants a Query, not {type(query).__name__}")
        return self.collection(query.collection).find(
            query.filter,
            query.sort,
            query.limit,
            query.offset,
            query.fields,
            consistency=consistency,
        )

    memoize = memoize

    # --- administration ---

    @property
    def cluster(self) -> Cluster:
        """The cluster that this node belongs to. Raises ConfigError if there is none."""
        return self._backend.admin.cluster()

    @property
    def owner(self) -> int | None:
        """The pid of the directory's owner, or None if there is none or it is unknown."""
        return self._backend.admin.owner()

    @intercepted
    def flush(self) -> None:
        """Return when every earlier write is on disk."""
        self._backend.admin.flush()

    def refresh(self, timeout: float = 5.0) -> None:
        """With read_only, wait until this handle sees everything that any process has written so
        far; otherwise do nothing. Raises UnavailableError after `timeout` seconds."""
        self._backend.admin.refresh(seconds_setting("timeout", timeout))

    @intercepted
    def compact(self) -> int:
        """Rewrite all files that hold garbage, and return the bytes reclaimed. Compaction also runs
        automatically."""
        return self._backend.admin.compact()

    @intercepted
    def backup(
        self,
        file: str | os.PathLike[str],
        since: str | os.PathLike[str] | None = None,
        *,
        progress: Callable[[int], object] | None = None,
    ) -> BackupReport:
        """Write a consistent snapshot to one file, while writes continue.

        An existing file is replaced once the new one is complete. since: an earlier backup, for an
        incremental one. A `since` from another history gives a full backup; one from another
        database raises BackupError. progress: called with the number of documents so far.
        """
        return self._backend.admin.backup(file, since, progress)

    def stats(self) -> Stats:
        """Return the counters of documents, memory, disk, cache and log."""
        stats = self._backend.admin.stats()
        return dataclasses.replace(stats, extra=with_aliases(stats.extra))

    def health(self) -> Health:
        """Run the health checks and return their results. New warnings are logged."""
        health = self._backend.admin.health()
        return dataclasses.replace(health, checks=with_aliases(health.checks))

    def calls(self) -> dict[str, dict[str, Any]]:
        """Return the number and the latency of calls, by kind.

        Counting begins with the first call of this method or of metrics(). "count" includes all
        calls. "seconds" and "times" cover those that were timed: their sum, and how many took at
        most 256 ns, 512 ns and so on, doubling. "sync" describes the syncs of the log.
        """
        return self._backend.admin.calls()

    def slow_queries(self) -> list[dict[str, Any]]:
        """Return the latest queries that took at least `slow_query` seconds, the newest first."""
        return self._backend.admin.slow_queries()

    def metrics(self) -> Metrics:
        """Return a collector of the database's metrics, for a prometheus-client registry."""
        return Metrics(self)

    # --- the methods of Collection ---

    get = _by_name(Collection.get)
    get_many = _by_name(Collection.get_many)
    insert = _by_name(Collection.insert)
    insert_many = _by_name(Collection.insert_many)
    add = _by_name(Collection.add)
    put = _by_name(Collection.put)
    put_many = _by_name(Collection.put_many)
    update = _by_name(Collection.update)
    replace = _by_name(Collection.replace)
    delete = _by_name(Collection.delete)
    delete_many = _by_name(Collection.delete_many)
    scan = _by_name(Collection.scan)
    count = _by_name(Collection.count)
    find = _by_name(Collection.find)
    find_one = _by_name(Collection.find_one)
    find_one_and_update = _by_name(Collection.find_one_and_update)
    find_one_and_delete = _by_name(Collection.find_one_and_delete)
    distinct = _by_name(Collection.distinct)
    explain = _by_name(Collection.explain)
    update_where = _by_name(Collection.update_where)
    delete_where = _by_name(Collection.delete_where)
    evolve = _by_name(Collection.evolve)
    aggregate = _by_name(Collection.aggregate)
    keys = _by_name(Collection.keys)
    values = _by_name(Collection.values)
    items = _by_name(Collection.items)
    pop = _by_name(Collection.pop)
    popitem = _by_name(Collection.popitem)
    setdefault = _by_name(Collection.setdefault)
    clear = _by_name(Collection.clear)
    watch = _by_name(Collection.watch)
    create_index = _by_name(Collection.create_index)
    drop_index = _by_name(Collection.drop_index)
    search = _by_name(Collection.search)
    column = _by_name(Collection.column)
    to_arrow = _by_name(Collection.to_arrow)
    to_pandas = _by_name(Collection.to_pandas)
    put_arrow = _by_name(Collection.put_arrow)
    _claim_nowait = _by_name(Collection._claim_nowait)

    def compare_and_swap(
        self,
        collection: str,
        id: str | CASRequest,
        expected: Fields | None = None,
        value: Fields | None = None,
        expected_version: int | None = None,
        replace: bool = False,
        ttl: TimeToLive | None = None,
        consistency: Consistency | str | None = None,
    ) -> CASResult:
        """Collection.compare_and_swap of the named collection."""
        return self.collection(collection).compare_and_swap(
            id, expected, value, expected_version, replace, ttl, consistency
        )

    def indexes(self, collection: str) -> list[IndexInfo]:
        """Collection.indexes of the named collection."""
        return self.collection(collection).indexes


def _may_intercept(backend: type[Backend]) -> bool:
    """Without these two overrides, calls can skip the cost of Backend.intercept."""
    return backend.intercept is not Backend.intercept or backend.current is not Backend.current


def _identity(handle: Collection) -> tuple[Backend, int]:
    return handle._backend, handle._number


def _opens(make_config: Callable[P, Config]) -> Callable[P, VelocityDB]:
    @functools.wraps(make_config)
    def open(*args: P.args, **kwargs: P.kwargs) -> VelocityDB:
        return VelocityDB(make_config(*args, **kwargs))

    return open


open = _opens(Config)
open.__name__ = open.__qualname__ = "open"
open.__module__ = __name__
open.__doc__ = f"Open a database: VelocityDB(Config(...)).\n\n{inspect.getdoc(Config) or ''}"
