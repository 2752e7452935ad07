"""The Raft log store: a separate engine with one document per entry.

The engine's guarantees for torn writes, corruption, full disks and failed syncs are those that Raft
requires. The operations between two syncs form one batch. The engine runs with `sync_writes` and
lays out its files for it: a sync writes a few pages, not the surrounding 64 KiB.
"""

import os
import secrets
from collections.abc import Iterator
from typing import Any

from velocity._core.errors import ConfigError, CorruptionError
from velocity.py.api.database import VelocityDB
from velocity.py.cluster.raft.log import REPLACE_NODE, LogEntry, PersistentState
from velocity.py.cluster.raft.members import Members
from velocity.py.config.settings import Config
from velocity.py.records.enums import StorageMode

BASE = "base"  # the document with the term, the vote and the start of the log
BATCH_BYTES = 8 << 20  # pending entries beyond this size are synced early
CACHE_MB = 4  # entries are read only once, at startup
# How the directory became that of a member. Directories of older releases have no origin.
FOUNDED, JOINED, RECOVERED = "founded", "joined", "recovered"


def _key(index: int) -> str:
    return f"e{index:016x}"


def _base(entry: LogEntry, members: Members) -> dict[str, Any]:
    return {"index": entry.log_index, "before": entry.term, "members": members.to_dict()}


def require_log(directory: str) -> None:
    """Raise ConfigError unless a data directory has a Raft log."""
    if not os.path.exists(os.path.join(directory, "journal", "MANIFEST")):
        raise ConfigError(
            f"{directory} is not the data directory of a cluster node: it has no Raft log"
        )


def last_position(journal: VelocityDB) -> tuple[int, int]:
    """Return the term and the index of the last entry in the database of an EngineLogStore."""
    for entry in journal["log"].scan(start="e", reverse=True, limit=1):
        return entry["term"], int(entry.id[1:], 16)
    base = journal["log"][BASE]
    return base["before"], base["index"]


class EngineLogStore:
    """A LogStore on an engine. `number` is the unique ID of the data directory."""

    def __init__(self, path: str, node: str, members: Members, start: int) -> None:
        """Open the store, or create it with `members` and the start index `start`.

        Raises ConfigError if it belongs to another node, or to one that has left its cluster.
        """
        self._db = VelocityDB(
            Config(
                path,
                storage_mode=StorageMode.PERSISTENT,
                sync_writes=True,
                cache_size=CACHE_MB,
                history_size=0,
            )
        )
        self._pending: list[tuple[Any, ...]] = []  # unsynced operations, for Engine.apply
        self._size = 0  # bytes of the pending entries
        self._first = self._last = 0  # first and last index, as in RaftLog; set by `load`
        self._log = self._db.create_collection("log", if_not_exists=True)
        self.created = BASE not in self._log
        if self.created:
            identity = {"node": node, "number": secrets.randbits(62), "left": False}
            identity["origin"] = FOUNDED if members.all else JOINED
            base = _base(LogEntry(b"", start, 0), members)
            self._log.put(BASE, {**base, **identity, "term": 0, "vote": None})
        base = self._log[BASE].fields
        self.number: int = base["number"]
        if base["left"] or base["node"] != node:
            self.close()
            reason = (
                "which has left its cluster. Join again with an empty data directory"
                if base["left"]
                else f"not to {node!r}. Correct node_id, or give this node its own data directory"
            )
            raise ConfigError(
                f"{os.path.dirname(path)}: the data directory belongs to node {base['node']!r}, "
                f"{reason}"
            )

    def close(self) -> None:
        self._db.close()

    def reclaim(self) -> int:
        """Erase the entries whose removal is synced, and return the bytes freed. Thread-safe."""
        return self._db.compact()

    def read(self, name: str, default: Any) -> Any:
        """Return a field that `save` has stored."""
        return self._log[BASE].to_dict().get(name, default)

    def save(self, **fields: Any) -> None:
        """Store facts about this node durably, such as that it has `left` its cluster."""
        self._change_base(fields)
        self.sync()

    def load(self) -> PersistentState:
        base = self._log[BASE]
        entries = [LogEntry(b"", base["index"], base["before"])]
        for entry in self._entries_after(entries[0]):
            entries.append(entry)
            if entries[-1].log_index != entries[-2].log_index + 1:
                path, missing = self._db.config.data_dir, entries[-2].log_index + 1
                raise CorruptionError(
                    f"{path}: entry {missing} of the Raft log is missing", remedy=REPLACE_NODE
                )
        self._first, self._last = entries[0].log_index, entries[-1].log_index
        return PersistentState(
            base["term"], base["vote"], entries, Members.from_dict(base["members"])
        )

    def _entries_after(self, start: LogEntry) -> Iterator[LogEntry]:
        for document in self._log.scan(start=_key(start.log_index + 1)):
            yield LogEntry(document["data"], int(document.id[1:], 16), document["term"])

    def append(self, entry: LogEntry) -> None:
        fields = {"term": entry.term, "data": entry.command}
        self._pending.append(("put", self._log, _key(entry.log_index), fields, None, None))
        self._last = entry.log_index
        self._size += len(entry.command)
        if self._size > BATCH_BYTES:
            self.sync()

    def save_vote(self, term: int, vote: str | None) -> None:
        self._change_base({"term": term, "vote": vote})

    def load_divergence(self) -> tuple[str, str]:
        state, reason = self._log[BASE].get("diverged", ("", ""))
        return state, reason

    def save_divergence(self, state: str, reason: str) -> None:
        self._change_base({"diverged": [state, reason]})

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
        self._db._backend.apply(ops)
