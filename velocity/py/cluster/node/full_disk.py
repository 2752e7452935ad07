"""Recognizing a full disk, and restoring a node's state machine after one.

An engine rejects a batch that does not fit and stays intact. So the engines are in a state that a
crash could have left, and only the state in memory, which may be ahead of them, must be discarded.
"""

from __future__ import annotations

import errno
import shutil

from velocity.py.cluster.state.eventual import NUMBERS, EventualDatabase
from velocity.py.cluster.state.last_write_wins import Merger
from velocity.py.cluster.state.machine import DocumentStateMachine
from velocity.py.cluster.state.replica import Replica
from velocity.py.cluster.state.replica_backend import remove_replaced


def is_disk_full(error: BaseException) -> bool:
    return isinstance(error, OSError) and error.errno in (errno.ENOSPC, errno.EDQUOT)


def discard_snapshots(state: DocumentStateMachine) -> None:
    """Delete the files of unfinished snapshots, which may be what filled the disk."""
    state.release_snapshot()
    for directory in (state._directory, state.replica._directory):
        shutil.rmtree(f"{directory}.new", ignore_errors=True)


def reload_state(state: DocumentStateMachine) -> None:
    """Continue from the stored state. Handles and change streams stay valid."""
    _reopen(state.replica)
    _store_numbers(state.eventual)
    state.merger = Merger(state.eventual, state.name)
    state._arranged = None
    state._follow_catalog()


def _reopen(replica: Replica) -> None:
    """Replace the engine as a snapshot does, so that concurrent reads wait and then repeat."""
    with replica._swapping:
        replica.db.close()
        remove_replaced(replica._directory)
        replica._open()
        replica._swaps += 1


def _store_numbers(db: EventualDatabase) -> None:
    """Record the collections that an interrupted `arrange` has created or dropped."""
    for name in db.numbers:
        if name not in db:
            del db.backend.numbers[name]
            db.backend.clock_records.pop(name, None)
    db.own.put(NUMBERS, db.numbers)
