"""Converts a standalone data directory into the first node of a cluster.

Its replicated collections move to the replica engine with their versions and timestamps. They are
dropped from the original engine only after the copy is complete.
"""

import os
import shutil
from contextlib import closing

from velocity._core.engine import CollectionBase, Engine
from velocity._core.errors import ConfigError
from velocity.py.api.database import VelocityDB
from velocity.py.backup.create import backup
from velocity.py.backup.restore import restore
from velocity.py.cluster.node.log_store import EngineLogStore
from velocity.py.cluster.raft.members import APPLIED, MEMBERS, REPLICA_META, Members
from velocity.py.cluster.raft.versions import VERSION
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


def bootstrap(engine: Engine, config: Config, cluster: ClusterConfig) -> None:
    """Move an engine's replicated collections to the replica engine.

    Raises ConfigError if this node cannot be the first one.
    """
    directory, names = str(config.data_dir), engine.list_collections()
    handles = {name: CollectionBase(engine, name) for name in names}
    moved = [name for name, each in handles.items() if each._level != Consistency.LOCAL._level]
    if not moved:
        return
    target = os.path.join(directory, "replicated")
    if not os.path.exists(target):
        _check_first_node(directory, moved, cluster)
        for name in moved:
            unique = [index.name for index in stored_indexes(handles[name]) if index.unique]
            if unique and handles[name]._level == Consistency.EVENTUAL._level:
                raise ConfigError(
                    f"{directory}: eventual collection {name!r} has the unique index "
                    f"{unique[0]!r}, which a cluster cannot enforce. Drop the index, or remove "
                    "the unique constraint from the schema"
                )
        # In older versions, a restored cluster would repeat the sequence numbers of the lost one.
        members = Members((cluster.node_id,), version=VERSION)
        _copy(engine, config, target, sorted(set(names) - set(moved)), members)
    for name in moved:
        engine.drop_collection(name)
        drop_index(engine, handles[name]._number)
    engine.flush()


def _check_first_node(directory: str, moved: list[str], cluster: ClusterConfig) -> None:
    prefix = (
        f"{directory}: the data directory already has non-local collections ({', '.join(moved)})"
    )
    if cluster.join is not None:
        raise ConfigError(f"{prefix}, so this node cannot join a cluster. Use a new data directory")
    if cluster.peers:
        raise ConfigError(
            f"{prefix}, so this node must be the only initial member. Start it without peers, "
            "then let the other nodes join"
        )


def _copy(engine: Engine, config: Config, target: str, local: list[str], members: Members) -> None:
    """Create the replica engine as a copy of the database without its local collections."""
    staging, copy = f"{target}.begun", f"{target}.copy"
    shutil.rmtree(staging, ignore_errors=True)
    try:
        backup(engine, copy)
        restore(copy, staging)
    finally:
        if os.path.exists(copy):
            retry_interrupted(os.unlink, copy)
    with VelocityDB(Config(staging, storage_mode=config.storage_mode)) as replica:
        for name in local:
            replica.drop_collection(name)
        meta = replica.create_collection(REPLICA_META)
        meta.put(MEMBERS, members.to_dict())
        clock = meta[MEMBERS]._stamp  # later than the stamp of every document
        meta.put(APPLIED, {"index": START_INDEX, "term": 0, "clock": clock, "calls": 0})
        replica.flush()
    retry_interrupted(os.rename, staging, target)
    sync_directory(os.path.dirname(target))


def create_cluster(directory: str, name: str) -> None:
    """Make `name` the only member of a new cluster, with the data that the directory has.

    Raises ConfigError if the directory already belongs to a node.
    """
    cluster = ClusterConfig(name, UNUSED_ADDRESS)
    members = Members((name,))
    journal = os.path.join(directory, "journal")
    if os.path.exists(journal):
        raise ConfigError(f"{directory} is already the data directory of a cluster node")
    config = Config(directory, storage_mode=StorageMode.PERSISTENT)
    with closing(EmbeddedBackend(config)) as local:
        bootstrap(local.engine, config, cluster)
        EngineLogStore(journal, name, members, 1).close()
