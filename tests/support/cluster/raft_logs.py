"""Appends entries to the Raft log of a stopped node, without the checks of a proposer."""

import struct
import time
from contextlib import closing

import velocity
from velocity._core.codec import sized_join
from velocity.py.cluster.node.log_store import BASE, EngineLogStore
from velocity.py.cluster.raft.entries import CallBatch, pack
from velocity.py.cluster.raft.log import DATA, RaftLog
from velocity.py.cluster.raft.members import Members
from velocity.py.wire.values import encoded

UNKNOWN_CALL = encoded({"method": "unknown", "args": []})


def calls_on(directory, name):
    """Return a function that encodes a call of a replicated collection."""
    with velocity.open(directory / "replicated", read_only=True) as replica:
        named = [name, replica[name]._number]
    return lambda method, *args: encoded({"method": method, "collection": named, "args": [*args]})


def stored(batch):
    """Encode a batch as the release of its protocol version did."""
    if batch.version >= 3:
        return pack(batch)
    session, version = (
        (batch.session | 1 << 63, b"\2") if batch.version == 2 else (batch.session, b"")
    )
    return sized_join(struct.pack("<QQQq", session, *batch[1:4]) + version, batch.calls)


def entry_of(*calls, version=2, **head):
    now = time.time_ns()
    return DATA + stored(CallBatch(now, 1, 0, now, list(calls), version)._replace(**head))


def append(directory, *commands):
    """Append entries in the term of the last one, and return the index of the first."""
    with velocity.open(directory / "journal", read_only=True) as journal:
        name = journal["log"][BASE]["node"]
    with closing(EngineLogStore(str(directory / "journal"), name, Members(), 0)) as store:
        last = RaftLog(store).entries[-1]
        for index, command in enumerate(commands, last.log_index + 1):
            store.append(last._replace(command=command, log_index=index))
        store.sync()
    return last.log_index + 1
