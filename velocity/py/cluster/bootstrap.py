"""Converts a standalone data directory into the first node of a cluster.

Its collections move to the replica engine with their versions and timestamps. They are dropped from
the original engine only after the copy is complete.
"""

import os
import shutil
from collections.abc import Collection, Mapping
from contextlib import closing

from velocity._core.engine import CollectionBase, Engine
from velocity._core.errors import ConfigError
from velocity._core.suggestions import similar
from velocity.py.api.database import VelocityDB
from velocity.py.backup.create import backup, open_backup
from velocity.py.backup.restore import building
from velocity.py.cluster.node.log_store import EngineLogStore
from velocity.py.cluster.raft.members import APPLIED, MEMBERS, REPLICA_META, Members, is_internal
from velocity.py.cluster.raft.versions import NEWEST
from velocity.py.config.cluster import ClusterConfig
from velocity.py.config.settings import Config
from velocity.py.embedded.backend import EmbeddedBackend
from velocity.py.embedded.indexes import stored_indexes
from velocity.py.embedded.search.index import drop_index
from velocity.py.records.enums import Consistency, StorageMode
from velocity.py.runtime.files import retry_interrupted, sync_directory

# The log starts after this index, so that an empty node never appears to have the existing data.
START_INDEX = 2
UNUSED_ADDRESS = "localhost:0"  # the node reports its address when it starts


def bootstrap(
    engine: Engine, config: Config, cluster: ClusterConfig, local: Collection[str] = ()
) -> None:
    """Move an engine's collections to the replica engine, except those named in `local`.

    Raises ConfigError if this node cannot be the first one.
    """
    directory = str(config.data_dir)
    handles = {name: CollectionBase(engine, name) for name in engine.list_collections()}
    _check_local(directory, local, handles)
    default = _level_for_local(config, cluster)._level
    levels = {
        name: level
        for name, each in handles.items()
        if (level := each._level or default) and name not in local and not is_internal(name)
    }
    if not levels:
        return
    target = os.path.join(directory, "replicated")
    if not os.path.exists(target):
        _check_first_node(directory, list(levels), cluster)
        for name, level in levels.items():
            unique = [index.name for index in stored_indexes(handles[name]) if index.unique]
            if unique and level == Consistency.EVENTUAL._level:
                raise ConfigError(
                    f"{directory}: eventual collection {name!r} has the unique index "
                    f"{unique[0]!r}, which a cluster cannot enforce. Drop the index, or remove "
                    "the unique constraint from the schema"
                )
        # In older versions, a restored cluster would repeat the sequence numbers of the lost one.
        members = Members((cluster.node_id,), version=NEWEST)
        _copy(engine, config, target, levels, members)
    # After an interruption, only the copy shows which collections were to stay local.
    with closing(Engine(target, read_only=True, bounded=True)) as replica:
        moved = levels.keys() & replica.list_collections()
    for name in moved:
        engine.drop_collection(name)
        drop_index(engine, handles[name]._number)
    engine.flush()


def _level_for_local(config: Config, cluster: ClusterConfig) -> Consistency:
    """Return the level that the directory's `local` collections get.

    They keep it in the directory of a node, which may have discarded its other parts to join again.
    """
    parts = (os.path.join(str(config.data_dir), name) for name in ("journal", "eventual"))
    if cluster.join is not None or any(map(os.path.exists, parts)):
        return Consistency.LOCAL
    return config.default_consistency or Consistency.STRONG


def _check_local(
    directory: str, local: Collection[str], handles: Mapping[str, CollectionBase]
) -> None:
    for name in local:
        if name not in handles:
            raise ConfigError(
                f"{directory}: collection {name!r} does not exist",
                suggestions=similar(name, handles),
            )
        if (level := Consistency._of_level(handles[name]._level)) is not Consistency.LOCAL:
            raise ConfigError(
                f"{directory}: collection {name!r} must have consistency level 'local' to stay on "
                f"this node, got {level.value!r}. Omit it from --local"
            )


def _check_first_node(directory: str, moved: list[str], cluster: ClusterConfig) -> None:
    prefix = f"{directory}: the data directory has collections to replicate ({', '.join(moved)})"
    if cluster.join is not None:
        raise ConfigError(f"{prefix}, so this node cannot join a cluster. Use a new data directory")
    if cluster.peers:
        raise ConfigError(
            f"{prefix}, so this node must be the only initial member. Start it without peers, "
            "then let the other nodes join"
        )


def _copy(
    engine: Engine, config: Config, target: str, levels: Mapping[str, int], members: Members
) -> None:
    """Create the replica engine as a copy of the collections in `levels`, with these levels."""
    staging, copy = f"{target}.begun", f"{target}.copy"
    shutil.rmtree(staging, ignore_errors=True)
    try:
        backup(engine, copy)
        with open_backup(copy) as reader, building([(copy, reader)], staging, levels=levels):
            pass
    finally:
        if os.path.exists(copy):
            retry_interrupted(os.unlink, copy)
    with VelocityDB(Config(staging, storage_mode=config.storage_mode)) as replica:
        for name in replica.list_collections() - levels.keys():
            replica.drop_collection(name)
        meta = replica._create_legacy(REPLICA_META)
        meta.put(MEMBERS, members.to_dict())
        clock = meta[MEMBERS]._stamp  # later than the stamp of every document
        meta.put(APPLIED, {"index": START_INDEX, "term": 0, "clock": clock, "calls": 0})
        replica.flush()
    retry_interrupted(os.rename, staging, target)
    sync_directory(os.path.dirname(target))


def create_cluster(directory: str, name: str, local: Collection[str] = ()) -> None:
    """Make `name` the only member of a new cluster, with the data that the directory has.

    The collections in `local` are not replicated.

    Raises ConfigError if the directory already belongs to a node.
    """
    cluster = ClusterConfig(name, UNUSED_ADDRESS)
    members = Members((name,))
    journal = os.path.join(directory, "journal")
    if os.path.exists(journal):
        raise ConfigError(f"{directory} is already the data directory of a cluster node")
    config = Config(directory, storage_mode=StorageMode.PERSISTENT)
    with closing(EmbeddedBackend(config)) as backend:
        bootstrap(backend.engine, config, cluster, local)
        EngineLogStore(journal, name, members, 1).close()
