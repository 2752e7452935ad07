"""VelocityDB: one open database, and the functions that open and verify one.

It holds the engine, hands out collection handles (one per name, kept) and has every method of
Collection with the collection's name first. Any thread may use it.
"""

from __future__ import annotations

import functools
import inspect
import os
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from types import TracebackType
from typing import TYPE_CHECKING, Any, Concatenate, ParamSpec, TypeVar, overload

from velocity._core.engine import (
    CASResult,
    QueryResult,
    count_calls,
    directory_owner,
)
from velocity._core.errors import (
    ConfigError,
    ConsistencyError,
    DuplicateKeyError,
    QueryError,
    SchemaError,
)
from velocity._core.foreign import Fields, TimeToLive
from velocity.py.api.backends import load_backend
from velocity.py.api.batch import apply_batch
from velocity.py.api.memoize import memoize
from velocity.py.api.signatures import method_signature
from velocity.py.api.transact import transact
from velocity.py.api.transaction import Transaction
from velocity.py.api.typed import TypedCollection
from velocity.py.backup.create import BackupReport, backup
from velocity.py.config.settings import NAME_LEASE, Config, consistency_setting, seconds_setting
from velocity.py.embedded.collection import Collection
from velocity.py.embedded.evolve import first_metadata, make_ready
from velocity.py.embedded.follower import refresh
from velocity.py.embedded.metadata import pack
from velocity.py.embedded.opening import close_handle, open_handle
from velocity.py.embedded.search.index import drop_index
from velocity.py.monitoring.alarms import ClockWatch
from velocity.py.monitoring.status import Monitoring
from velocity.py.records.enums import Consistency
from velocity.py.records.index_info import IndexInfo
from velocity.py.records.operation import BatchOperation
from velocity.py.records.query import Query
from velocity.py.records.results import CASRequest, Compare, TransactResult
from velocity.py.runtime.shutdown import end_daemons_quietly
from velocity.py.runtime.threads import native_lock
from velocity.py.schema.definition import Schema, schema_of

if TYPE_CHECKING:
    from velocity.py.api.cluster import Cluster

P = ParamSpec("P")
T = TypeVar("T")


def _of(
    method: Callable[Concatenate[Collection, P], T],
) -> Callable[Concatenate[VelocityDB, str, P], T]:
    """The Collection's method as one of the database, the collection's name first."""

    def call(self: VelocityDB, collection: str, *args: P.args, **kwargs: P.kwargs) -> T:
        return method(self.collection(collection), *args, **kwargs)

    name = method.__name__
    call.__name__, call.__qualname__ = name, f"VelocityDB.{name}"
    text = inspect.getdoc(getattr(Collection, name)) or ""
    call.__doc__ = f"Collection.{name} of the collection named.\n\n{text}".rstrip()
    call.__signature__ = method_signature(  # type: ignore[attr-defined]
        method, first=("self", "collection")
    )
    return call  # type: ignore[return-value]  # names may be given, which Concatenate cannot say


