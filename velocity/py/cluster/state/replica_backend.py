"""The engine of a replica: its settings, its backend, and its directory."""

import os
import secrets
import shutil
from contextlib import closing, suppress
from typing import Any

from velocity._core.engine import BackupStreamReader, CollectionBase, Engine, make_directory
from velocity._core.errors import (
    ConsistencyError,
    CorruptionError,
    NotFoundError,
    StorageError,
    UnavailableError,
)
from velocity.py.api.backend import Backend
from velocity.py.api.collection import Collection
from velocity.py.api.database import VelocityDB
from velocity.py.api.reads.watch import MakeEvent
from velocity.py.backup.create import open_backup
from velocity.py.backup.restore import CACHE, building, check_restored, create_collections
from velocity.py.cluster.raft.members import APPLIED, MEMBERS, REPLICA_META
from velocity.py.cluster.state.collections import ReplicaCollection
from velocity.py.cluster.state.history import History, ReplicaReader
from velocity.py.cluster.state.reservations import PREFIX as RESERVATIONS
from velocity.py.cluster.state.reservations import reject_if_reserved
from velocity.py.cluster.state.sequences import NUMBERING
from velocity.py.cluster.state.steps import Steps
from velocity.py.config.settings import Config
from velocity.py.embedded.backend import EmbeddedBackend, engine_of
from velocity.py.embedded.collection import EmbeddedCollection, direct
from velocity.py.platform.cgroup import budget
from velocity.py.records.enums import Consistency
from velocity.py.runtime.files import retry_interrupted, sync_directory
from velocity.py.schema.definition import Schema
from velocity.py.values.clock import fixed_time
from velocity.py.wire.collection_numbers import NATIVE_BIT

DISCARDED = "discarded"  # the field of the marker in a replica without its documents
Declared = tuple[int, str, int, bytes]  # the number, name, level and metadata of a collection


class ReplicaConfig(Config):
    """Settings of the replica engine. It need not sync writes, because the Raft log is durable."""

    def _engine_settings(self) -> dict[str, Any]:
        own = {"deterministic": True, "replica": True, "soft_limit": True, "sync_writes": False}
        return {**super()._engine_settings(), **own}


class ReplicaBackend(EmbeddedBackend):
    """The backend of one open replica."""

    steps: Steps | None = None  # once the replica is loaded

    def __init__(self, config: ReplicaConfig, history: History, whole: Backend | None) -> None:
        super().__init__(config, ReplicaCollection)
        self._history, self.whole = history, whole

    def sibling(self, name: str) -> Collection:
        try:
            found = self.collection(name)
        except NotFoundError:
            return super().sibling(name)
        # An eventual collection has only a placeholder here.
        elsewhere = name == REPLICA_META or found.consistency is Consistency.EVENTUAL
        return super().sibling(name) if elsewhere else found

    def create_collection(
        self,
        name: str,
        schema: Schema | None,
        level: Consistency | None,
        native_types: bool = False,
        shard: bool = True,
    ) -> bool:
        if name != REPLICA_META:
            self._check_new_name(name)
        return super().create_collection(name, schema, level, native_types, shard)

    def evolve(self, collection: Collection, schema: Schema | None) -> None:
        if self.steps is not None and self.steps.are_enabled:
            self.steps.install_schema(direct(collection), schema)
        else:
            super().evolve(collection, schema)

    def _check_new_name(self, name: str) -> None:
        try:
            CollectionBase(self.engine, name)
        except NotFoundError:
            reject_if_reserved(self.collection(REPLICA_META), name)

    def rename_collection(self, name: str, new_name: str) -> bool:
        if self.collection(name).consistency is Consistency.EVENTUAL:
            raise ConsistencyError(
                f"eventual collection {name!r} cannot be renamed, because nodes may hold writes to "
                "it that they have not sent yet. Copy its documents to a new collection"
            )
        self._check_new_name(new_name)
        return super().rename_collection(name, new_name)

    def change_reader(
        self,
        collection: EmbeddedCollection,
        since: int | None,
        position: int | None,
        filter: Any,
        make: MakeEvent,
    ) -> ReplicaReader:
        return ReplicaReader(self._history, collection, since, position, filter, make)

    def write_feed(self) -> History:
        return self._history


def stage(backup: str, directory: str) -> str:
    """Build the replacement of a replica's directory from a replica's backup. Return its path."""
    staging = f"{directory}.new"
    shutil.rmtree(staging, ignore_errors=True)
    with (
        open_backup(backup) as reader,
        building([(backup, reader)], staging, replica=True) as (engine, _),
    ):
        _begin_history(engine)
    return staging


def _begin_history(engine: Engine) -> None:
    """Make the change streams of a staged replica begin after its present contents."""
    meta = CollectionBase(engine, REPLICA_META)
    if APPLIED in meta:  # else the node was killed during its first start
        meta.update(APPLIED, {"first": None})


def _id_of(collection: CollectionBase) -> int:
    """Return the number that a backup has for a collection."""
    return collection._number & ~NATIVE_BIT


