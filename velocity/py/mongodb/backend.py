"""MongoBackend: the storage primitives and queries on MongoDB."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from functools import partial
from typing import Any, cast

from velocity._core.document import Document
from velocity._core.engine import make_documents
from velocity._core.errors import (
    NotFoundError,
    PerformanceWarning,
    PermissionDeniedError,
    collection_dropped_error,
)
from velocity._core.usage import warn_application
from velocity.py.api.backend import SEARCH_CONDITIONS, Capabilities, Op, unsupported
from velocity.py.api.collection import Collection
from velocity.py.api.methods import Call
from velocity.py.api.reads.watch import Watch
from velocity.py.api.schemes import ConnectOptions
from velocity.py.external import writes
from velocity.py.external.backend import StorageBackend
from velocity.py.external.leases import State
from velocity.py.external.primitives import CatalogEntry, Change, Record
from velocity.py.external.reads import live
from velocity.py.language.arguments import sort_of
from velocity.py.mongodb import loading, migration
from velocity.py.mongodb.admin import MongoAdmin
from velocity.py.mongodb.client.connection import Connection
from velocity.py.mongodb.definitions.catalog import Catalog
from velocity.py.mongodb.definitions.positions import giving_way
from velocity.py.mongodb.handle import MongoCollection
from velocity.py.mongodb.layout import Stored
from velocity.py.mongodb.maintenance import unsealed
from velocity.py.mongodb.querying import QueryingCollection
from velocity.py.mongodb.reads.cursors import repeating
from velocity.py.mongodb.reads.projections import Projection, filter_paths, path_of
from velocity.py.mongodb.reads.searches import Searches
from velocity.py.mongodb.reads.source import Source
from velocity.py.mongodb.scans import MongoScan
from velocity.py.mongodb.schema_changes.job import MongoJob
from velocity.py.mongodb.snapshot import MongoSnapshot, MongoSnapshotCollection
from velocity.py.mongodb.streams.watch import Watches
from velocity.py.mongodb.writes import commit, holders, locking
from velocity.py.mongodb.writes.locking import DocumentLock
from velocity.py.mongodb.writes.rules import RulesCache
from velocity.py.records.change_event import ChangeEvent
from velocity.py.records.enums import Consistency
from velocity.py.schema.definition import Schema


class MongoBackend(StorageBackend):
    """A database in a MongoDB replica set or sharded cluster.

    It keeps no change counts, because all writes of a collection would conflict on them. A
    transaction repeats its searches when it commits instead.
    """

    capabilities = Capabilities(
        change_count=False, long_batches=False, search=False, native_types=True, snapshots=True
    )
    collection_type = MongoCollection
    has_queue_rules = True
    _scan_type = MongoScan
    _job_type = MongoJob
    admin: MongoAdmin

    def __init__(self, url: str, options: ConnectOptions) -> None:
        super().__init__(options)
        self.connection = Connection(url, options)
        self.definitions = Catalog(self.connection)
        self.rules = RulesCache(options.default)
        self.watches = Watches()
        self.admin = MongoAdmin(self)
        try:
            unsealed.migrate(self.connection)
        except BaseException:
            self.disconnect()
            raise

    def __str__(self) -> str:
        return f"{self.connection.location!r}, {'closed' if self.closed else 'open'}"

    def disconnect(self) -> None:
        self.watches.close()
        self.connection.close()
        self.rules.clear()

    def intercept(self, call: Call) -> Any:
        kind = call.method.metric
        if kind is None or not self.admin.log.is_counting:
            return self.admin.excess.run(call)
        with self.admin.log.timing(kind):
            return self.admin.excess.run(call)

    def source(self, number: int) -> Source:
        """Return a collection with its cached definition."""
        self.check_open()
        return Source(self.connection, self.definitions, self.definitions.cached(number))

    def source_of(self, collection: Collection) -> Source:
        """Like `source`, but raises NotFoundError if the collection is known to be renamed."""
        source = self.source(collection._number)
        if source.definition.name != collection.name:
            return self.current_source(collection)  # it may have its name back
        return source

    def current_source(self, collection: Collection) -> Source:
        """Like `source_of`, but reads the definition."""
        self.check_open()
        definition = self.definitions.current(collection._number)
        if definition.name != collection.name:
            raise collection_dropped_error(collection.name)
        return Source(self.connection, self.definitions, definition)

    def entry_of(self, collection: Collection) -> CatalogEntry:
        return _handle(collection)._current_source().definition.entry

    def _recent_entry(self, collection: Collection) -> CatalogEntry:
        if isinstance(collection, MongoSnapshotCollection):
            return self.entry_of(collection)
        return self.definitions.last_seen(collection._number).entry

    def _check_name(self, collection: Collection) -> None:
        self.source_of(collection)

    # --- the catalog ---

    def catalog(self) -> Iterable[CatalogEntry]:
        return [definition.entry for definition in self.definitions.all()]

    def catalog_entry(self, name: str) -> CatalogEntry | None:
        definition = self.definitions.named(name)
        return None if definition is None else definition.entry

    def add_entry(self, name: str, level: int, metadata: bytes) -> bool:
        return self.definitions.create(name, level, metadata, sharded=True)

    def create_unsharded_collection(
        self, name: str, schema: Schema | None, level: Consistency | None
    ) -> bool:
        entry = self._new_entry(name, schema, level, shard=False)
        return self.definitions.create(name, *entry, sharded=False)

    def is_unsharded(self, collection: Collection) -> bool:
        if self.connection.is_sharded:
            return not _handle(collection)._source.definition.sharded
        return super().is_unsharded(collection)

    def mark_unsharded(self, collection: Collection) -> None:
        if not self.connection.is_sharded:
            return super().mark_unsharded(collection)
        message = (
            f"collection {collection.name!r} is already spread over the shards, so shard=False has "
            "no effect. Copy its documents to a new collection with shard=False"
        )
        warn_application(message, PerformanceWarning)

    def create_native_collection(
        self, name: str, schema: Schema | None, level: Consistency | None, shard: bool
    ) -> bool:
        entry = self._new_entry(name, schema, level, True, shard)
        return self.definitions.create(name, *entry, sharded=shard)

    def migrate_types(self, collection: Collection, types: Mapping[str, str]) -> None:
        try:
            migration.migrate_types(self, collection, types)
        finally:
            self.invalidate_scans()

    def rename_entry(self, entry: CatalogEntry, name: str) -> bool:
        old = self.definitions.cached(entry.number)
        return old.name == entry.name and self.definitions.rename(old, name)

    def remove_entry(self, number: int) -> bool:
        return self.definitions.drop(number)

    def _remove_named(self, name: str) -> bool:
        return self.definitions.drop(self._named(name).number, name)

    def _named(self, name: str) -> CatalogEntry:
        entry = super()._named(name)
        with suppress(PermissionDeniedError):
            self.definitions.enforce_if_abandoned(self.definitions.cached(entry.number))
        return entry

    def _with_leases(self) -> list[tuple[CatalogEntry, State | None]]:
        return self.definitions.with_leases()

    # --- reads ---

    def read(self, collection: Collection, ids: list[str]) -> list[Document | None]:
        handle = _handle(collection)
        source = handle._source
        if not ids:
            self.entry_of(collection)  # raises NotFoundError if it was dropped
        for id in ids:
            Document(id, {})  # raises SchemaError for an invalid id
        if len(distinct := list(dict.fromkeys(ids))) > 1:
            source = handle._pinned_for({})._source

        def read(source: Source) -> list[Record]:
            source.catch_up({"$in": distinct})
            return repeating(partial(source.read_live, distinct))

        records = locking.read(source, distinct, read) if handle._state is None else read(source)
        found = {record.id: record for record in records}
        documents = iter(make_documents([found[id] for id in ids if id in found]))
        return [next(documents) if id in found else None for id in ids]

    def read_records(self, number: int, ids: Sequence[str]) -> Iterable[Record]:
        with suppress(NotFoundError):
            return locking.read(self.source(number), ids, lambda source: source.read(ids))
        return []

    def scan_records(
        self, number: int, low: bytes, high: bytes | None, reverse: bool, limit: int
    ) -> Sequence[Record]:
        with suppress(NotFoundError):
            return self.source(number).page(low, high, reverse, limit)
        return []

    def count_records(self, number: int, now: int) -> int:
        with suppress(NotFoundError):
            return self.source(number).count(now)
        return 0

    def find(
        self,
        collection: Collection,
        filter: Mapping[str, Any],
        sort: Any = None,
        skip: int = 0,
        limit: int | None = None,
    ) -> list[Document]:
        return _handle(collection)._matching(filter, sort_of(sort), skip, limit)

    def _scanned(
        self,
        collection: Collection,
        low: bytes,
        high: bytes | None,
        reverse: bool,
        page: Sequence[Record],
    ) -> None:
        _handle(collection)._scanned(low, high, reverse, page)

    def watch(
        self,
        collection: Collection,
        filter: Mapping[str, Any] | None,
        since: int | ChangeEvent | None,
    ) -> Watch:
        return self.watches.open(self.source_of(collection), filter, since)

    def snapshot(self) -> MongoSnapshot:
        return MongoSnapshot(self)

    def change_count(self, collection: Collection) -> int:
        raise unsupported("change_count")

    # --- writes ---

    def apply(self, ops: Iterable[Op]) -> list[int]:
        if not ops:
            self.check_open()
            return []
        searches: dict[int, Searches] = {}

        def without_searches() -> Iterator[Op]:
            for op in ops:
                kind, collection, *_, expected = op
                if kind in SEARCH_CONDITIONS:
                    searches.setdefault(collection._number, []).extend(cast(Searches, expected))
                    op = kind, collection, None, None, None, 0
                yield op

        with self.admin.log.timing("batch"):
            return writes.apply(self, without_searches(), partial(self._commit, searches))[0]

    def load(self, collection: Collection, documents: Sequence[Document]) -> None:
        definition = self.source_of(collection).definition
        puts = ((definition, each.to_dict()) for each in documents)
        giving_way(self.connection, partial(loading.load, self, collection, documents), puts)

    def commit(self, changes: Sequence[Change]) -> bool:
        [change, *others] = changes
        if others or change.stamps or change.new_metadata is None:
            return self._commit({}, changes)
        old = self.definitions.cached(change.number)
        return change._is_for(old.entry) and self.definitions.redefine(old, change.new_metadata)

    def _commit(self, searches: Mapping[int, Searches], changes: Sequence[Change]) -> bool:
        try:
            parts = [(self.source(change.number).writable(), change) for change in changes]
        except KeyError:  # a collection does not exist
            return False
        if not all(change._is_for(source.definition.entry) for source, change in parts):
            return False
        puts = ((source.definition, put.fields) for source, change in parts for put in change.puts)
        lock = next(filter(None, (locking.current(source) for source, _ in parts)), None)
        write = partial(commit.commit, self._stages, parts, searches, lock)
        return giving_way(self.connection, write, puts)

    def _touched(self, number: int, ids: Sequence[str], batch: Sequence[Op]) -> dict[str, Record]:
        """The commit validates the records. An error has none, so it must not rest on a record that
        a failover can undo."""
        source, ops = self.source(number), [op for op in batch if op[1]._number == number]
        projection = _projection_for(source, ops)

        def read(source: Source) -> dict[str, Record]:
            return {record.id: record for record in source.read(ids, projection)}

        unconditional = _unconditional(ops)
        if len(ids) > 1 and unconditional and locking.current(source) is None:
            return read(source)
        stored = locking.read(source._replace(is_tentative=True), ids, read)
        if len(ids) == 1 and unconditional and source.definition.is_strong:
            exists = bool(live(stored.values()))
            if any(_may_fail(op, exists) for op in ops):
                return read(source)
        return stored

    def _holders(
        self, number: int, stored: Mapping[str, Record], batch: Sequence[Op]
    ) -> dict[str, Record]:
        return holders.outside(self._stages, self.source(number), stored, batch)

    def purge(self, now: int) -> None:
        """Do nothing, because a TTL index removes expired documents."""

    def write_lock(self) -> AbstractContextManager[object]:
        """Return no lock: it would not exclude other clients, and would add up timeouts."""
        return nullcontext()

    def lock_collections(
        self, collections: Sequence[Collection], seconds: float | None = None
    ) -> AbstractContextManager[object]:
        """Return a lock on the documents that this thread then reads in these collections."""
        return locking.holding(self._read_lock(seconds), {each._number: () for each in collections})

    def _read_lock(self, seconds: float | None) -> DocumentLock:
        return DocumentLock(self.connection, self.source, seconds)

    @contextmanager
    def _batch_lock(self, batch: Sequence[Op]) -> Iterator[None]:
        """A document with a condition needs no lock, because its change fails the batch anyway."""
        new = DocumentLock(self.connection, self.source, None, may_conflict=False)
        with locking.holding(new, _unconditional(batch)) as lock:
            if any(kind in SEARCH_CONDITIONS for kind, *_ in batch):
                lock.require_snapshot()
            yield


def _unconditional(ops: Sequence[Op]) -> dict[int, set[str]]:
    """Return the ids whose timestamps no operation requires, by the number of their collection."""
    conditional = {(op[1]._number, op[2]) for op in ops if op[5] is not None}
    ids: dict[int, set[str]] = {}
    for _, collection, id, *_ in ops:
        if id is not None and (collection._number, id) not in conditional:
            ids.setdefault(collection._number, set()).add(id)
    return ids


def _may_fail(op: Op, exists: bool) -> bool:
    """Whether an operation is rejected because its document exists, or because it does not."""
    kind, _, _, fields, *_ = op
    if kind == "insert":
        return exists
    return not exists and fields is not None and kind != "put"


def _projection_for(source: Source, ops: Sequence[Op]) -> Stored | None:
    """Deletions and conditions depend only on the fields of unique indexes."""
    if any(op[3] is not None for op in ops):
        return None
    projection = Projection(())
    for index in source.definition.unique_indexes.values():
        projection.require(path_of(path)[:1] for path, _ in index.fields)
        projection.require(filter_paths(index.where or {}))
    return projection.stored


def _handle(collection: Collection) -> QueryingCollection:
    return cast(QueryingCollection, collection)