class VelocityDB(Monitoring):
    """An open database, as `velocity.open` returns it: `db["users"]` is a collection, and
    `db.get("users", "ada")` a document. Close it, or use it in a `with` block."""

    _collection_type: Any = Collection

    def __new__(cls, config: Config | None = None, *args: Any) -> VelocityDB:
        if cls is VelocityDB and isinstance(config, Config) and config.cluster is not None:
            cls = load_backend("cluster")
        if cls is VelocityDB and isinstance(config, Config) and config.data_dir is not None:
            if os.path.exists(os.path.join(config.data_dir, "replicated", "MANIFEST")):
                cls = load_backend("offline-node")
        return object.__new__(cls)

    def __init__(self, config: Config | None = None) -> None:
        if config is None:
            config = Config()
        if not isinstance(config, Config):
            raise ConfigError(f"config: wants a Config, not {type(config).__name__}")
        if not config.share:
            self._open(config)
            return
        load_backend("shared")(self, config)

    def _open(self, config: Config) -> None:
        """Have the database in this process."""
        self.config = config
        self._engine = open_handle(config)
        self._engine.default = config.default
        if config.slow_query is not None:
            count_calls(self._engine, config.slow_query)
        self._opened = time.monotonic()
        self._told, self._certificates, self._clock = {}, set(), ClockWatch()
        self._servers = []
        self._handles: dict[str, Collection] = {}
        self._handles_lock = native_lock()  # held to change them; never across a call
        if config.tracing:
            from velocity.py.api.tracing import trace  # it needs a library

            trace(self)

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
        where = self.config.data_dir or "memory"
        state = "closed" if self.closed else self.config.storage_mode.value
        return f"<velocity.VelocityDB {where!r}, {state}>"

    @property
    def closed(self) -> bool:
        """Whether this handle was closed."""
        return self._engine.closed

    def close(self) -> None:
        """Close this handle. Closing the last handle of a directory syncs all writes and releases
        the directory. Idempotent."""
        for server in list(self._servers):
            server.close()
        end_daemons_quietly()
        close_handle(self._engine)
        self._forget_handles(list(self._handles))

    def _check_open(self) -> None:
        self._engine.apply(())  # nothing, which an engine that may not be used refuses, too

    def _forget_handles(self, names: list[str]) -> None:
        with self._handles_lock:
            for name in names:
                self._handles.pop(name, None)

    def create_collection(
        self,
        name: str,
        schema: Schema | Mapping[str, Any] | None = None,
        *,
        consistency: Consistency | str | None = None,
        if_not_exists: bool = False,
    ) -> Collection:
        """Make a collection. Raises DuplicateKeyError when it exists, unless if_not_exists.

        schema: what its documents must be like, a Schema or its dict. An existing collection must
        have the same schema (SchemaError).
        """
        wanted = None if schema is None else schema_of(schema)
        level = self.config.default_consistency
        if consistency is not None:
            level = consistency_setting("consistency", consistency)
        if self._engine.create_collection(name, level.level, pack(first_metadata(wanted))):
            return self.collection(name)
        if not if_not_exists:
            raise DuplicateKeyError(f"there is a collection {name!r} already")
        collection = self.collection(name)
        if consistency is not None and collection.consistency is not level:
            raise ConsistencyError(
                f"collection {name!r} is {collection.consistency.value}, not {level.value}"
            )
        if wanted is not None and collection.schema != wanted:
            raise SchemaError(f"collection {name!r} has another schema; evolve changes it")
        return collection

    @overload
    def collection(self, name: str, type: None = None) -> Collection: ...
    @overload
    def collection(self, name: str, type: type[T]) -> TypedCollection[T]: ...
    def collection(self, name: str, type: Any = None) -> Any:
        """The collection's handle. Raises NotFoundError when there is none.

        type: a dataclass, pydantic model, msgspec Struct or TypedDict; documents are then instances
        of it.
        """
        if type is not None:
            return TypedCollection(self._handle(name), type)
        return self._handle(name)

    def _handle(self, name: str) -> Collection:
        before = self._handles.get(name) if isinstance(name, str) else None
        if before is not None and not before._dropped:
            return before
        handle: Collection = self._collection_type(self._engine, name)
        make_ready(handle)
        with self._handles_lock:
            known = self._handles.get(name)
            if known is not None and not known._dropped:
                return known
            self._handles[name] = handle
        return handle

    def __getitem__(self, name: str) -> Collection:
        return self.collection(name)

    def __contains__(self, name: object) -> bool:
        return name in self._engine.list_collections()

    def __iter__(self) -> Iterator[str]:
        return iter(self.list_collections())

    def drop_collection(self, name: str) -> None:
        """Drop a collection with its documents. Raises NotFoundError when there is none."""
        number = self.collection(name)._number
        dropped = self._engine.drop_collection(name)
        self._forget_handles([name])
        drop_index(self._engine, number)
        if self._servers or self.config.share:
            time.sleep(NAME_LEASE)
        if not dropped:
            self.collection(name)  # another dropped it first: raises

    def list_collections(self) -> list[str]:
        """Names of all collections, sorted."""
        return self._engine.list_collections()

    _ipython_key_completions_ = list_collections

    def batch(self, operations: Iterable[BatchOperation]) -> list[int]:
        """Apply all operations or none. Returns the new version of each; for a delete, 1 if the
        document was there."""
        return apply_batch(self, operations)

    def transaction(self) -> Transaction:
        """A serializable transaction, for a `with` block; ConflictError at its end: run again."""
        self._check_open()
        return Transaction(self)

    def transact(
        self,
        compare: Iterable[Compare | Mapping[str, Any]] = (),
        then: Iterable[BatchOperation] = (),
        otherwise: Iterable[BatchOperation] = (),
    ) -> TransactResult:
        """One atomic step: `then` when all comparisons hold, `otherwise` when one does not."""
        self._check_open()
        return transact(self, compare, then, otherwise)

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
        """Collection.compare_and_swap of the collection named."""
        return self.collection(collection).compare_and_swap(
            id, expected, value, expected_version, replace, ttl, consistency
        )

    def query(self, query: Query, *, consistency: Consistency | str | None = None) -> QueryResult:
        """Collection.find with the arguments in one object."""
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

    @property
    def cluster(self) -> Cluster:
        """The cluster that this node belongs to. Raises ConfigError if there is none."""
        raise ConfigError("this database is no node of a cluster: cluster=ClusterConfig(...)")

    def flush(self) -> None:
        """Return when every earlier write is on disk."""
        self._engine.flush()

    def refresh(self, timeout: float = 5.0) -> None:
        """With read_only: wait until this handle sees everything that any process has written so
        far. Raises UnavailableError when that takes longer than timeout seconds. Elsewhere it does
        nothing."""
        refresh(self._engine, seconds_setting("timeout", timeout))

    @property
    def owner(self) -> int | None:
        """The pid of the directory's owner; None if there is none or it is unknown."""
        return directory_owner(self._engine)[0]

    def compact(self) -> int:
        """Rewrite all files that hold garbage now. Returns the bytes given back. Compaction also
        runs by itself."""
        return self._engine.compact()

    def backup(
        self,
        file: str | os.PathLike[str],
        since: str | os.PathLike[str] | None = None,
        *,
        progress: Callable[[int], object] | None = None,
    ) -> BackupReport:
        """Write everything, as it is at one moment, to one file; others go on writing.

        since: an earlier backup, for one that holds only what changed. A file of that name is
        replaced when the new one is whole. progress: called with the count of documents so far.
        A `since` of another history gives a full backup; one of another database, BackupError.
        """
        return backup(self._engine, file, since, progress)

    memoize = memoize

    # Every method of Collection; tests/unit/api/test_mirrors.py sees that none is missing.
    get = _of(Collection.get)
    get_many = _of(Collection.get_many)
    insert = _of(Collection.insert)
    insert_many = _of(Collection.insert_many)
    add = _of(Collection.add)
    put = _of(Collection.put)
    put_many = _of(Collection.put_many)
    update = _of(Collection.update)
    replace = _of(Collection.replace)
    delete = _of(Collection.delete)
    delete_many = _of(Collection.delete_many)
    scan = _of(Collection.scan)
    count = _of(Collection.count)
    find = _of(Collection.find)
    find_one = _of(Collection.find_one)
    find_one_and_update = _of(Collection.find_one_and_update)
    find_one_and_delete = _of(Collection.find_one_and_delete)
    distinct = _of(Collection.distinct)
    _claim_nowait = _of(Collection._claim_nowait)
    explain = _of(Collection.explain)
    update_where = _of(Collection.update_where)
    delete_where = _of(Collection.delete_where)
    evolve = _of(Collection.evolve)
    aggregate = _of(Collection.aggregate)
    keys = _of(Collection.keys)
    values = _of(Collection.values)
    items = _of(Collection.items)
    pop = _of(Collection.pop)
    popitem = _of(Collection.popitem)
    setdefault = _of(Collection.setdefault)
    clear = _of(Collection.clear)
    watch = _of(Collection.watch)
    create_index = _of(Collection.create_index)
    drop_index = _of(Collection.drop_index)

    def indexes(self, collection: str) -> list[IndexInfo]:
        """Collection.indexes of the collection named."""
        return self.collection(collection).indexes

    search = _of(Collection.search)
    column = _of(Collection.column)
    to_arrow = _of(Collection.to_arrow)
    to_pandas = _of(Collection.to_pandas)
    put_arrow = _of(Collection.put_arrow)


def _opens(make_config: Callable[P, Config]) -> Callable[P, VelocityDB]:
    @functools.wraps(make_config)
    def open(*args: P.args, **kwargs: P.kwargs) -> VelocityDB:
        return VelocityDB(make_config(*args, **kwargs))

    return open


open = _opens(Config)
open.__name__ = open.__qualname__ = "open"
open.__module__ = __name__
open.__doc__ = f"Open a database: VelocityDB(Config(...)).\n\n{inspect.getdoc(Config) or ''}"
