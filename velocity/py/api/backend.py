"""Backend: the interface between the public handles and whatever stores the documents.

VelocityDB, Collection and Transaction check arguments and implement the query and update languages
on these primitives. docs/guides/storage-backends.md explains how to write a backend.
"""

from __future__ import annotations

import os
from abc import abstractmethod
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from typing import TYPE_CHECKING, Any, Literal, Protocol, get_args

from velocity._core.document import Document
from velocity._core.errors import ConfigError
from velocity._core.foreign import Default, Fields, TimeToLive
from velocity.py.api import registry
from velocity.py.api.methods import Call
from velocity.py.config.settings import Config
from velocity.py.records.enums import Consistency
from velocity.py.records.frozen import frozen_dataclass

if TYPE_CHECKING:
    from velocity.py.api.cluster import Cluster
    from velocity.py.api.collection import Collection
    from velocity.py.api.reads.watch import Watch
    from velocity.py.api.transactions.locking_transaction import ReadLock
    from velocity.py.backup.create import BackupReport
    from velocity.py.records.change_event import ChangeEvent
    from velocity.py.records.index_info import IndexDefinition, IndexInfo
    from velocity.py.records.results import Health, Stats
    from velocity.py.schema.definition import Schema

OpKind = Literal[
    "put", "insert", "replace", "delete", "update", "rewrite", "edit", "restore", "merge",
    "replace_if_present", "delete_if_present", "update_if_present", "rewrite_if_present",
    "edit_if_present", "check", "unchanged", "unwritten",
]  # fmt: skip
SEARCH_CONDITIONS: tuple[OpKind, ...] = ("unchanged", "unwritten")  # on the change count
CONDITIONS: tuple[OpKind, ...] = ("check", *SEARCH_CONDITIONS)  # these write nothing
IF_PRESENT: dict[OpKind, OpKind] = {
    kind.removesuffix("_if_present"): kind for kind in get_args(OpKind) if "_if_present" in kind
}

Op = tuple[OpKind, "Collection", str | None, Fields | None, TimeToLive | None, int | None]
"""One condition or write of `Backend.apply`: `(kind, collection, id, fields, ttl, expected)`.

`expected` is the commit timestamp that the document must have before the batch, 0 if it must not
exist, or None for no condition. The kinds are:

- `"put"`, `"insert"` (the document must not exist), `"replace"` (it must exist) and `"delete"`.
- `"update"`: merge the fields into an existing document. It keeps its expiry unless `ttl` is given.
- `"rewrite"`: like `"replace"`, but the document keeps its expiry unless `ttl` is given.
- `"update_if_present"`, and likewise for rewrite, replace and delete: skipped if the document no
  longer exists.
- `"check"`: test `expected` and write nothing.
- `"unchanged"`: the id is None, and `expected` is the `change_count` that the collection must have.
- `"unwritten"`: like `"unchanged"`, but expiry and eviction do not count as changes.
- `"edit"`, `"restore"` and `"merge"`: internal to the embedded engine.
"""


@frozen_dataclass
class Capabilities:
    """The optional features that a database supports, as returned by `db.capabilities`.

    Attributes:
        writable: Writes are accepted.
        atomic: Transactions and atomic read-modify-write calls, such as `compare_and_swap` and
            `find_one_and_update`, are supported.
        queries_in_transactions: A transaction may call `scan`, `find` and `count`.
        unique_indexes: Indexes and schema fields may be unique.
        explain: `Collection.explain` is supported.
        watch: `Collection.watch` is supported.
        search: `Collection.search` is supported.
        backup: `VelocityDB.backup` is supported.
        change_count: `Collection.change_count` is supported.
        long_batches: A batch has no time limit. Otherwise a large one can fail, especially if
            other clients keep writing its documents.
        native_types: Documents may have `Decimal`, `date` and naive `datetime` values.
        snapshots: `VelocityDB.snapshot` is supported.
        reads_may_wait: A read by id may block, so `velocity.aio` runs it in a thread.
        writes_may_wait: A write by id may block, so `velocity.aio` runs it in a thread.
    """

    writable: bool = True
    atomic: bool = True
    queries_in_transactions: bool = True
    unique_indexes: bool = True
    explain: bool = True
    watch: bool = True
    search: bool = True
    backup: bool = True
    reads_may_wait: bool = True
    writes_may_wait: bool = True
    change_count: bool = True
    long_batches: bool = True
    native_types: bool = False
    snapshots: bool = False


def unsupported(feature: str) -> ConfigError:
    """Return the error to raise for a feature that a backend does not support.

    Args:
        feature: The name of the feature, for the message.
    """
    return ConfigError(f"this database's backend does not support {feature}")


