"""How far a node is behind the others, as it knows by itself.

Each message of the leader says how much is committed. One that waited on its way says what was true
when it left. The leader's clock is in it, and the message that came quickest tells what that is on
the clock here.
"""

from __future__ import annotations

from typing import Any

DRIFT = 1e-3  # two clocks that nobody sets differ by less in their speed


class LagEstimator:
    def __init__(self, consensus: Any) -> None:
        self.c = consensus
        self.caught_up_at = consensus.clock()  # when this node had all that was committed
        self.target = self.caught_up_at, 0  # when so much was committed
        self.term = 0
        self.last_heard = self.offset = (
            0.0  # when, and how far the clock here is before the leader's
        )

    def on_append_entries(self, m: dict[str, Any]) -> None:
        """Of the leader, before the entries in the message are taken."""
        now, sent = self.c.clock(), m["echo"][1]
        offset = now - sent
        if m["term"] == self.term:
            offset = min(offset, self.offset + DRIFT * (now - self.last_heard))
        self.term, self.last_heard, self.offset = m["term"], now, offset
        at, committed = self.target
        if sent + offset > at and self.c.raftLastApplied >= committed:  # else it is never reached
            self.caught_up_at, self.target = at, (sent + offset, m["commit_index"])

    def on_leader_tick(self) -> None:
        """This node leads: what is committed is what it has."""
        self.caught_up_at = self.c.clock()
        self.target = self.caught_up_at, self.c.raftCommitIndex

    def seconds(self) -> float:
        """Since this node had all that was committed. Any thread."""
        if self.c.is_leader:
            return 0.0
        at, committed = self.target
        return float(
            self.c.clock() - (at if self.c.raftLastApplied >= committed else self.caught_up_at)
        )
