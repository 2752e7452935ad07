"""The engine of a replica: its settings, its backend, and its directory."""

from __future__ import annotations

import os
import shutil
from typing import Any

from velocity._core.engine import CollectionBase
from velocity._core.errors import ConsistencyError, NotFoundError
from velocity.py.api.backend import Backend
from velocity.py.api.collection import Collection
from velocity.py.api.watch import MakeEvent
from velocity.py.backup.create import open_backup
from velocity.py.backup.restore import building
from velocity.py.cluster.raft.members import APPLIED, REPLICA_META
from velocity.py.cluster.state.collections import ReplicaCollection
from velocity.py.cluster.state.history import History, ReplicaReader
from velocity.py.cluster.state.reservations import reject_if_reserved
from velocity.py.config.settings import Config
from velocity.py.embedded.backend import EmbeddedBackend
from velocity.py.embedded.collection import EmbeddedCollection
from velocity.py.records.enums import Consistency
from velocity.py.runtime.files import retry_interrupted, sync_directory
from velocity.py.schema.definition import Schema


class ReplicaConfig(Config):
    """Settings of the replica engine. It need not sync writes, because the Raft log is durable."""

    def engine_settings(self) -> dict[str, Any]:
        own = {"deterministic": True, "replica": True, "soft_limit": True, "sync_writes": False}
        return {**super().engine_settings(), **own}


class ReplicaBackend(EmbeddedBackend):
    """The backend of one open replica."""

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
        meta = CollectionBase(engine, REPLICA_META)
        if APPLIED in meta:  # else the node was killed during its first start
            meta.update(APPLIED, {"first": None})  # the history of changes begins after this
    return staging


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
