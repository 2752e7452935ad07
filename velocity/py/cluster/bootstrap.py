"""A single node's directory becomes a cluster's first node, with all that it holds.

Its replicated collections move into the engine that the log changes, with versions and times. They
are gone from the old one only when they are whole in the new one.
"""

from __future__ import annotations

import os
import shutil

from velocity._core.errors import ConfigError
from velocity.py.api.database import VelocityDB
from velocity.py.backup.create import backup
from velocity.py.backup.restore import restore
from velocity.py.cluster.raft.members import OWN, Members
from velocity.py.cluster.state.replica import AT, MEMBERS
from velocity.py.config.cluster import ClusterConfig
from velocity.py.config.settings import Config
from velocity.py.embedded.search.index import drop_index
from velocity.py.records.enums import Consistency
from velocity.py.runtime.files import retry_interrupted, sync_directory

BEGIN = 2  # the log begins behind this entry, so that no empty node seems to have what came before


def take_over(db: VelocityDB, names: list[str], cluster: ClusterConfig) -> None:
    """Move the replicated ones of these collections to where a node has them. Raises ConfigError
    when this node cannot be the first one."""
    directory = str(db.config.data_dir)
    handles = {name: VelocityDB._handle(db, name) for name in names}
    moved = [name for name, each in handles.items() if each.consistency is not Consistency.LOCAL]
    if not moved:
        return
    target = os.path.join(directory, "replicated")
    if not os.path.exists(target):
        _refuse(directory, moved, cluster)
        for name in moved:
            unique = [index.name for index in handles[name].indexes if index.unique]
            if unique and handles[name].consistency is Consistency.EVENTUAL:
                raise ConfigError(
                    f"{directory}: collection {name!r} is eventual, and no cluster can keep its "
                    f"unique index {unique[0]!r}: drop that, or the unique field of its schema"
                )
        _copy(db, target, sorted(set(names) - set(moved)), Members((cluster.node_id,)))
    for name in moved:
        db._engine.drop_collection(name)
        drop_index(db._engine, handles[name]._number)
    db._forget_handles(moved)
    db._engine.flush()


def _refuse(directory: str, moved: list[str], cluster: ClusterConfig) -> None:
    has = f"{directory}: has replicated collections of its own ({', '.join(moved)})"
    if cluster.join is not None:
        raise ConfigError(f"{has}: a node that joins gets the cluster's: use a new directory")
    if cluster.peers:
        raise ConfigError(f"{has}: begin with this node alone, without peers, and let others join")


def _copy(db: VelocityDB, target: str, local: list[str], members: Members) -> None:
    """Make the replicated engine: a copy of everything, without what is local."""
    begun, copy = f"{target}.begun", f"{target}.copy"
    shutil.rmtree(begun, ignore_errors=True)
    try:
        backup(db._engine, copy)
        restore(copy, begun)
    finally:
        if os.path.exists(copy):
            retry_interrupted(os.unlink, copy)
    with VelocityDB(Config(begun, storage_mode=db.config.storage_mode)) as made:
        for name in local:
            made.drop_collection(name)
        own = made.create_collection(OWN)
        own.put(MEMBERS, members.plain())
        clock = own[MEMBERS]._stamp  # above those of all documents
        own.put(AT, {"index": BEGIN, "term": 0, "clock": clock, "calls": 0})
        made.flush()
    retry_interrupted(os.rename, begun, target)
    sync_directory(os.path.dirname(target))