class DocumentScan(Iterator[Any], Protocol):
    """An iterator over the documents in an id range, or over their ids."""

    def next_nowait(self) -> Any:
        """Return the next item if it is available without I/O, and otherwise None."""


class BackendSnapshot(Protocol):
    """One committed state of a database, as returned by `Backend.snapshot`.

    It must be thread-safe, and close itself when neither it nor one of its handles is referenced.
    """

    @property
    def closed(self) -> bool:
        """Whether the snapshot or its database has been closed."""

    def close(self) -> None:
        """Release the state, so that reads raise `DatabaseClosedError`. It must be idempotent."""

    def list_collections(self) -> list[str]:
        """Return the names that the collections had, sorted."""

    def collection(self, name: str) -> Collection:
        """Return a handle that reads this state, and whose writes raise `ReadOnlyError`.

        Args:
            name: The name that the collection had.

        Raises:
            NotFoundError: The collection did not exist.
        """


class Admin:
    """The monitoring and maintenance calls of a backend.

    The default implementations suit a backend that leaves both to its underlying storage.
    """

    def stats(self) -> Stats:
        """Implement `VelocityDB.stats`. By default, all counters are 0."""
        from velocity.py.records.results import Stats

        return Stats()

    def health(self) -> Health:
        """Implement `VelocityDB.health`. By default, there are no checks."""
        from velocity.py.records.results import Health

        return Health.of({})

    def calls(self) -> dict[str, dict[str, Any]]:
        """Implement `VelocityDB.calls`. By default, the result is empty."""
        return {}

    def slow_queries(self) -> list[dict[str, Any]]:
        """Implement `VelocityDB.slow_queries`. By default, the result is empty."""
        return []

    def flush(self) -> None:
        """Implement `VelocityDB.flush`. By default, it does nothing."""

    def compact(self) -> int:
        """Implement `VelocityDB.compact`. By default, it does nothing and returns 0."""
        return 0

    def refresh(self, timeout: float) -> None:
        """Implement `VelocityDB.refresh`. By default, it does nothing."""

    def backup(
        self,
        file: str | os.PathLike[str],
        since: str | os.PathLike[str] | None,
        progress: Callable[[int], object] | None,
    ) -> BackupReport:
        """Implement `VelocityDB.backup`. By default, it raises `ConfigError`."""
        raise unsupported("backup")

    def owner(self) -> int | None:
        """Implement `VelocityDB.owner`. By default, it returns None."""
        return None

    def cluster(self) -> Cluster:
        """Implement `VelocityDB.cluster`. By default, it raises `ConfigError`."""
        raise ConfigError(
            "this database is not part of a cluster",
            code="not_a_cluster",
            remedy="To run it as a node, open it with cluster=ClusterConfig(...)",
        )

    def monitor_certificate(self, path: str | os.PathLike[str]) -> None:
        """Add a health check that warns before a certificate expires. By default, do nothing.

        Args:
            path: The path of the certificate.
        """


