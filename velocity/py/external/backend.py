"""StorageBackend: the base class of a backend that only stores records."""

import time
import weakref
from collections.abc import Iterable, Mapping, Sequence
from contextlib import AbstractContextManager, suppress
from typing import Any

from velocity._core.document import Document
from velocity._core.engine import CollectionBase, validated_fields
from velocity._core.errors import (
    CorruptionError,
    NotFoundError,
    StorageError,
    UnavailableError,
    collection_dropped_error,
    collection_not_found,
    database_closed,
)
from velocity.py.api.backend import Admin, Backend, Capabilities, DocumentScan, Op, unsupported
from velocity.py.api.collection import Collection
from velocity.py.api.schemes import ConnectOptions
from velocity.py.api.writes.attempts import Attempts
from velocity.py.api.writes.dry_run import validate_ops
from velocity.py.api.writes.outcomes import finishing
from velocity.py.config.settings import Config
from velocity.py.embedded import evolve, indexes
from velocity.py.embedded.metadata import SHARD, mark_unsharded, pack_definition
from velocity.py.external import abandoned, definitions, loading, migration, reads, writes
from velocity.py.external.handle import StorageCollection
from velocity.py.external.leases import State
from velocity.py.external.pending import (
    FILLING,
    LEASE,
    awaited_defaults,
    definition_of,
    filled,
    is_entry_of,
    metadata_of,
    with_defaults,
)
from velocity.py.external.primitives import CatalogEntry, Record, Storage
from velocity.py.external.recent_writes import RecentWrites
from velocity.py.external.schema_changes import SchemaChangeJob
from velocity.py.external.stage import StagePool
from velocity.py.language.arguments import sort_of
from velocity.py.records.enums import Consistency
from velocity.py.records.index_info import IndexDefinition, IndexInfo, signed_fields
from velocity.py.records.results import Health, Stats
from velocity.py.runtime.locks import LimitedLock
from velocity.py.schema.definition import Schema

PURGE_INTERVAL = 1.0  # seconds; writes remove expired records at most this often


class StorageAdmin(Admin):
    """The monitoring and maintenance calls of a `StorageBackend`.

    To report more, assign an instance of a subclass to the backend's `admin`.

    Args:
        backend: The backend. Only a weak reference to it is kept.
    """

    def __init__(self, backend: StorageBackend) -> None:
        self._backend: StorageBackend = weakref.proxy(backend)  # a cycle would delay its release
        self._opened = time.monotonic()

    def stats(self) -> Stats:
        """Return the number of collections and documents, and the uptime."""
        self._backend.check_open()
        now, entries = time.time_ns(), list(self._backend.catalog())
        documents = sum(self._backend.count_records(entry.number, now) for entry in entries)
        return Stats(len(entries), documents, uptime=time.monotonic() - self._opened)

    def health(self) -> Health:
        """Run the health checks `storage` and `definitions`.

        The first fails if the catalog cannot be read. The second names the running changes of
        schemas and indexes, and warns of abandoned ones.
        """
        self._backend.check_open()
        try:
            changes = abandoned.health_check(self._backend._with_leases())
        except (CorruptionError, StorageError, UnavailableError) as error:
            return Health.of({"storage": str(error)})
        return Health.of({"storage": "ok", "definitions": changes})

    def flush(self) -> None:
        """Return immediately, because every commit is already durable."""
        self._backend.check_open()  # commits are durable

    def compact(self) -> int:
        """Purge expired records and abandoned changes. Return 0: the freed space is unknown."""
        self._backend.check_open()
        self._backend.purge(time.time_ns())
        abandoned.discard(self._backend, self._backend._with_leases())
        return 0


