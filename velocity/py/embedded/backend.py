"""EmbeddedBackend: a database that is open in this process."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from functools import cached_property
from typing import TYPE_CHECKING, Any
from weakref import WeakValueDictionary

from velocity._core.document import Document
from velocity._core.engine import (
    ChangeReader,
    Engine,
    Scan,
    WriteLock,
    before_commit_wait,
    count_calls,
    directory_owner,
    validated_fields,
)
from velocity._core.errors import ConfigError
from velocity.py.api.backend import Admin, Backend, BackendSnapshot, Capabilities, DocumentScan, Op
from velocity.py.api.collection import Collection
from velocity.py.api.database import VelocityDB
from velocity.py.api.handles import ProxyCollection
from velocity.py.config.settings import MEGABYTE, NAME_LEASE, Config
from velocity.py.embedded import evolve, indexes
from velocity.py.embedded.collection import EmbeddedCollection, direct
from velocity.py.embedded.copies import reject_copy_name
from velocity.py.embedded.metadata import SHARD, mark_unsharded, pack_definition, read_metadata
from velocity.py.embedded.opening import close_handle, open_handle
from velocity.py.language.workspace import Workspace
from velocity.py.monitoring.status import Monitoring
from velocity.py.platform.cgroup import machine_memory, memory_limit
from velocity.py.records.enums import Consistency, StorageMode
from velocity.py.runtime.deferred import Deferred
from velocity.py.runtime.shutdown import end_daemons_quietly

if TYPE_CHECKING:
    from velocity.py.api.reads.watch import MakeEvent, Watch
    from velocity.py.api.writes import dry_run
    from velocity.py.backup.create import BackupReport, Summary
    from velocity.py.embedded import follower, snapshot
    from velocity.py.embedded.write_feed import WriteFeed
    from velocity.py.records.change_event import ChangeEvent
    from velocity.py.records.index_info import IndexDefinition, IndexInfo
    from velocity.py.schema.definition import Schema
else:
    dry_run = Deferred(globals(), "velocity.py.api.writes.dry_run")
    follower = Deferred(globals(), "velocity.py.embedded.follower")
    snapshot = Deferred(globals(), "velocity.py.embedded.snapshot")

WORKSPACE_MIN = 4 << 20  # bytes
WORKSPACE_DIVISOR = 16  # of the container's memory, or of the machine's if nothing limits the cache


class EmbeddedAdmin(Monitoring, Admin):
    """Monitoring and maintenance of the engines of one database."""

    def flush(self) -> None:
        for engine in self.engines():
            engine.flush()

    def compact(self) -> int:
        from velocity.py.embedded.search.index import purge_indexes

        freed = 0
        for engine in self.engines():
            freed += engine.compact()
            purge_indexes(engine)
        return freed

    def refresh(self, timeout: float) -> None:
        for engine in self.engines():
            follower.refresh(engine, timeout)

    def backup(
        self,
        file: str | os.PathLike[str],
        since: str | os.PathLike[str] | None,
        progress: Callable[[int], object] | None,
    ) -> BackupReport:
        from velocity.py.backup.create import backup

        return backup(self._engine, file, since, progress)

    def backup_source(self, before: Summary | None) -> AbstractContextManager[Engine]:
        """The engine whose backup a client reads."""
        return nullcontext(self._engine)

    def owner(self) -> int | None:
        return directory_owner(self._engine)[0]


class EmbeddedBackend(Backend):
    """One handle of an engine.

    It holds no reference to its collections, so the engine closes as soon as the program has
    released the database and all of them.
    """

    admin: EmbeddedAdmin
    whole: Backend | None = None  # the database of a cluster node, if this is one of its parts

    def __init__(
        self, config: Config, collection_type: type[EmbeddedCollection] = EmbeddedCollection
    ) -> None:
        self.engine = open_handle(config)
        self.engine.default = self.default = config.default
        self._config, self._collection_type = config, collection_type
        # By number. Snapshots share the cached plans of these handles.
        self.handles: WeakValueDictionary[int, EmbeddedCollection] = WeakValueDictionary()
        if config.slow_query is not None:
            count_calls(self.engine, config.slow_query)
        self.admin = EmbeddedAdmin(self.engine, config)

    @cached_property
    def capabilities(self) -> Capabilities:  # type: ignore[override]
        return Capabilities(
            writable=not self._config.read_only,
            reads_may_wait=self.engine.reads_may_wait,
            writes_may_wait=self.engine.writes_may_wait,
            native_types=True,
            snapshots=True,
        )

    @cached_property
    def workspace(self) -> Workspace:
        """The resources of each step of a read. They follow the cache and the container."""
        config = self._config
        memory = (memory_limit() or machine_memory()) // WORKSPACE_DIVISOR
        if config._cache_limit or config.max_memory:
            of_cache = int(config.cache_size * MEGABYTE) // 2
            memory = min(memory, of_cache) if memory_limit() else of_cache
        has_files = config.storage_mode is not StorageMode.MEMORY_ONLY
        return Workspace(max(memory, WORKSPACE_MIN), has_files)

    def __str__(self) -> str:
        state = "closed" if self.closed else self._config.storage_mode.value
        return f"{self._config.data_dir or 'memory'!r}, {state}"

    @property
    def config(self) -> Config:
        return self._config

    @property
    def closed(self) -> bool:
        return self.engine.closed

    @property
    def transaction_engine(self) -> Engine | None:
        """The engine in which transactions may run, bypassing `validate` and `apply`.

        A subclass has none by default, because it may override these methods.
        """
        return self.engine if type(self) is EmbeddedBackend else None

    @property
    def has_queue_rules(self) -> bool:
        """Whether the core executes the calls of its queues."""
        return self.transaction_engine is not None

    def close(self) -> None:
        for server in list(self.admin.servers):
            server.close()
        end_daemons_quietly()
        close_handle(self.engine)

    # --- the catalog ---

    def list_collections(self) -> list[str]:
        return self.engine.list_collections()

    def collection(self, name: str) -> Collection:
        return self.local_collection(name)

    def sibling(self, name: str) -> Collection:
        """A collection that a pipeline names, which may be in another part of the database."""
        handle = (self.whole or self).collection(name)
        return handle._inner if type(handle) is ProxyCollection else handle

    def local_collection(self, name: str) -> EmbeddedCollection:
        """A new handle of a collection in this engine."""
        handle = self._collection_type(self.engine, name)
        handle._backend = self
        evolve.make_ready(handle)
        if self.handles.setdefault(handle._number, handle).name != name:
            self.handles[handle._number] = handle
        return handle

    def create_collection(
        self,
        name: str,
        schema: Schema | None,
        level: Consistency | None,
        native_types: bool = False,
        shard: bool = True,
    ) -> bool:
        reject_copy_name(name)
        level = level or self._config.default_consistency or Consistency.LOCAL
        metadata = pack_definition(evolve.first_metadata(schema, native_types, shard))
        return self.engine.create_collection(name, level._level, metadata)

    def create_unsharded_collection(
        self, name: str, schema: Schema | None, level: Consistency | None
    ) -> bool:
        return self.create_collection(name, schema, level, shard=False)

    def create_native_collection(
        self, name: str, schema: Schema | None, level: Consistency | None, shard: bool
    ) -> bool:
        return self.create_collection(name, schema, level, True, shard)

    def is_unsharded(self, collection: Collection) -> bool:
        return SHARD in read_metadata(direct(collection))

    def mark_unsharded(self, collection: Collection) -> None:
        mark_unsharded(direct(collection))

    def drop_collection(self, name: str) -> None:
        from velocity.py.embedded.search.index import drop_index as drop_search_index

        number = self.local_collection(name)._number
        dropped = self.engine.drop_collection(name)
        drop_search_index(self.engine, number)
        self._outwait_name_leases()
        if not dropped:
            self.local_collection(name)  # a concurrent call dropped it first: raises

    def rename_collection(self, name: str, new_name: str) -> bool:
        reject_copy_name(new_name)
        renamed = evolve.rename(self.local_collection(name), new_name)
        self._outwait_name_leases()
        return renamed

    def _outwait_name_leases(self) -> None:
        if self.admin.servers or self._config.share:
            time.sleep(NAME_LEASE)  # clients may use their cached handles for that long

    def schema(self, collection: Collection) -> Schema | None:
        return evolve.stored_schema(read_metadata(direct(collection)))

    def evolve(self, collection: Collection, schema: Schema | None) -> None:
        evolve.evolve(direct(collection), schema)

    def migrate_types(self, collection: Collection, types: Mapping[str, str]) -> None:
        from velocity.py.embedded.migration import migrate

        cache_limit = self._config.max_memory if self._config.evict else None
        migrate(direct(collection), types, self._last_sequence, cache_limit)
        self._outwait_name_leases()

    def indexes(self, collection: Collection) -> list[IndexInfo]:
        return indexes.infos(direct(collection))

    def create_index(self, collection: Collection, index: IndexDefinition) -> None:
        indexes.create(direct(collection), index)

    def drop_index(self, collection: Collection, name: str) -> None:
        evolve.check_not_of_schema(collection.name, self.schema(collection), name)
        indexes.drop(direct(collection), name)

    # --- documents ---

    def read(self, collection: Collection, ids: list[str]) -> list[Document | None]:
        return direct(collection).get_many(ids)

    def scan(
        self,
        collection: Collection,
        low: bytes,
        high: bytes | None,
        reverse: bool = False,
        limit: int | None = None,
        ids: bool = False,
    ) -> DocumentScan:
        return Scan(direct(collection), low, high, reverse, limit, ids)

    def find(
        self,
        collection: Collection,
        filter: Mapping[str, Any],
        sort: Any = None,
        skip: int = 0,
        limit: int | None = None,
    ) -> list[Document]:
        return direct(collection)._find_documents(filter, sort, skip, limit)

    def validate(self, op: Op) -> Mapping[str, Any]:
        kind, collection, id, fields, ttl, _ = op
        stored = validated_fields(direct(collection), id, fields, kind != "rewrite")
        if ttl is not None:
            dry_run.validate_ops(self.engine, (kind, collection, id, stored, ttl, None))
        return stored

    def apply(self, ops: Iterable[Op]) -> list[int]:
        return self.engine.apply(ops)

    def load(self, collection: Collection, documents: Sequence[Document]) -> None:
        self.engine.load(direct(collection), documents)

    def change_count(self, collection: Collection) -> int:
        return direct(collection).change_count

    def snapshot(self) -> BackendSnapshot:
        opened = snapshot.EmbeddedSnapshot(self.engine)
        opened.backend = self
        return opened

    def lock_collections(
        self, collections: Sequence[Collection], seconds: float | None = None
    ) -> WriteLock | None:
        own = [each for each in collections if isinstance(each, EmbeddedCollection)]
        if len(own) < len(collections):  # those of another part of a cluster node
            return None
        return WriteLock(self.engine, own, seconds)

    def watch(
        self,
        collection: Collection,
        filter: Mapping[str, Any] | None,
        since: int | ChangeEvent | None,
    ) -> Watch:
        from velocity.py.api.reads.watch import Watch

        watch = Watch(direct(collection), filter, since)
        self.report_watch(watch)
        return watch

    def report_watch(self, watch: Watch) -> None:
        """Report a new change stream to the cluster node that this is a part of, if any."""
        if isinstance(self.whole, EmbeddedBackend):
            self.whole.on_part_watched(watch)

    def on_part_watched(self, watch: Watch) -> None:
        """Called on `whole` for each new change stream of one of its parts."""

    def change_reader(
        self,
        collection: EmbeddedCollection,
        since: int | None,
        position: int | None,
        filter: Any,
        make: MakeEvent,
    ) -> Any:
        """Return the reader of a Watch."""
        if since and not collection._is_legacy:
            from velocity.py.embedded.history_start import check_resumable

            check_resumable(collection.name, read_metadata(collection), since, self._last_sequence)
        base = self.admin.sequence_base
        return ChangeReader(collection, since, position, filter, make, base=base)

    def write_feed(self) -> WriteFeed:
        from velocity.py.embedded.write_feed import EngineWriteFeed

        return EngineWriteFeed(self.engine, self.admin.sequence_base)

    def _last_sequence(self) -> int:
        before_commit_wait()
        return int(self.admin.sequence_base + self.engine.stats()["sequence"])


def embedded_backend(db: VelocityDB) -> EmbeddedBackend:
    """Return the backend of a database. Raises ConfigError unless it is open in this process."""
    backend = db._backend if isinstance(db, VelocityDB) else None
    if not isinstance(backend, EmbeddedBackend):
        raise ConfigError("this call requires a database that is open in this process")
    return backend


def engine_of(db: VelocityDB) -> Engine:
    """The engine of a database that is open in this process."""
    return embedded_backend(db).engine