class Backend(Protocol):
    """The interface between `VelocityDB` and the storage of one open database.

    All methods must be thread-safe. A closed backend raises `DatabaseClosedError`, and a call on a
    dropped collection raises `NotFoundError`. `str(backend)` returns the location and the state,
    for the `repr` of the database.

    Attributes:
        capabilities: The optional features that the backend supports.
        admin: Its monitoring and maintenance calls.
        default: A function that converts an unsupported value to a supported one, as in `Config`.
    """

    capabilities: Capabilities
    admin: Admin
    default: Default | None

    @property
    @abstractmethod
    def config(self) -> Config:
        """The settings of the database."""

    @property
    @abstractmethod
    def closed(self) -> bool:
        """Whether the backend has been closed."""

    @abstractmethod
    def close(self) -> None:
        """Close the backend. Calling it again must do nothing."""

    # --- the catalog ---

    @abstractmethod
    def list_collections(self) -> list[str]:
        """Return the names of all collections, sorted."""

    @abstractmethod
    def collection(self, name: str) -> Collection:
        """Return a handle of a collection, which `VelocityDB` caches.

        Args:
            name: The name of the collection.

        Raises:
            NotFoundError: The collection does not exist.
        """

    @abstractmethod
    def create_collection(
        self, name: str, schema: Schema | None, level: Consistency | None
    ) -> bool:
        """Create a collection. Return False if it already exists.

        Args:
            name: The name of the collection.
            schema: Its schema, or None.
            level: Its consistency level, or None for the database's default.
        """

    @abstractmethod
    def drop_collection(self, name: str) -> None:
        """Drop a collection with all its documents and indexes.

        Args:
            name: The name of the collection.

        Raises:
            NotFoundError: The collection does not exist.
        """

    @abstractmethod
    def schema(self, collection: Collection) -> Schema | None:
        """Return a copy of a collection's schema, or None if it has none.

        Args:
            collection: A handle that this backend returned from `collection`.
        """

    @abstractmethod
    def evolve(self, collection: Collection, schema: Schema | None) -> None:
        """Change a collection's schema, as `Collection.evolve` describes.

        Args:
            collection: A handle that this backend returned from `collection`.
            schema: The new schema, or None to remove it.
        """

    @abstractmethod
    def indexes(self, collection: Collection) -> list[IndexInfo]:
        """Return a collection's indexes, in the order in which they were created.

        Args:
            collection: A handle that this backend returned from `collection`.
        """

    @abstractmethod
    def create_index(self, collection: Collection, index: IndexDefinition) -> None:
        """Build an index, as `Collection.create_index` describes.

        Args:
            collection: A handle that this backend returned from `collection`.
            index: The validated definition.
        """

    @abstractmethod
    def drop_index(self, collection: Collection, name: str) -> None:
        """Drop an index, as `Collection.drop_index` describes.

        Args:
            collection: A handle that this backend returned from `collection`.
            name: The name of the index.
        """

    # --- documents ---

    @abstractmethod
    def read(self, collection: Collection, ids: list[str]) -> list[Document | None]:
        """Return the documents with these ids, in order, with None for each missing one.

        Args:
            collection: A handle that this backend returned from `collection`.
            ids: The ids of the documents.

        Raises:
            SchemaError: An id is invalid.
        """

    @abstractmethod
    def scan(
        self,
        collection: Collection,
        low: bytes,
        high: bytes | None,
        reverse: bool = False,
        limit: int | None = None,
        ids: bool = False,
    ) -> DocumentScan:
        """Iterate over the documents in a range of ids.

        Args:
            collection: A handle that this backend returned from `collection`.
            low: The lower bound of the ids in UTF-8, inclusive.
            high: The upper bound of the ids in UTF-8, exclusive, or None for no bound.
            reverse: Iterate in descending order.
            limit: The maximum number of documents to return. None means no limit.
            ids: Yield ids instead of documents.
        """

    @abstractmethod
    def find(
        self,
        collection: Collection,
        filter: Mapping[str, Any],
        sort: Any = None,
        skip: int = 0,
        limit: int | None = None,
    ) -> list[Document]:
        """Return the documents that match a filter.

        Args:
            collection: A handle that this backend returned from `collection`.
            filter: The filter. An empty one matches all documents.
            sort: The sort order, as for `Collection.find`.
            skip: The number of matching documents to skip.
            limit: The maximum number of documents to return. None means no limit.

        Raises:
            QueryError: The filter or the sort is invalid.
        """

    @abstractmethod
    def validate(self, op: Op) -> Mapping[str, Any]:
        """Validate a write of a complete document, without applying it.

        Args:
            op: The write.

        Returns:
            The fields that it would store. They include the schema's defaults, unless the kind of
            the write is `"rewrite"`.

        Raises:
            SchemaError: The document cannot be stored.
        """

    @abstractmethod
    def apply(self, ops: Iterable[Op]) -> list[int]:
        """Check the conditions and apply the writes atomically.

        Validate the id, fields and TTL of each operation before requesting the next one, so that
        the caller can tell which operation caused an error. If iterating over `ops` raises an
        exception, write nothing.

        Args:
            ops: The conditions and writes, in order. `Op` lists their kinds.

        Returns:
            One integer per operation: the document's new version; for a delete, 1 if the document
            existed; otherwise 0.

        Raises:
            ConflictError: A condition does not hold.
            DuplicateKeyError: The id of an insert already exists.
            NotFoundError: A document to update, replace or rewrite does not exist.
        """

    @abstractmethod
    def change_count(self, collection: Collection) -> int:
        """Return a counter that increases with every change, for the condition `"unchanged"`.

        Args:
            collection: A handle that this backend returned from `collection`.
        """

    # --- optional ---

    def create_unsharded_collection(
        self, name: str, schema: Schema | None, level: Consistency | None
    ) -> bool:
        """Like `create_collection`, but keep the collection on one shard. By default, call it.

        Args:
            name: The name of the collection.
            schema: Its schema, or None.
            level: Its consistency level, or None for the database's default.
        """
        return self.create_collection(name, schema, level)

    def is_unsharded(self, collection: Collection) -> bool:
        """Return whether a collection's definition has `shard=False`. By default, return False.

        Args:
            collection: A handle that this backend returned from `collection`.
        """
        return False

    def mark_unsharded(self, collection: Collection) -> None:  # noqa: B027
        """Add `shard=False` to an existing collection's definition. By default, do nothing.

        Args:
            collection: A handle that this backend returned from `collection`.
        """

    def create_native_collection(
        self, name: str, schema: Schema | None, level: Consistency | None, shard: bool
    ) -> bool:
        """Like `create_collection`, with native types. By default, raise `ConfigError`.

        Args:
            name: The name of the collection.
            schema: Its schema, or None.
            level: Its consistency level, or None for the database's default.
            shard: False keeps the collection on one shard.
        """
        raise unsupported("native_types")

    def rename_collection(self, name: str, new_name: str) -> bool:
        """Rename a collection atomically. By default, raise `ConfigError`.

        Args:
            name: The name of the collection.
            new_name: Its new name.

        Returns:
            False if a collection named `new_name` exists, otherwise True.

        Raises:
            NotFoundError: The collection does not exist.
        """
        raise unsupported("rename_collection")

    def migrate_types(self, collection: Collection, types: Mapping[str, str]) -> None:
        """Implement `Collection.migrate_types`. By default, raise `ConfigError`.

        Afterwards, `collection` must return a handle with a new number, unless nothing has changed.

        Args:
            collection: A handle that this backend returned from `collection`.
            types: The validated paths and their new types.
        """
        raise unsupported("migrate_types")

    def load(self, collection: Collection, documents: Sequence[Document]) -> None:
        """Store documents of another database as they are. By default, raise `ConfigError`.

        Each replaces the document with its id, and keeps its version, its creation and modification
        times and its expiry. One that has expired only deletes. The schema is neither checked nor
        applied, but indexes and change streams are maintained. The call is idempotent and need not
        be atomic: after an error, any of the documents may have been stored.

        Args:
            collection: A handle that this backend returned from `collection`.
            documents: Documents that were read from a database. Of several with one id, the last
                one is stored.

        Raises:
            SchemaError: A document cannot be stored or indexed, or has no version.
            UniqueError: A document violates a unique index.
        """
        raise unsupported("load")

    def watch(
        self,
        collection: Collection,
        filter: Mapping[str, Any] | None,
        since: int | ChangeEvent | None,
    ) -> Watch:
        """Open a change stream, as `Collection.watch` describes. By default, raise `ConfigError`.

        Args:
            collection: A handle that this backend returned from `collection`.
            filter: The filter for the changes, or None.
            since: The sequence number or event to resume after, or None. The resume token
                `"12:end"` arrives as 12, and `"12:3"` as an event with that sequence and position.
        """
        raise unsupported("watch")

    def snapshot(self) -> BackendSnapshot:
        """Implement `VelocityDB.snapshot`. By default, raise `ConfigError`."""
        raise unsupported("snapshot")

    def lock_collections(
        self, collections: Sequence[Collection], seconds: float | None = None
    ) -> AbstractContextManager[object] | None:
        """Return a lock that makes other threads' writes wait. By default, return None.

        A call takes it after a few conflicts, and holds it across its reads and its `apply`. The
        call keeps its conditions, so the lock need not exclude every writer. It must be reentrant.
        Without a lock, the call backs off and retries a limited number of times.

        Args:
            collections: Handles that this backend returned from `collection`.
            seconds: The time after which other writers may ignore the lock. None means no limit.
        """
        return None

    def _read_lock(self, seconds: float | None) -> ReadLock | None:
        """Return a lock on single documents, which ends after `seconds`, if the backend has one."""
        return None

    def intercept(self, call: Call) -> Any:
        """Run a call of a public method and return its result.

        Override this method to push an entire call down to the storage, or to reject it.

        Args:
            call: The pending call. `call.run()` runs the standard implementation.
        """
        return call.run()

    def current(self) -> Backend:
        """Return the backend to use in this process, which may be a different one after a fork."""
        return self

    def for_serving(self) -> Backend:
        """Return the backend that `velocity.serve` uses for this one. It closes with this one."""
        return self

    def prepare_for_tasks(self) -> None:
        """Prepare for `velocity.aio`, whose tasks make consecutive calls from different threads."""
        return None


def create_collection(
    backend: Backend,
    name: str,
    schema: Schema | None,
    level: Consistency | None,
    shard: bool = True,
    is_legacy: bool = False,
) -> bool:
    """Return False if it exists. A backend without native types has only legacy collections."""
    if backend.capabilities.native_types and not is_legacy:
        return backend.create_native_collection(name, schema, level, shard)
    if schema is not None:
        schema._reject_native_fields()
    create = backend.create_collection if shard else backend.create_unsharded_collection
    return create(name, schema, level)


def backend_for_config(config: Config) -> Backend:
    """Open the database that the settings describe."""
    if config.cluster is not None:
        name = registry.NODE_BACKEND
    elif config.data_dir and os.path.exists(os.path.join(config.data_dir, "replicated/MANIFEST")):
        name = registry.OFFLINE_NODE_BACKEND
    else:
        name = registry.SHARED_BACKEND if config.share else registry.EMBEDDED_BACKEND
    backend: Backend = registry.load(name)(config)
    return backend