class StorageBackend(Storage, Backend):
    """The base class of a backend that only stores records.

    It implements `Backend` with the same results and errors as the embedded engine. A subclass
    implements the storage primitives: `catalog`, `add_entry`, `remove_entry`, `read_records`,
    `scan_records`, `count_records`, `commit`, `purge` and `disconnect`. Nothing is cached, so any
    number of processes can use the same storage.

    Any thread, and a forked child, may call a primitive, always with validated arguments. A
    primitive returns expired records like any other, treats a missing collection as empty, and
    raises `StorageError` or `UnavailableError` on failure.

    Args:
        options: The options that were passed to `velocity.connect`.

    Attributes:
        capabilities: The optional features. By default, unique indexes, `explain`, `watch`,
            `search`, `backup` and `native_types` are not supported.
        collection_type: The class of the collection handles.
    """

    capabilities = Capabilities(
        unique_indexes=False, explain=False, watch=False, search=False, backup=False
    )
    collection_type = StorageCollection
    _scan_type = reads.StorageScan
    _job_type = SchemaChangeJob

    def __init__(self, options: ConnectOptions) -> None:
        super().__init__()
        self._config = Config(default=options.default, timeout=options.timeout)
        self.default = options.default
        self.admin = StorageAdmin(self)
        self._stages = StagePool(options.default)
        self._closed = False
        self._writes = RecentWrites()
        self._next_purge = 0.0
        self._pending_monitor = abandoned.PendingMonitor()
        self._migrating: int | None = None  # the collection whose writes must take the lock

    def __str__(self) -> str:
        return f"{type(self).__name__}, {'closed' if self.closed else 'open'}"

    @property
    def config(self) -> Config:
        """The settings. Only `default` and `timeout` apply to this backend."""
        return self._config

    @property
    def closed(self) -> bool:
        """Whether `close` has been called."""
        return self._closed

    def close(self) -> None:
        """Close the backend and call `disconnect`. May be called more than once."""
        self._closed = True
        self.invalidate_scans()
        self._stages.clear()
        self.disconnect()

    # --- for subclasses ---

    def check_open(self) -> None:
        """Check that the backend is open.

        Raises:
            DatabaseClosedError: `close` has been called.
        """
        if self._closed:
            raise database_closed()

    def entry_of(self, collection: Collection) -> CatalogEntry:
        """Read the current catalog entry of a collection.

        Args:
            collection: The collection's handle.

        Raises:
            NotFoundError: The collection was dropped, renamed or migrated.
        """
        self.check_open()
        entry = self.catalog_entry(collection.name)
        if entry is None or not is_entry_of(entry, collection):
            raise collection_dropped_error(collection.name)
        return entry

    def _check_name(self, collection: Collection) -> None:
        """Raise NotFoundError if a drop or a rename has returned. Reads call it."""
        self.entry_of(collection)

    def invalidate_scans(self, number: int | None = None, ids: Sequence[str] | None = None) -> None:
        """Make open scans fetch their pages again. Call it after a write that bypasses `apply`.

        Args:
            number: The collection that was written, or `None` for any.
            ids: The ids that were written, or `None` for any.
        """
        self._writes.add(number, ids)

    def prepare_definition(self, collection: Collection, definition: bytes) -> None:
        """Build the storage's indexes for a new definition. By default, do nothing.

        It is called after the documents have been checked, and before the definition takes effect.
        An exception cancels the change.

        Args:
            collection: The collection's handle.
            definition: The encoded schema and indexes.
        """

    # --- the catalog ---

    def list_collections(self) -> list[str]:
        """Return the names of all collections, sorted."""
        self.check_open()
        return sorted(entry.name for entry in self.catalog())

    def collection(self, name: str) -> Collection:
        """Return a new handle of a collection.

        Args:
            name: The collection's name.

        Raises:
            NotFoundError: The collection does not exist.
        """
        return self.collection_type(self, self._named(name))

    def create_collection(
        self, name: str, schema: Schema | None, level: Consistency | None
    ) -> bool:
        """Create a collection.

        Args:
            name: The collection's name.
            schema: Its schema, or `None`.
            level: Its consistency level, or `None` for the default.

        Returns:
            `False` if a collection of this name already exists, otherwise `True`.

        Raises:
            ConfigError: The schema has a unique field, and the backend does not support unique
                indexes.
        """
        return self.add_entry(name, *self._new_entry(name, schema, level))

    def create_unsharded_collection(
        self, name: str, schema: Schema | None, level: Consistency | None
    ) -> bool:
        """Call `create_collection`, which a subclass may override, and then `mark_unsharded`.

        Args:
            name: The collection's name.
            schema: Its schema, or `None`.
            level: Its consistency level, or `None` for the default.
        """
        if created := self.create_collection(name, schema, level):
            with finishing("The collection was created"):
                self.mark_unsharded(self.collection(name))
        return created

    def is_unsharded(self, collection: Collection) -> bool:
        """Return whether a collection's definition has `shard=False`.

        Args:
            collection: The collection's handle.
        """
        return SHARD in metadata_of(self.entry_of(collection))

    def mark_unsharded(self, collection: Collection) -> None:
        """Add `shard=False` to a collection's definition.

        Args:
            collection: The collection's handle.
        """
        definitions.alter(self, collection, "create_collection", mark_unsharded, check=False)

    def create_native_collection(
        self, name: str, schema: Schema | None, level: Consistency | None, shard: bool
    ) -> bool:
        """Like `create_collection`, with native types.

        Args:
            name: The collection's name.
            schema: Its schema, or `None`.
            level: Its consistency level, or `None` for the default.
            shard: False is recorded in the collection's definition.
        """
        return self.add_entry(name, *self._new_entry(name, schema, level, True, shard))

    def _new_entry(
        self,
        name: str,
        schema: Schema | None,
        level: Consistency | None,
        native_types: bool = False,
        shard: bool = True,
    ) -> tuple[int, bytes]:
        """Validate the arguments of `create_collection`, and return the level and the metadata."""
        self.check_open()
        metadata = evolve.first_metadata(schema, native_types, shard)
        definitions.check_supported(self, metadata)
        with self._stages.stage() as stage:
            stage.collection(name, pack_definition(metadata))  # validates both
        level = level or self._config.default_consistency or Consistency.LOCAL
        return level._level, pack_definition(metadata)

    def drop_collection(self, name: str) -> None:
        """Drop a collection and its documents.

        Args:
            name: The collection's name.

        Raises:
            NotFoundError: The collection does not exist.
        """
        attempts = Attempts("drop_collection")
        try:
            while attempts.begin() and not self._remove_named(name):
                pass  # a concurrent call dropped or renamed it first
        finally:
            self.invalidate_scans()

    def _remove_named(self, name: str) -> bool:
        with self.write_lock():  # so that it is not renamed in between
            return self.remove_entry(self._named(name).number)

    def rename_collection(self, name: str, new_name: str) -> bool:
        """Rename a collection.

        Args:
            name: The collection's name.
            new_name: Its new name.

        Returns:
            `False` if a collection named `new_name` exists, otherwise `True`.

        Raises:
            NotFoundError: The collection does not exist.
        """
        attempts = Attempts("rename_collection")
        try:
            while attempts.begin():
                entry = self._named(name)
                if self._entry_if_any(new_name) is not None:
                    return False
                with suppress(NotFoundError):  # a concurrent call dropped or renamed it first
                    return definitions.rename(self, self.collection_type(self, entry), new_name)
        finally:
            self.invalidate_scans()

    def _with_leases(self) -> list[tuple[CatalogEntry, State | None]]:
        return [(entry, metadata_of(entry).get(LEASE)) for entry in self.catalog()]

    def _entry_if_any(self, name: str) -> CatalogEntry | None:
        self.check_open()
        with self._stages.stage() as stage:
            stage.collection(name)  # validates the name
        return self.catalog_entry(name)

    def _named(self, name: str) -> CatalogEntry:
        entry = self._entry_if_any(name)
        if entry is None:
            raise collection_not_found(name)
        return entry

    def schema(self, collection: Collection) -> Schema | None:
        """Return a collection's schema, or `None` if it has none.

        Args:
            collection: The collection's handle.
        """
        return evolve.stored_schema(metadata_of(self.entry_of(collection)))

    def evolve(self, collection: Collection, schema: Schema | None) -> None:
        """Change a collection's schema, and apply its defaults to the existing documents.

        Args:
            collection: The collection's handle.
            schema: The new schema, or `None` to remove it.

        Raises:
            SchemaError: A document violates the new schema.
        """

        def change(staged: CollectionBase) -> None:
            evolve.evolve(staged, schema)

        definitions.alter(self, collection, definitions.EVOLVE, change, check=schema is not None)

    def _is_filling(self, collection: Collection) -> bool:
        """Whether an `evolve` has yet to apply its defaults and conversions to all documents."""
        return FILLING in metadata_of(self.entry_of(collection))

    def _filled(self, collection: Collection, document: Document) -> dict[str, Any]:
        """Return a document's fields as an unfinished `evolve` will leave them."""
        with self._stages.stage() as stage:
            return filled(stage, self._recent_entry(collection), document)

    def _recent_entry(self, collection: Collection) -> CatalogEntry:
        """Like `entry_of`, but it may be as old as the last read."""
        return self.entry_of(collection)

    def migrate_types(self, collection: Collection, types: Mapping[str, str]) -> None:
        """Convert a collection to native types with `commit_parts`, under the write lock.

        Args:
            collection: The collection's handle.
            types: The paths and their new types.

        Raises:
            ConfigError: The backend lacks the capability `native_types`.
        """
        if not self.capabilities.native_types:
            raise unsupported("native_types")
        migration.migrate(self, collection, types)

    def indexes(self, collection: Collection) -> list[IndexInfo]:
        """Return a collection's index definitions. Their `entries` and `memory` are 0.

        Args:
            collection: The collection's handle.
        """
        stored = metadata_of(self.entry_of(collection)).get("indexes", ())
        return [
            IndexInfo(name, signed_fields(fields), unique, where, False, 0, 0)
            for name, fields, unique, where in map(indexes.definition_of, stored)
        ]

    def create_index(self, collection: Collection, index: IndexDefinition) -> None:
        """Check the documents against an index definition and store it. No index is built.

        Args:
            collection: The collection's handle.
            index: The definition.

        Raises:
            SchemaError: A document cannot be indexed, or a different index has this name.
            ConfigError: The index is unique, and the backend does not support unique indexes.
        """
        call = f"create_index {index.name!r}"
        definitions.alter(self, collection, call, lambda staged: indexes.create(staged, index))

    def drop_index(self, collection: Collection, name: str) -> None:
        """Remove an index definition.

        Args:
            collection: The collection's handle.
            name: The name of the index.

        Raises:
            NotFoundError: The index does not exist.
            SchemaError: The collection's schema requires the index.
        """

        def change(staged: CollectionBase) -> None:
            evolve.check_not_of_schema(collection.name, self.schema(collection), name)
            indexes.drop(staged, name)

        definitions.alter(self, collection, f"drop_index {name!r}", change, check=False)

    # --- documents ---

    def read(self, collection: Collection, ids: list[str]) -> list[Document | None]:
        """Return the document for each id, or `None` where there is none.

        Args:
            collection: The collection's handle.
            ids: The ids to read.

        Raises:
            SchemaError: An id is invalid.
        """
        return reads.read(self, collection, ids)

    def scan(
        self,
        collection: Collection,
        low: bytes,
        high: bytes | None,
        reverse: bool = False,
        limit: int | None = None,
        ids: bool = False,
    ) -> DocumentScan:
        """Return an iterator over an id range, which fetches one page at a time.

        Args:
            collection: The collection's handle.
            low: The inclusive lower bound, in UTF-8.
            high: The exclusive upper bound, or `None` for no bound.
            reverse: Iterate in descending order.
            limit: The maximum number of items, or `None` for all.
            ids: Yield ids instead of documents.
        """
        self.check_open()
        return self._scan_type(self, collection, low, high, reverse, limit, ids)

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
            collection: The collection's handle.
            filter: The filter.
            sort: The sort order, as for `Collection.find`.
            skip: The number of matches to skip.
            limit: The maximum number of documents, or `None` for all.

        Raises:
            QueryError: The filter or the sort is invalid.
        """
        return reads.find(self, collection, filter, sort_of(sort), skip, limit)

    def validate(self, op: Op) -> Mapping[str, Any]:
        """Return the fields that a write would store, without writing them.

        Args:
            op: A write of a complete document.

        Raises:
            SchemaError: The document cannot be stored or violates the schema.
        """
        kind, collection, id, fields, ttl, _ = op
        entry = self.entry_of(collection)
        if kind == "rewrite" and id is not None and (defaults := awaited_defaults(entry)):
            old = reads.records_by_id(self, entry.number, [id]).get(id)
            fields = with_defaults(fields, old, defaults)
        with self._stages.stage() as stage:
            staged = stage.collection(collection.name, definition_of(entry))
            stored = validated_fields(staged, id, fields, kind != "rewrite")
            validate_ops(stage.engine, (kind, staged, id, stored, ttl, None))
        return stored

    def apply(self, ops: Iterable[Op]) -> list[int]:
        """Check conditions and apply writes atomically, as `Backend.apply` specifies.

        Args:
            ops: The conditions and writes.

        Returns:
            The result of each operation.

        Raises:
            UnavailableError: The commit kept conflicting with concurrent writes until the timeout.
        """
        return writes.apply(self, ops, self.commit)[0]

    def load(self, collection: Collection, documents: Sequence[Document]) -> None:
        """Store documents with their versions and times, as `Backend.load` specifies.

        Args:
            collection: The collection's handle.
            documents: Documents that were read from a database.
        """
        loading.load(self, collection, loading.last_records(documents))

    def change_count(self, collection: Collection) -> int:
        """Return a number that increases with every write to a collection.

        Args:
            collection: The collection's handle.
        """
        return self.entry_of(collection).change_count

    def lock_collections(
        self, collections: Sequence[Collection], seconds: float | None = None
    ) -> AbstractContextManager[object] | None:
        """Return `write_lock()`, which covers all collections.

        Args:
            collections: The collections' handles.
            seconds: Ignored.
        """
        lock = self.write_lock()  # an override bounds its own wait
        return LimitedLock(lock) if lock is self._write_lock else lock

    def _scanned(
        self,
        collection: Collection,
        low: bytes,
        high: bytes | None,
        reverse: bool,
        page: Sequence[Record],
    ) -> None:
        """Called with each page that a scan fetches from the start of a range."""

    def _batch_lock(self, batch: Sequence[Op]) -> AbstractContextManager[object]:
        """Return the lock under which a batch is repeated after a conflict."""
        return self.write_lock()

    def _touched(self, number: int, ids: Sequence[str], batch: Sequence[Op]) -> dict[str, Record]:
        """Return the records of a batch in one collection, with the fields that it depends on."""
        return reads.records_by_id(self, number, ids)

    def _holders(
        self, number: int, stored: Mapping[str, Record], batch: Sequence[Op]
    ) -> dict[str, Record]:
        """Return the records outside a batch that hold unique values which it writes."""
        return {}

    def _purge_if_due(self) -> None:
        if time.monotonic() >= self._next_purge:
            self._next_purge = time.monotonic() + PURGE_INTERVAL
            self.purge(time.time_ns())
