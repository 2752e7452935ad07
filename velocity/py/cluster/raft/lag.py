"""How far a node is behind the others, as it knows by itself.

Each message of the leader says how much is committed. One that waited on its way says what was true
when it left. The leader's clock is in it, and the message that came quickest tells what that is on
the clock here.
"""

from __future__ import annotations

from typing import Any

DRIFT = 1e-3  # two clocks that nobody sets differ by less in their speed


class Behind:
    def __init__(self, consensus: Any) -> None:
        self.c = consensus
        self.whole = consensus.clock()  # when this node had all that was committed
        self.mark = self.whole, 0  # when so much was committed
        self.term = 0
        self.heard = self.shift = 0.0  # when, and how far the clock here is before the leader's

    def hear(self, m: dict[str, Any]) -> None:
        """Of the leader, before the entries in the message are taken."""
        now, said = self.c.clock(), m["echo"][1]
        shift = now - said
        if m["term"] == self.term:
            shift = min(shift, self.shift + DRIFT * (now - self.heard))
        self.term, self.heard, self.shift = m["term"], now, shift
        at, committed = self.mark
        if said + shift > at and self.c.raftLastApplied >= committed:  # else it is never reached
            self.whole, self.mark = at, (said + shift, m["commit_index"])

    def lead(self) -> None:
        """This node leads: what is committed is what it has."""
        self.whole = self.c.clock()
        self.mark = self.whole, self.c.raftCommitIndex

    def seconds(self) -> float:
        """Since this node had all that was committed. Any thread."""
        if self.c.leads:
            return 0.0
        at, committed = self.mark
        return float(self.c.clock() - (at if self.c.raftLastApplied >= committed else self.whole))
