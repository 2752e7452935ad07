"""Reads how up to date a stopped node is, without changing its directory."""

from __future__ import annotations

import os
from typing import NamedTuple

from velocity._core.engine import directory_owner
from velocity._core.errors import DatabaseLockedError
from velocity.py.api.database import VelocityDB
from velocity.py.cluster.node.log_store import BASE, last_position, require_log
from velocity.py.cluster.raft.members import REPLICA_META, Members
from velocity.py.cluster.state.replica import APPLIED, MEMBERS
from velocity.py.config.settings import Config
from velocity.py.embedded.backend import engine_of
from velocity.py.records.enums import StorageMode


class Position(NamedTuple):
    """The last entry that a node has. Within a cluster, a greater (term, index) is newer."""

    node_id: str
    cluster_id: int
    term: int  # of that entry. The node's current term also grows without new entries
    log_index: int
    diverged: bool


def position_of(directory: str) -> Position:
    """Raises ConfigError unless it is a node's directory, and DatabaseLockedError if in use."""
    require_log(directory)
    with _open(directory, "journal") as journal:
        pid, _ = owner = directory_owner(engine_of(journal))
        if any(owner):
            raise DatabaseLockedError(
                f"{directory} is in use. Stop the node before you read its position",
                pid,
            )
        base, last = journal["log"][BASE].to_dict(), last_position(journal)
    members = base["members"]
    if os.path.exists(os.path.join(directory, "replicated", "MANIFEST")):
        with _open(directory, "replicated") as replica:
            meta = replica[REPLICA_META]
            # A snapshot reaches the replica before it reaches the log.
            last = max(last, (meta[APPLIED]["term"], meta[APPLIED]["index"]))
            members = meta[MEMBERS].to_dict()
    diverged = any(base.get("diverged", ()))
    return Position(base["node"], Members.from_dict(members).cluster, *last, diverged)


def _open(directory: str, part: str) -> VelocityDB:
    path = os.path.join(directory, part)
    return VelocityDB(Config(path, storage_mode=StorageMode.PERSISTENT, read_only=True))
