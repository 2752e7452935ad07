"""Applies the Raft log of a node that is not running, whether or not its entries are committed.

A follower acknowledges an entry before it learns that the entry is committed. If the leader is
lost in between, an acknowledged write exists only in the follower's log.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import closing, contextmanager

from velocity.py.api.database import VelocityDB
from velocity.py.cluster.node.log_store import BASE, EngineLogStore
from velocity.py.cluster.raft.log import RaftLog
from velocity.py.cluster.raft.members import Members
from velocity.py.cluster.raft.versions import check_version
from velocity.py.cluster.state.machine import DocumentStateMachine
from velocity.py.config.settings import Config
from velocity.py.records.enums import StorageMode

SETTINGS = {"storage_mode": StorageMode.PERSISTENT}  # the data may be larger than memory


@contextmanager
def open_stopped(directory: str) -> Iterator[tuple[RaftLog, DocumentStateMachine]]:
    """Open the log and the state in a node's directory for writing, without starting Raft."""
    journal = os.path.join(directory, "journal")
    name = _release(journal)
    with closing(EngineLogStore(journal, name, Members(), 0)) as store:
        log = RaftLog(store)
        check_version(log.latest_members()[1].version)
        # As at startup, a missing state is rebuilt if the log is complete, and is an error if not.
        members, start = log.members_at(log.first_index), min(log.first_index, 1)
        state = DocumentStateMachine(directory, SETTINGS, name, members, start, lambda *_: None)
        with closing(state):
            log.align_with_state(*state.applied, state.members)
            yield log, state


def replay(log: RaftLog, state: DocumentStateMachine) -> None:
    """Apply all entries that the state lacks."""
    for entry in log.entries_from(state.applied[0] + 1):
        state.apply(entry.log_index, entry.term, entry.data(), log.members_at(entry.log_index))


def _release(journal: str) -> str:
    """Clear the mark that keeps a removed node from opening its log, and return the node's id."""
    config = Config(journal, storage_mode=StorageMode.PERSISTENT, sync_writes=True)
    with VelocityDB(config) as db:
        base = db["log"][BASE]
        if base["left"]:
            db["log"].update(BASE, {"left": False})
        return str(base["node"])
