"""Turns the stopped survivor of a cluster that has lost its majority into a new cluster.

The first durable change is a configuration entry with a new cluster ID, in which the node is the
only member. An interrupted recovery thus leaves either the old member, or a node that commits its
complete log when it starts. In both cases the recovery can be repeated.
"""

import os
import secrets
from contextlib import closing
from typing import NamedTuple, cast

from velocity._core.engine import directory_owner
from velocity._core.errors import ConfigError, DatabaseLockedError
from velocity.py.api.database import VelocityDB
from velocity.py.cluster.node.log_store import (
    BASE,
    RECOVERED,
    EngineLogStore,
    last_position,
    require_log,
)
from velocity.py.cluster.raft.log import RaftLog
from velocity.py.cluster.raft.members import APPLIED, MEMBERS, REPLICA_META, Members, pack_members
from velocity.py.cluster.raft.versions import NEWEST
from velocity.py.cluster.replay import open_stopped, replay
from velocity.py.cluster.skipped import Skipped, Skipping
from velocity.py.cluster.state.machine import DocumentStateMachine
from velocity.py.config.settings import Config
from velocity.py.embedded.backend import EmbeddedBackend, engine_of
from velocity.py.records.enums import StorageMode


class Recovery(NamedTuple):
    """The result of `recover`."""

    node_id: str
    cluster_id: int
    entries: int  # the entries of the log that the node had not applied
    removed: list[str]  # the other members of the old cluster


def recover(directory: str, skipping: Skipping | None = None) -> Recovery:
    """Make a stopped node the only member of a new cluster.

    The calls that are skipped are saved in the directory, because the log is discarded.

    Raises ConfigError if the directory is not that of a member, and DatabaseLockedError if it is in
    use.
    """
    requested, report = skipping or Skipping()

    def save(skipped: Skipped) -> None:
        skipped.save(directory)
        report(skipped)

    require_log(directory)
    with closing(_lock(directory)), open_stopped(directory) as (log, state):
        name, old = state.name, log.latest_members()[1]
        store = cast(EngineLogStore, log.store)
        if not old.all:
            raise ConfigError(
                f"{directory}: node {name!r} has not received any data from its cluster. Recover "
                "another node, or restore a backup"
            )
        members = Members(
            voters=(name,),
            info={name: {**old.info.get(name, {}), "directory": store.number}},
            cluster=secrets.randbits(62) + 1,
            version=NEWEST,  # whose sequence numbers depend on the cluster ID
            settings=old.settings,
            agreed=old.agreed,
        )
        entries = max(0, log.last_index - state.replica.applied[0])
        removed = sorted({*old.all, *state.members.all} - {name})
        _commit_all(log, state, members, Skipping(requested, save))
        store.save(origin=RECOVERED, restored=False, seen={})
    return Recovery(name, members.cluster, entries, removed)


def _lock(directory: str) -> EmbeddedBackend:
    """Open the engine of the local collections, whose lock a node takes first."""
    try:
        return EmbeddedBackend(Config(directory, storage_mode=StorageMode.PERSISTENT))
    except DatabaseLockedError as error:
        process = f" by process {error.pid}" if error.pid else ""
        raise DatabaseLockedError(
            f"{directory} is in use{process}. Stop the node before you recover it", error.pid
        ) from None


def _commit_all(
    log: RaftLog, state: DocumentStateMachine, members: Members, skipping: Skipping
) -> None:
    """Apply the complete log and then `members`, and leave the log empty."""
    # After a snapshot, one part of the state can be ahead of the log and of the other part.
    ahead_index, ahead_term = max(state.replica.applied, state.merger.applied)
    term = max(log.term, ahead_term) + 1
    log.setCurrentTerm(term, None)
    log.save_divergence("", "")  # its data defines the new cluster
    log.add(pack_members(members), log.last_index + 1, term)
    log.sync()
    replay(log, state, skipping)
    end = max(log.last_index, ahead_index) + 1
    state.apply(end, term, None, members)
    state.flush()
    log.align_with_state(end, term, members)
    log.sync()


class LastEntry(NamedTuple):
    """The last entry that a node has. Within a cluster, a greater (term, index) is newer."""

    node_id: str
    cluster_id: int
    term: int  # of that entry. The node's current term also grows without new entries
    log_index: int
    diverged: bool


def position_of(directory: str) -> LastEntry:
    """Read how up to date a stopped node is, without changing its directory.

    Raises ConfigError unless it is a node's directory, and DatabaseLockedError if in use.
    """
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
    return LastEntry(base["node"], Members.from_dict(members).cluster, *last, diverged)


def _open(directory: str, part: str) -> VelocityDB:
    path = os.path.join(directory, part)
    return VelocityDB(Config(path, storage_mode=StorageMode.PERSISTENT, read_only=True))
