"""How much of its Raft log a node retains."""

from velocity._core.waiting import steady_clock
from velocity.py.cluster.raft.consensus import Consensus
from velocity.py.platform.cgroup import budget

RETAINED_ENTRIES = 10_000  # kept after log compaction, for lagging followers
RETAINED_BYTES = budget(64 << 20, 32)  # limit on their size, since they are also in memory
# The most that the log retains for a follower that is catching up from a snapshot.
CATCH_UP_ENTRIES, CATCH_UP_BYTES = budget(1_000_000, 4096), budget(1 << 30, 8)
COMPACTION_RETRY = 1.0  # seconds between two log compactions while entries must be retained


class LogRetention:
    """Starts the compactions of one Raft instance's log."""

    def __init__(self, consensus: Consensus) -> None:
        self._consensus = consensus
        self._next_compaction = 0.0

    def compact_if_due(self) -> None:
        """Compact the log once it has twice the retained amount."""
        consensus, log = self._consensus, self._consensus.log
        if len(log.entries) <= 2 * RETAINED_ENTRIES and log.size <= 2 * RETAINED_BYTES:
            return
        if consensus.compaction.target or steady_clock() < self._next_compaction:
            return
        too_large = log.size > CATCH_UP_BYTES
        consensus.compaction.start(
            min(RETAINED_ENTRIES, log.count_within(RETAINED_BYTES)),
            log.count_within(CATCH_UP_BYTES) if too_large else CATCH_UP_ENTRIES,
        )
        if consensus.snapshots.needed or consensus.applier.is_full():
            self._next_compaction = steady_clock() + COMPACTION_RETRY
