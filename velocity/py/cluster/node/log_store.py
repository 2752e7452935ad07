"""The journal's disk: an engine of its own, whose documents are the entries.

What it promises for torn writes, damage, full disks and failed syncs is what the log needs.
The steps between two syncs are one batch. The engine syncs each batch, and so lays its files out
for that: a sync writes a few pages, and not the 64 KiB around them.
"""

from __future__ import annotations

import os
import secrets
from typing import Any

from velocity._core.errors import ConfigError, CorruptionError
from velocity.py.api.database import VelocityDB
from velocity.py.cluster.raft.log import LogEntry, PersistentState
from velocity.py.cluster.raft.members import Members
from velocity.py.config.settings import Config
from velocity.py.records.enums import StorageMode

BASE = "base"  # the document with the term, the vote, and where the log begins
BATCH_BYTES = 8 << 20  # bytes of entries from which on a batch waits for no more
CACHE_MB = 4  # megabytes: entries are read once, when the node starts


def _key(index: int) -> str:
    return f"e{index:016x}"


def _base(entry: LogEntry, members: Members) -> dict[str, Any]:
    return {"index": entry.log_index, "before": entry.term, "members": members.to_dict()}


class EngineLogStore:
    """number: of this directory, which no other has."""

    def __init__(self, path: str, node: str, members: Members, start: int) -> None:
        """members, start: of a log that is made now. Raises ConfigError when it is not this
        node's."""
        self._db = VelocityDB(
            Config(path, storage_mode=StorageMode.PERSISTENT, sync_writes=True, cache_size=CACHE_MB)
        )
        self._pending: list[tuple[Any, ...]] = []  # since the last sync, as Engine.apply takes them
        self._size = 0  # bytes of their entries
        self._first = self._last = 0  # as in Journal; `load` finds them
        self._log = self._db.create_collection("log", if_not_exists=True)
        if BASE not in self._log:
            identity = {"node": node, "number": secrets.randbits(62), "left": False}
            base = _base(LogEntry(b"", start, 0), members)
            self._log.put(BASE, {**base, **identity, "term": 0, "vote": None})
        base = self._log[BASE].fields
        self.number: int = base["number"]
        if base["left"] or base["node"] != node:
            self.close()
            reason = "which has left its cluster" if base["left"] else f"not to {node!r}"
            raise ConfigError(
                f"{os.path.dirname(path)}: belongs to node {base['node']!r}, {reason}: give this "
                "node a directory of its own"
            )

    def close(self) -> None:
        self._db.close()

    def mark_left(self) -> None:
        """This node has left its cluster for good."""
        self._change_base({"left": True})
        self.sync()

    def load(self) -> PersistentState:
        base = self._log[BASE]
        entries = [LogEntry(b"", base["index"], base["before"])]
        for document in self._log.scan(start="e"):
            entries.append(LogEntry(document["data"], int(document.id[1:], 16), document["term"]))
            if entries[-1].log_index != entries[-2].log_index + 1:
                path, missing = self._db.config.data_dir, entries[-2].log_index + 1
                raise CorruptionError(f"{path}: entry {missing} of the replicated log is missing")
        self._first, self._last = entries[0].log_index, entries[-1].log_index
        return PersistentState(
            base["term"], base["vote"], entries, Members.from_dict(base["members"])
        )

    def append(self, entry: LogEntry) -> None:
        fields = {"term": entry.term, "data": entry.command}
        self._pending.append(("put", self._log, _key(entry.log_index), fields, None, None))
        self._last = entry.log_index
        self._size += len(entry.command)
        if self._size > BATCH_BYTES:
            self.sync()

    def save_vote(self, term: int, vote: str | None) -> None:
        self._change_base({"term": term, "vote": vote})

    def truncate_from(self, index: int) -> None:
        self._remove(index, self._last)
        self._last = index - 1

    def compact(self, entry: LogEntry, members: Members) -> None:
        self._change_base(_base(entry, members))
        self._remove(self._first + 1, min(entry.log_index, self._last))
        self._first = entry.log_index

    def reset(self, entry: LogEntry, members: Members) -> None:
        self.truncate_from(self._first + 1)
        self.compact(entry, members)
        self._last = entry.log_index

    def _change_base(self, fields: dict[str, Any]) -> None:
        self._pending.append(("update", self._log, BASE, fields, None, None))

    def _remove(self, first: int, last: int) -> None:
        keys = map(_key, range(first, last + 1))
        self._pending += [("delete", self._log, key, None, None, None) for key in keys]

    def sync(self) -> None:
        ops, self._pending, self._size = self._pending, [], 0
        self._db._engine.apply(ops)
