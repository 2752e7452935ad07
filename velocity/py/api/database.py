"""VelocityDB: an open database on any Backend.

It caches one entry for each collection, and has every method of Collection with the collection's
name as the first argument.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from datetime import timedelta
from functools import partial
from typing import TYPE_CHECKING, Any, Concatenate, Unpack, cast, overload

from velocity._core.engine import CASResult, QueryResult, begin_transaction
from velocity._core.errors import (
    ConfigError,
    ConflictError,
    ConsistencyError,
    DuplicateKeyError,
    NotFoundError,
    PermissionDeniedError,
    QueryError,
    SchemaError,
    StorageError,
)
from velocity._core.foreign import Fields, TimeToLive
from velocity._core.limits import within
from velocity._core.suggestions import similar
from velocity._core.usage import advisory
from velocity.py.api.backend import Backend, Capabilities, backend_for_config, create_collection
from velocity.py.api.checks.usage import note_schema
from velocity.py.api.collection import Collection
from velocity.py.api.handles import CollectionEntries, ProxyCollection, Tracer
from velocity.py.api.memoized.decorator import memoize
from velocity.py.api.methods import METHODS, Call, Method, Timeout, intercepted
from velocity.py.api.signatures import Described, GetByName, NamedMethod, PopByName
from velocity.py.config.settings import (
    Config,
    Retired,
    check_retired,
    consistency_setting,
    flag_setting,
    seconds_setting,
)
from velocity.py.config.values import QUEUE_ATTEMPTS, QUEUE_KEEP, QUEUE_LEASE
from velocity.py.records.enums import Consistency
from velocity.py.runtime.deferred import Deferred

if TYPE_CHECKING:
    from velocity.py.api.cluster import Cluster
    from velocity.py.api.queue.lock import Lock
    from velocity.py.api.queue.queue import Queue
    from velocity.py.api.reads import snapshot
    from velocity.py.api.reads.snapshot import Snapshot
    from velocity.py.api.schemes import ConnectOptions
    from velocity.py.api.transactions import transaction
    from velocity.py.api.transactions.transaction import Transaction
    from velocity.py.api.typed.collection import TypedCollection
    from velocity.py.api.writes import outcomes
    from velocity.py.backup.create import BackupReport
    from velocity.py.monitoring.metrics import Metrics
    from velocity.py.records.index_info import IndexInfo
    from velocity.py.records.operation import BatchOperation
    from velocity.py.records.query import Query
    from velocity.py.records.results import CASRequest, Compare, Health, Stats, TransactResult
    from velocity.py.schema.definition import Schema
else:
    outcomes = Deferred(globals(), "velocity.py.api.writes.outcomes")
    snapshot = Deferred(globals(), "velocity.py.api.reads.snapshot")
    transaction = Deferred(globals(), "velocity.py.api.transactions.transaction")


SUGGESTIONS_MAX = 100  # with more collections than this, a failed lookup suggests no name


def _by_name[**P, T](
    method: Callable[Concatenate[Collection, P], T],
) -> NamedMethod[VelocityDB, P, T]:
    """Wrap a method of Collection as a database method that takes the collection's name first."""
    name = method.__name__

    def call(self: VelocityDB, collection: str, *args: P.args, **kwargs: P.kwargs) -> T:
        result: T = getattr(self.collection(collection), name)(*args, **kwargs)
        return result

    call.__name__, call.__qualname__ = name, f"VelocityDB.{name}"
    text = method.__doc__ or ""
    text = text.replace("\n" + text[len(text.rstrip(" ")) :], "\n")  # as getdoc, but faster
    call.__doc__ = f"Call `Collection.{name}` on the named collection.\n\n{text}".rstrip()
    vars(call)["__wrapped__"] = Described(method, first=("self", "collection"))
    return call  # type: ignore[return-value]


