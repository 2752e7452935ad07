"""Log compaction: discarding the entries that the persisted state includes."""

from __future__ import annotations

from typing import Any

STEP = 10_000  # entries that one tick discards


class Compaction:
    def __init__(self, consensus: Any) -> None:
        self.c = consensus
        self.target = 0  # the last entry to discard; 0 if no compaction is in progress

    def start(self, keep: int = 0, keep_max: int | None = None) -> None:
        """Begin to discard the applied entries, except the last `keep`.

        The entries that a follower needs after its snapshot are also retained, as long as the log
        has at most `keep_max` entries.
        """
        c = self.c
        if c.snapshots.installing:
            return
        target = c.raftLastApplied - keep
        oldest = 0 if keep_max is None else c.log.last_index - keep_max
        for index in c.snapshots.retained_indexes():
            target = min(target, max(index, oldest))
        if target > c.log.first_index:
            self.target = target
            self.advance()

    def advance(self) -> None:
        """Flush the state if necessary, and then discard the next entries."""
        c = self.c
        if c.applier.flushed < self.target:
            c.applier.flush()
            return
        c.log.compact(min(self.target, c.log.first_index + STEP))
        if c.log.first_index >= self.target:
            self.target = 0
