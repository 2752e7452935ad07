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
from velocity.py.cluster.raft.log import Kept, Row
from velocity.py.cluster.raft.members import Members
from velocity.py.config.settings import Config
from velocity.py.records.enums import StorageMode

BASE = "base"  # the document with the term, the vote, and where the log begins
TOGETHER = 8 << 20  # bytes of entries from which on a batch waits for no more
CACHE = 4  # megabytes: entries are read once, when the node starts


def _key(index: int) -> str:
    return f"e{index:016x}"


def _base(row: Row, members: Members) -> dict[str, Any]:
    return {"index": row.at, "before": row.term, "members": members.plain()}


class JournalDisk:
    """number: of this directory, which no other has."""

    def __init__(self, path: str, node: str, members: Members, start: int) -> None:
        """members, start: of a log that is made now. Raises ConfigError when it is not this
        node's."""
        self._db = VelocityDB(
            Config(path, storage_mode=StorageMode.PERSISTENT, sync_writes=True, cache_size=CACHE)
        )
        self._steps: list[tuple[Any, ...]] = []  # since the last sync, as Engine.apply takes them
        self._size = 0  # bytes of their entries
        self._first = self._last = 0  # as in Journal; `load` finds them
        self._log = self._db.create_collection("log", if_not_exists=True)
        if BASE not in self._log:
            about = {"node": node, "number": secrets.randbits(62), "left": False}
            base = _base(Row(b"", start, 0), members)
            self._log.put(BASE, {**base, **about, "term": 0, "vote": None})
        base = self._log[BASE].fields
        self.number: int = base["number"]
        if base["left"] or base["node"] != node:
            self.close()
            why = "which has left its cluster" if base["left"] else f"not to {node!r}"
            raise ConfigError(
                f"{os.path.dirname(path)}: belongs to node {base['node']!r}, {why}: give this node "
                "a directory of its own"
            )

    def close(self) -> None:
        self._db.close()

    def leave(self) -> None:
        """This node has left its cluster for good."""
        self._change_base({"left": True})
        self.sync()

    def load(self) -> Kept:
        base = self._log[BASE]
        rows = [Row(b"", base["index"], base["before"])]
        for document in self._log.scan(start="e"):
            rows.append(Row(document["data"], int(document.id[1:], 16), document["term"]))
            if rows[-1].at != rows[-2].at + 1:
                path, missing = self._db.config.data_dir, rows[-2].at + 1
                raise CorruptionError(f"{path}: entry {missing} of the replicated log is missing")
        self._first, self._last = rows[0].at, rows[-1].at
        return Kept(base["term"], base["vote"], rows, Members.of(base["members"]))

    def add(self, row: Row) -> None:
        fields = {"term": row.term, "data": row.command}
        self._steps.append(("put", self._log, _key(row.at), fields, None, None))
        self._last = row.at
        self._size += len(row.command)
        if self._size > TOGETHER:
            self.sync()

    def promise(self, term: int, vote: str | None) -> None:
        self._change_base({"term": term, "vote": vote})

    def cut(self, index: int) -> None:
        self._remove(index, self._last)
        self._last = index - 1

    def drop(self, row: Row, members: Members) -> None:
        self._change_base(_base(row, members))
        self._remove(self._first + 1, min(row.at, self._last))
        self._first = row.at

    def reset(self, row: Row, members: Members) -> None:
        self.cut(self._first + 1)
        self.drop(row, members)
        self._last = row.at

    def _change_base(self, fields: dict[str, Any]) -> None:
        self._steps.append(("update", self._log, BASE, fields, None, None))

    def _remove(self, first: int, last: int) -> None:
        keys = map(_key, range(first, last + 1))
        self._steps += [("delete", self._log, key, None, None, None) for key in keys]

    def sync(self) -> None:
        steps, self._steps, self._size = self._steps, [], 0
        self._db._engine.apply(steps)