class VelocityDB:
    """An open database, as returned by `velocity.open` and `velocity.connect`.

    `db["users"]` returns a `Collection`, `"users" in db` tests whether it exists, and iteration
    yields the names of all collections. Every method of `Collection` is also available here, with
    the collection's name as the first argument: `db.get("users", "ada")`.

    All methods are thread-safe. Call `close` when you are done, or use the database in a `with`
    block.

    Args:
        config: The settings. None opens an in-memory database with the default settings.
        backend: An open `Backend` to use instead of `config`. Closing the database closes it.
        tracing: Emit an OpenTelemetry span for each call.
    """

    _connected_to: tuple[tuple[str, ...], ConnectOptions] | None = None  # by `connect`

    def __init__(
        self,
        config: Config | None = None,
        *,
        backend: Backend | None = None,
        tracing: bool = False,
    ) -> None:
        if backend is not None and config is not None:
            raise ConfigError("pass either a config or a backend, not both")
        if config is None:
            config = Config()
        if not isinstance(config, Config):
            raise ConfigError(f"config must be a Config, got {type(config).__name__}")
        self._tracer = Tracer() if tracing or config.tracing else None
        if ":/" in (data_dir := os.fspath(config.data_dir or "")):
            from velocity.py.api.schemes import reject_url

            reject_url(data_dir)
        self._opened = backend_for_config(config) if backend is None else backend
        self._intercepts = self._tracer is not None or _may_intercept(type(self._opened))
        # A cluster node wraps its own backends, and there a failed lookup is routine.
        self._suggests_names = backend is None
        self._entries = CollectionEntries()
        self._handles = self._entries.handles
        # Transactions in the core use the cached handles directly.
        self._transaction_engine = None
        if self._tracer is None and type(self).collection is VelocityDB.collection:
            self._transaction_engine = getattr(self._opened, "transaction_engine", None)

    def __enter__(self) -> VelocityDB:
        self._check_open()
        return self

    def __exit__(self, *exception: object) -> None:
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
        return self._backend.config

    @property
    def capabilities(self) -> Capabilities:
        """The optional features that this database's backend supports."""
        return self._backend.capabilities

    @property
    def closed(self) -> bool:
        """Whether this handle has been closed."""
        return self._backend.closed

    def close(self) -> None:
        """Close this handle. Calling it again does nothing.

        Closing the last handle of a data directory syncs all writes and releases the directory.
        Closing a client leaves the database open on its server.
        """
        self._entries.close()
        self._backend.close()
        self._entries.close()  # those of concurrent lookups

    # --- collections ---

    @overload
    def create_collection(
        self,
        name: str,
        schema: Schema | Mapping[str, Any] | None = None,
        *,
        consistency: Consistency | str | None = None,
        if_not_exists: bool = False,
        shard: bool = True,
        type: None = None,
        **retired: Unpack[Retired],
    ) -> Collection: ...
    @overload
    def create_collection[T](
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
    ) -> TypedCollection[T]: ...
    @intercepted
    def create_collection(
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
        """Create a collection and return it.

        Args:
            name: The name of the collection.
            schema: A `Schema` that all documents must satisfy, or its dict form, such as
                `{"fields": {"name": "string"}}`. A dict without `fields` validates nothing. None
                allows any fields.
            consistency: The collection's consistency level, which cannot be changed later. None
                selects the database's `default_consistency`, or without one `"strong"` in a cluster
                and `"local"` elsewhere.
            if_not_exists: Return the collection if it already exists, instead of raising an error.
            shard: On a sharded MongoDB, spread the documents over all shards. False keeps them on
                one, which suits queues. Other backends record False for `velocity.copy`, also in
                an existing collection. One that is already spread stays so, with a warning.
            type: Return a `TypedCollection` of this class, as `collection` does. The class is not
                stored, and implies no schema.
            id_field: The class's id field, as for `collection`.
            version_field: The class's version field, as for `collection`.
            revision_field: The class's revision field, as for `collection`.
            **retired: Options of earlier releases, which have no effect.

        Raises:
            DuplicateKeyError: The collection exists, and `if_not_exists` is False.
            SchemaError: The name or the schema is invalid, or `schema` differs from that of the
                existing collection.
            ConsistencyError: `consistency` differs from the level of the existing collection.
        """
        check_retired(retired, "create_collection")
        typed = self._typing(type, id_field, version_field, revision_field)
        return typed(self._create(name, schema, consistency, if_not_exists, shard))

    def _create_legacy(
        self,
        name: str,
        schema: Any = None,
        *,
        consistency: Any = None,
        if_not_exists: bool = False,
        shard: bool = True,
    ) -> Collection:
        """Like `create_collection`, for the documents of a collection of an earlier release."""
        return self._create(name, schema, consistency, if_not_exists, shard, is_legacy=True)

    def _create(
        self,
        name: str,
        schema: Any,
        consistency: Any,
        if_not_exists: bool,
        shard: bool,
        is_legacy: bool = False,
    ) -> Collection:
        requested = None
        if schema is not None:
            from velocity.py.schema.definition import schema_of

            requested = schema_of(schema)
        level = None if consistency is None else consistency_setting("consistency", consistency)
        shard = flag_setting("shard", shard)
        if create_collection(self._backend, name, requested, level, shard, is_legacy):
            with outcomes.finishing("The collection was created"):
                self._refresh_handle(name)
                return self.collection(name)
        if not if_not_exists:
            raise DuplicateKeyError(
                f"collection {name!r} already exists",
                code="collection_exists",
                remedy="Pass if_not_exists=True to reuse it",
            )
        collection = self._refresh_handle(name)
        if level is not None and collection.consistency is not level:
            raise ConsistencyError(
                f"collection {name!r} already exists with consistency level "
                f"{collection.consistency.value!r}, not {level.value!r}"
            )
        if requested is not None and not requested._has_rules_of(collection.schema):
            raise SchemaError(
                f"collection {name!r} already exists with a different schema",
                remedy="Use evolve() to change it"
                + (", or migrate_types() for decimals and dates" if collection._is_legacy else ""),
            )
        if not shard:
            # The collection is usable without the record, which a later call can add.
            with suppress(PermissionDeniedError, StorageError):
                if (handle := self._handle(name)).shard:
                    handle._backend.mark_unsharded(handle)
        return self.collection(name)

    def _typing(self, model: Any, *names: Any) -> Callable[[Collection], Any]:
        """Check these arguments, and return a function that applies them to a handle."""
        if model is None:
            if any(each is not None for each in names):
                raise SchemaError("revision_field, id_field and version_field require type")
            return lambda handle: handle
        from velocity.py.api.typed.collection import TypedCollection
        from velocity.py.schema.binding import binding_of

        binding = binding_of(model, names, self._backend.default)
        return lambda handle: TypedCollection(handle, binding)

    @overload
    def collection(self, name: str, type: None = None) -> Collection: ...
    @overload
    def collection[T](
        self,
        name: str,
        type: type[T],
        *,
        id_field: str | None = None,
        version_field: str | None = None,
        revision_field: str | None = None,
    ) -> TypedCollection[T]: ...
    def collection(
        self,
        name: str,
        type: Any = None,
        *,
        id_field: str | None = None,
        version_field: str | None = None,
        revision_field: str | None = None,
    ) -> Any:
        """Return an existing collection. `db[name]` is short for `db.collection(name)`.

        Args:
            name: The name of the collection.
            type: A dataclass, Pydantic model, msgspec `Struct` or `TypedDict` to use for the
                documents.
            id_field: The attribute of `type` that holds the document's id. By default, that with
                the name or alias `_id`, if there is one.
            version_field: The attribute that reads set to the document's version. By default, that
                with the name or alias `_version`, if there is one.
            revision_field: The attribute that reads set to the document's revision, a string.

        Returns:
            A `Collection`, or a `TypedCollection` if `type` is given.

        Raises:
            NotFoundError: The collection does not exist.
        """
        handle = self._handles.get(name) if isinstance(name, str) else None
        if handle is None or handle._stale:
            handle = self._refresh_handle(name)
        if type is None and id_field is None and version_field is None and revision_field is None:
            return handle
        return self._typing(type, id_field, version_field, revision_field)(handle)

    def __getitem__(self, name: str) -> Collection:
        return self.collection(name)

    def _handle(self, name: str) -> Collection:
        """The handle that the backend's primitives take, which is never a proxy."""
        handle = self.collection(name)  # a subclass may override it
        while type(handle) is ProxyCollection:
            handle = handle._inner
        return handle

    def _refresh_handle(self, name: str) -> Collection:
        """Get a handle from the backend. Keep the cached one if it is for the same collection."""
        try:
            return self._entries.refresh(name, lambda: self._look_up(name))
        except NotFoundError as error:
            self._suggest_name(error, name)
            raise

    def _look_up(self, name: str) -> Collection:
        handle = self._backend.collection(name)
        with advisory():
            note_schema(handle, handle._known_schema())
        return self._traced(handle)

    def _traced(self, handle: Collection) -> Collection:
        return handle if self._tracer is None else ProxyCollection(handle, self._tracer.trace)

    def _suggest_name(self, error: NotFoundError, name: str) -> None:
        """Add the nearest collection name to the error, unless a server has done so."""
        if not self._suggests_names or error.suggestions:
            return
        with advisory():
            names = self._backend.list_collections()
            if len(names) <= SUGGESTIONS_MAX:
                error.amend(suggestions=similar(name, names))

    def __contains__(self, name: object) -> bool:
        return name in self.list_collections()

    def __iter__(self) -> Iterator[str]:
        return iter(self.list_collections())

    @intercepted
    def rename_collection(self, name: str, new_name: str) -> None:
        """Rename a collection atomically, without copying its documents or rebuilding its indexes.

        Its existing handles and change streams raise `NotFoundError` afterwards, as after a drop.
        The call waits for a concurrent change of the schema or the indexes.

        Args:
            name: The name of the collection.
            new_name: Its new name.

        Raises:
            NotFoundError: The collection does not exist.
            DuplicateKeyError: A collection named `new_name` exists.
            SchemaError: The new name is invalid.
            ConsistencyError: It is an eventual collection of a cluster.
        """
        with self._freeing(name):
            if not self._backend.rename_collection(name, new_name):
                raise DuplicateKeyError(
                    f"cannot rename {name!r}: collection {new_name!r} already exists",
                    code="collection_exists",
                )
        self._entries.invalidate(new_name)

    @intercepted
    def drop_collection(self, name: str) -> None:
        """Drop a collection with all its documents and indexes.

        Args:
            name: The name of the collection.

        Raises:
            NotFoundError: The collection does not exist.
        """
        with self._freeing(name):
            self._backend.drop_collection(name)

    @contextmanager
    def _freeing(self, name: str) -> Iterator[None]:
        """Enclose a call after which no collection has this name."""
        entry = self._entries.get(name)
        try:
            yield
        except NotFoundError as error:
            self._entries.discard(name, entry)
            error.amend(remedy=None)  # which is to create the collection
            self._suggest_name(error, name)
            raise
        finally:
            self._entries.invalidate(name)  # the outcome may be unknown
        self._entries.discard(name, entry)

    def list_collections(self) -> list[str]:
        """Return the names of all collections, sorted."""
        return self._backend.list_collections()

    _ipython_key_completions_ = list_collections

    # --- batches and transactions ---

    @intercepted
    def batch(self, operations: Iterable[BatchOperation], *, timeout: Timeout = None) -> list[int]:
        """Apply several writes atomically, in one or more collections.

        If an operation fails, nothing is written.

        Args:
            operations: The writes, in order. Each one sees the effects of the earlier ones.
            timeout: The time limit of this call, in seconds. None means no limit.

        Returns:
            One integer per operation: the document's new version; for a delete, 1 if the document
            existed and otherwise 0; for an operation with a filter, the number of documents
            affected.

        Raises:
            QueryError: An operation is invalid. The message gives its position, counting from 0.
            DuplicateKeyError: The id of an insert already exists.
            NotFoundError: A collection, or a document to update or replace, does not exist.
        """
        from velocity.py.api.transactions.batch import apply_batch

        return apply_batch(self, operations)

    def snapshot(self) -> Snapshot:
        """Open a read-only view of the current state of all collections, for a `with` block.

        All reads through it see the same state, which includes every acknowledged write and no
        part of a later one. It copies nothing, and does not block writers. In a cluster, it has
        the quorum and strong collections.

        Raises:
            ConfigError: The backend or the server does not support snapshots.
            UnavailableError: The client or its server has too many open snapshots, or the cluster
                has no majority.
        """
        return snapshot.Snapshot(self, self._opened.current().snapshot())

    def transaction(self) -> Transaction:
        """Begin a serializable transaction, for use in a `with` block.

        The transaction commits when the block ends. If the commit raises `ConflictError`, nothing
        was written, and the block can be retried. `run_transaction` does that.
        """
        kind = transaction.DirectTransaction
        begun = begin_transaction(kind, self, self._transaction_engine, self._handles)
        if begun is not None:
            return begun
        if not self._intercepts:
            return self._begin()
        result: Transaction = self._intercept(METHODS["transaction"], VelocityDB._begin, (), {})
        return result

    def _begin(self) -> Transaction:
        self._check_open()
        return transaction.Transaction(self)

    def run_transaction[T](
        self,
        function: Callable[[Transaction], T],
        *,
        max_attempts: int | None = None,
        timeout: Timeout = 30,
    ) -> T:
        """Call a function with a new transaction, commit it, and retry both after a conflict.

        The wait between attempts is random, and its limit doubles up to 0.1 seconds. If the
        function raises an exception, the transaction is rolled back. The exception propagates,
        unless the function's reads were outdated, which counts as a conflict.

        An attempt that conflicts without having written is repeated on a snapshot, even after the
        timeout. So a function that only reads normally finishes in its second call.

        Args:
            function: Receives the transaction. It may be called several times, so it must have no
                other side effects.
            max_attempts: The maximum number of calls of the function. None means no limit.
            timeout: Seconds after which no further attempt begins. None means no limit.

        Returns:
            The result of the call whose transaction was committed.

        Raises:
            ConflictError: The last attempt conflicted, or the lease of a job that it completes was
                lost. Nothing was written.
        """
        from velocity.py.api.transactions.retries import Retries, check_finished

        retries = Retries(max_attempts, timeout)
        while True:
            prepared = retries.prepared
            tx = prepared or self.transaction()
            try:
                with tx:
                    try:
                        return check_finished(function(tx))
                    except Exception:
                        retries.function_failed(tx)
                        raise
            except ConflictError:
                if (delay := retries.delay(tx)) is None:
                    raise
            finally:
                if prepared is not None:
                    prepared._release()
            time.sleep(delay)

    @intercepted
    def transact(
        self,
        compare: Iterable[Compare | Mapping[str, Any]] = (),
        then: Iterable[BatchOperation] = (),
        otherwise: Iterable[BatchOperation] = (),
        *,
        timeout: Timeout = None,
    ) -> TransactResult:
        """Atomically evaluate conditions and apply one of two lists of operations.

        Unlike `transaction`, this call retries automatically after a conflict.

        Args:
            compare: The conditions, as `Compare` objects or dicts with the same keys.
            then: The operations to apply if all conditions hold.
            otherwise: The operations to apply if any condition fails.
            timeout: The time limit of this call, in seconds. None means no limit.

        Returns:
            Whether the conditions held, and the result of each operation that was applied.

        Raises:
            QueryError: A condition or an operation is invalid.
        """
        from velocity.py.api.transactions.batch import transact

        self._check_open()
        return transact(self, compare, then, otherwise)

    def query(
        self, query: Query, *, consistency: Consistency | str | None = None, timeout: Timeout = None
    ) -> QueryResult:
        """Run `Collection.find` with the arguments in a `Query` object.

        Args:
            query: The name of the collection and the arguments of `find`.
            consistency: The consistency level of this read: the collection's (the default) or a
                weaker one.
            timeout: The time limit of this call, in seconds. None means no limit.
        """
        from velocity.py.records.query import Query

        if not isinstance(query, Query):
            raise QueryError(f"query must be a Query, got {type(query).__name__}")
        return within(
            timeout,
            self.collection(query.collection).find,
            query.filter,
            sort=query.sort,
            limit=query.limit,
            offset=query.offset,
            fields=query.fields,
            consistency=consistency,
        )

    memoize = memoize
    """Decorator that caches a function's results. It accepts `ttl`, `collection` and `key`."""

    # --- queues and locks ---

    def queue[Body = Any](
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
    ) -> Queue[Body]:
        """Return a job queue, and create it if it does not exist.

        `lease`, `max_attempts` and `keep` apply to the jobs that are claimed through the returned
        object. Without them, the settings of `Queue.configure` apply, or else 30, 5 and 0.

        Args:
            name: The name of the queue, and of the collection that stores its jobs.
            type: The class of the bodies, as for a typed collection. None stores them as they are.
            lease: Seconds after which the job of a dead worker is ready again.
            max_attempts: The number of attempts after which a job is dead. None means no limit.
            keep: Seconds for which a done job stays, with its result. None keeps it forever.
            consistency: The consistency level of a new queue. None selects `"strong"`.
            create: Create the queue if it does not exist.
            **retired: Options of earlier releases, which have no effect.

        Raises:
            NotFoundError: The queue does not exist, and `create` is False.
            ConfigError: An argument is invalid, the name is that of another collection with
                documents, or the database evicts documents.
            ConsistencyError: The level is `"eventual"`, or differs from that of the existing queue.
        """
        from velocity.py.api.queue.catalog import open_queue

        check_retired(retired, "queue")
        return open_queue(self, name, lease, max_attempts, keep, consistency, create, type)

    def list_queues(self) -> list[str]:
        """Return the names of all queues, sorted."""
        from velocity.py.api.queue.catalog import list_queues

        return list_queues(self)

    def lock(self, name: str, *, lease: float | timedelta = 30) -> Lock:
        """Return a lock that all users of the database share, without acquiring it.

        Args:
            name: The name of the lock, of up to 255 bytes.
            lease: Seconds after which the lock of a dead holder is free again.
        """
        from velocity.py.api.queue.lock import Lock

        return Lock(self, name, lease)

    # --- administration ---

    @property
    def cluster(self) -> Cluster:
        """The status and membership of the cluster that this database belongs to.

        Raises:
            ConfigError: The database is not part of a cluster.
        """
        return self._backend.admin.cluster()

    @property
    def owner(self) -> int | None:
        """The process id of the data directory's owner, or None if it has none or is unknown."""
        return self._backend.admin.owner()

    @intercepted
    def flush(self) -> None:
        """Wait until all earlier writes are synced to disk."""
        self._backend.admin.flush()

    def refresh(self, timeout: float = 5.0) -> None:
        """Wait until a read-only database sees everything that has been written so far.

        This does nothing unless the database was opened with `read_only=True`.

        Args:
            timeout: The maximum time to wait, in seconds.

        Raises:
            UnavailableError: The timeout expired.
        """
        self._backend.admin.refresh(seconds_setting("timeout", timeout))

    @intercepted
    def compact(self) -> int:
        """Remove all garbage from the log, compress it, and return the number of bytes reclaimed.

        This discards the history for `watch(since=...)`, except for changes that an open stream has
        yet to read. Other deleted documents are erased from the files. Compaction also runs
        automatically in the background.
        """
        return self._backend.admin.compact()

    @intercepted
    def backup(
        self,
        file: str | os.PathLike[str],
        since: str | os.PathLike[str] | None = None,
        *,
        progress: Callable[[int], object] | None = None,
    ) -> BackupReport:
        """Write a consistent snapshot of the database to a file, while writes continue.

        Args:
            file: The path of the backup. An existing backup is replaced only when the new one is
                complete.
            since: The path of an earlier backup on which to base an incremental backup. If the
                database's history has diverged from that backup, a full backup is written instead.
            progress: A function that is called with the number of documents written so far.

        Returns:
            A report that describes the backup.

        Raises:
            BackupError: `file` has data other than a backup, or `since` is a backup of a
                different database or lacks an earlier backup of its chain.
        """
        return self._backend.admin.backup(file, since, progress)

    def stats(self) -> Stats:
        """Return statistics on documents, memory, disk, the cache and the write-ahead log."""
        return self._backend.admin.stats()

    def health(self) -> Health:
        """Run the health checks and return their results. New warnings are logged."""
        return self._backend.admin.health()

    def calls(self) -> dict[str, dict[str, Any]]:
        """Return call counts and latency histograms, by kind of call.

        Counting starts with the first call of this method or of `metrics`. The kind `"sync"`
        describes the syncs of the write-ahead log. Each kind has a dict with these keys:

        - `count`: the number of calls.
        - `seconds`: the total duration of the calls that were timed.
        - `times`: a histogram of those calls. The upper bounds of its buckets start at 256 ns and
          double.
        """
        return self._backend.admin.calls()

    def slow_queries(self) -> list[dict[str, Any]]:
        """Return the most recent queries that took at least `slow_query` seconds, newest first."""
        return self._backend.admin.slow_queries()

    def metrics(self) -> Metrics:
        """Return a collector of the database's metrics, for a `prometheus_client` registry."""
        from velocity.py.monitoring.metrics import Metrics

        return Metrics(self)

    # --- the methods of Collection ---

    get = cast(GetByName, _by_name(Collection.get))
    """Return a document by its id. See `Collection.get`."""
    get_many = _by_name(Collection.get_many)
    """Return several documents by their ids. See `Collection.get_many`."""
    insert = _by_name(Collection.insert)
    """Insert a new document. See `Collection.insert`."""
    insert_many = _by_name(Collection.insert_many)
    """Insert several documents atomically. See `Collection.insert_many`."""
    add = _by_name(Collection.add)
    """Insert a document under a generated id. See `Collection.add`."""
    add_many = _by_name(Collection.add_many)
    """Insert several documents under generated ids. See `Collection.add_many`."""
    put = _by_name(Collection.put)
    """Insert or replace a document. See `Collection.put`."""
    put_many = _by_name(Collection.put_many)
    """Insert or replace several documents atomically. See `Collection.put_many`."""
    update = _by_name(Collection.update)
    """Change fields of a document. See `Collection.update`."""
    replace = _by_name(Collection.replace)
    """Replace all fields of an existing document. See `Collection.replace`."""
    delete = _by_name(Collection.delete)
    """Delete a document. See `Collection.delete`."""
    delete_many = _by_name(Collection.delete_many)
    """Delete several documents atomically. See `Collection.delete_many`."""
    scan = _by_name(Collection.scan)
    """Iterate over documents in id order. See `Collection.scan`."""
    count = _by_name(Collection.count)
    """Count the documents that match a filter. See `Collection.count`."""
    find = _by_name(Collection.find)
    """Return the documents that match a filter. See `Collection.find`."""
    find_one = _by_name(Collection.find_one)
    """Return the first matching document, or None. See `Collection.find_one`."""
    find_one_and_update = _by_name(Collection.find_one_and_update)
    """Atomically update and return the first match. See `Collection.find_one_and_update`."""
    find_one_and_delete = _by_name(Collection.find_one_and_delete)
    """Atomically delete and return the first match. See `Collection.find_one_and_delete`."""
    distinct = _by_name(Collection.distinct)
    """Return the distinct values of a field. See `Collection.distinct`."""
    explain = _by_name(Collection.explain)
    """Run a query and report its plan. See `Collection.explain`."""
    update_where = _by_name(Collection.update_where)
    """Atomically update all matching documents. See `Collection.update_where`."""
    delete_where = _by_name(Collection.delete_where)
    """Atomically delete all matching documents. See `Collection.delete_where`."""
    migrate_types = _by_name(Collection.migrate_types)
    """Convert to native types, and return a new handle. See `Collection.migrate_types`."""
    evolve = _by_name(Collection.evolve)
    """Change the collection's schema. See `Collection.evolve`."""
    aggregate = _by_name(Collection.aggregate)
    """Run an aggregation pipeline. See `Collection.aggregate`."""
    cursor = _by_name(Collection.cursor)
    """Iterate over the documents that match a filter. See `Collection.cursor`."""
    aggregate_cursor = _by_name(Collection.aggregate_cursor)
    """Iterate over the results of a pipeline. See `Collection.aggregate_cursor`."""
    keys = _by_name(Collection.keys)
    """Return a view of the ids. See `Collection.keys`."""
    values = _by_name(Collection.values)
    """Return a view of the documents. See `Collection.values`."""
    items = _by_name(Collection.items)
    """Return a view of the `(id, document)` pairs. See `Collection.items`."""
    pop = cast(PopByName, _by_name(Collection.pop))
    """Atomically delete a document and return it. See `Collection.pop`."""
    popitem = _by_name(Collection.popitem)
    """Atomically delete and return an arbitrary document. See `Collection.popitem`."""
    setdefault = _by_name(Collection.setdefault)
    """Return a document, inserting it if it is missing. See `Collection.setdefault`."""
    clear = _by_name(Collection.clear)
    """Delete all documents of the collection. See `Collection.clear`."""
    watch = _by_name(Collection.watch)
    """Open a change stream. See `Collection.watch`."""
    create_index = _by_name(Collection.create_index)
    """Build an index on one or more fields. See `Collection.create_index`."""
    drop_index = _by_name(Collection.drop_index)
    """Drop an index. See `Collection.drop_index`."""
    search = _by_name(Collection.search)
    """Run a full-text search. See `Collection.search`."""
    column = _by_name(Collection.column)
    """Return one field as a NumPy array. See `Collection.column`."""
    to_arrow = _by_name(Collection.to_arrow)
    """Return documents as a `pyarrow.Table`. See `Collection.to_arrow`."""
    to_pandas = _by_name(Collection.to_pandas)
    """Return documents as a `pandas.DataFrame`. See `Collection.to_pandas`."""
    import_file = _by_name(Collection.import_file)
    """Store the documents of a file. See `Collection.import_file`."""
    put_arrow = _by_name(Collection.put_arrow)
    """Store one document for each row of a table. See `Collection.put_arrow`."""
    export_file = _by_name(Collection.export_file)
    """Write documents to a file. See `Collection.export_file`."""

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
        *,
        expected_revision: str | None = None,
    ) -> CASResult:
        """Write a document if it is as expected. See `Collection.compare_and_swap`."""
        swap = self.collection(collection).compare_and_swap
        if expected_revision is not None:  # a subclass may not accept the argument
            swap = partial(swap, expected_revision=expected_revision)
        return swap(id, expected, value, expected_version, replace, ttl, consistency)

    def indexes(self, collection: str) -> list[IndexInfo]:
        """Return the indexes of the named collection. See `Collection.indexes`."""
        return self.collection(collection).indexes


def _may_intercept(backend: type[Backend]) -> bool:
    """Without these two overrides, calls can skip the cost of Backend.intercept."""
    return backend.intercept is not Backend.intercept or backend.current is not Backend.current
