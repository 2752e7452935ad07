"""A follower's estimate of its own replication lag.

Every AppendEntries carries the leader's commit index and clock as of the time it was sent, however
long it was delayed. The message with the lowest delay gives the offset between the leader's clock
and the local one.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from velocity.py.cluster.raft.messages import Message

if TYPE_CHECKING:
    from velocity.py.cluster.raft.consensus import Consensus

DRIFT = 1e-3  # upper bound on the relative drift of two monotonic clocks


class LagEstimator:
    def __init__(self, consensus: Consensus) -> None:
        self.c = consensus
        self.caught_up_at = consensus.clock()  # when this node last had every committed entry
        self.target = self.caught_up_at, 0  # a time, and the commit index at that time
        self.term = 0
        # The time of the last message, and the local clock minus the leader's.
        self.last_heard = self.offset = 0.0

    def start_behind(self, seconds: float) -> None:
        """Record that the node was last known to be up to date this long before it started."""
        self.caught_up_at -= seconds
        self.target = self.caught_up_at, 0

    def on_leader_contact(self, m: Message) -> None:
        """Update the offset between the clocks."""
        now, sent = self.c.clock(), m["echo"][1]
        offset = now - sent
        if m["term"] == self.term:
            offset = min(offset, self.offset + DRIFT * (now - self.last_heard))
        self.term, self.last_heard, self.offset = m["term"], now, offset

    def leader_time(self, time: float) -> list[float]:
        """Return the leader's term, and the earliest time on its clock at a future local time."""
        return [self.term, time - self.offset - DRIFT * (time - self.last_heard)]

    def on_append_entries(self, m: Message) -> None:
        """Update the estimate. Must be called before the entries of the message are appended."""
        sent, (at, committed) = m["echo"][1] + self.offset, self.target
        # Keep the target until it is reached, or it never would be.
        if sent > at and self.c.last_applied >= committed:
            self.caught_up_at, self.target = at, (sent, m["commit_index"])

    def on_leader_tick(self) -> None:
        """Record that this node is the leader, and had every entry when a majority followed."""
        self.caught_up_at = self.c.read_index.confirmed_at
        self.target = self.caught_up_at, self.c.commit_index

    def seconds(self) -> float:
        """Return the seconds since this node had applied every committed entry. Thread-safe."""
        if self.c.is_leader:
            return max(self.c.applier.delay(), self.c.read_index.unconfirmed_for())
        at, committed = self.target
        return self.c.clock() - (at if self.c.last_applied >= committed else self.caught_up_at)