def _create_staged(directory: str) -> Engine:
    staging = f"{directory}.new"
    shutil.rmtree(staging, ignore_errors=True)
    make_directory(staging)
    return Engine(staging, bounded=True, cache_size=budget(CACHE, 8), deterministic=True)


def stage_discarded(db: VelocityDB, directory: str) -> None:
    """Build a replacement that has the position and the catalog of a replica, but no documents."""
    source, meta = engine_of(db), direct(db[REPLICA_META])
    handles = [direct(db[name]) for name in db.list_collections()]
    declared = [(_id_of(each), each.name, each._level, source.metadata(each)) for each in handles]
    kept = [*meta.get_many([APPLIED, MEMBERS, NUMBERING]), *meta.scan(prefix=RESERVATIONS)]
    with closing(_create_staged(directory)) as engine, fixed_time(1):
        copy = create_collections(engine, declared, keep_numbers=True)[meta._number]
        engine.load(copy, [each for each in kept if each is not None])
        copy.update(APPLIED, {DISCARDED: True})
        _begin_history(engine)


def reject_discarded(replica: Engine, directory: str) -> None:
    """Raise UnavailableError if the replica of a node was made by `stage_discarded`."""
    with suppress(NotFoundError):  # the node was killed during its first start
        if DISCARDED in CollectionBase(replica, REPLICA_META)[APPLIED].fields:
            raise UnavailableError(
                f"{directory}: the node has discarded its replica to make space for a snapshot. "
                "Let it catch up with its cluster, or use another node",
                "not-applied",
            )


class ReplicaLoader:
    """Builds the replacement of a replica's directory from the blocks of `stream_backup`."""

    _reader: BackupStreamReader

    def __init__(self, directory: str) -> None:
        self._directory, self._staging = directory, f"{directory}.new"
        self._engine: Engine | None = None
        self._collections: dict[int, CollectionBase] = {}
        self._declared: list[Declared] = []  # ends with the final catalog
        self.is_complete = False

    def add(self, block: bytes) -> None:
        """Load the header or the next block. The last one closes and verifies the directory."""
        if self._engine is None:
            self._reader = BackupStreamReader(block, "the snapshot from the leader")
            self._engine = _create_staged(self._directory)
            return
        with fixed_time(1):  # later entries may still change what has expired by this clock
            if declared := self._reader.load(block, self._collections):
                self._declare(self._engine, declared)
            elif self._reader.totals:
                self._finish(self._engine, *self._reader.totals)

    def _declare(self, engine: Engine, declared: Declared) -> None:
        self._declared.append(declared)
        number, name, *_ = declared
        if number not in self._collections:
            self._free_name(engine, name)
            self._collections |= create_collections(engine, [declared], keep_numbers=True)
            if _id_of(self._collections[number]) != number:
                raise CorruptionError("the snapshot from the leader declares a collection too late")

    def _free_name(self, engine: Engine, name: str) -> None:
        """Rename the collection that had a name before the sender dropped or renamed it."""
        with suppress(NotFoundError):
            self._rename(engine, _id_of(CollectionBase(engine, name)), secrets.token_hex(16))

    def _rename(self, engine: Engine, number: int, name: str) -> None:
        engine.rename_collection(self._collections[number].name, name)
        self._collections[number] = CollectionBase(engine, name)

    def _finish(self, engine: Engine, collections: int, documents: int) -> None:
        """Apply the changes of the catalog that the sender has made during the transfer."""
        final = self._declared[-collections:]
        for number in self._collections.keys() - {number for number, *_ in final}:
            engine.drop_collection(self._collections.pop(number).name)
        for number, name, _, metadata in final:
            if self._collections[number].name != name:
                self._free_name(engine, name)
                self._rename(engine, number, name)
            if engine.metadata(self._collections[number]) != metadata:
                engine.set_metadata(self._collections[number], metadata)
        _begin_history(engine)
        found = engine.stats()["documents"]
        engine.close()
        check_restored(self._staging, "the snapshot from the leader", found, documents)
        self.is_complete = True

    def compact(self) -> None:
        if self._engine is not None:
            with fixed_time(1):
                self._engine.compact()

    def close(self) -> None:
        """Delete the directory, unless it has replaced the replica."""
        if self._engine is not None:
            with suppress(StorageError):
                self._engine.close()
            shutil.rmtree(self._staging, ignore_errors=True)


def swap(directory: str) -> None:
    """Replace a closed replica with the staged one. After a crash, one of the two is intact."""
    retry_interrupted(os.rename, directory, f"{directory}.old")
    retry_interrupted(os.rename, f"{directory}.new", directory)
    sync_directory(os.path.dirname(directory))


def remove_replaced(directory: str) -> None:
    """Clean up after `swap`, or revert it if it was interrupted between its two renames."""
    old = f"{directory}.old"
    if os.path.exists(old) and os.path.exists(directory):
        retry_interrupted(shutil.rmtree, old)
    elif os.path.exists(old):
        retry_interrupted(os.rename, old, directory)
