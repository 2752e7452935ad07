"""Writes that wait until more nodes have them on disk than the majority that has committed them.

The leader knows how far each member has confirmed the log. A node asks it again until it says yes.
"""

from __future__ import annotations

from typing import Any

Message = dict[str, Any]


class Copies:
    """The questions that a leader has not answered yet."""

    def __init__(self, consensus: Any) -> None:
        self.c = consensus
        # By node and number of the question: when it came, the entry, how many must have that.
        self.asked: dict[tuple[str, int], tuple[float, int, int]] = {}

    def on_copies(self, peer: str, m: Message) -> None:
        """The entry is committed, so each leader has the same one there."""
        if self.c.leads:
            self.asked[peer, m["number"]] = self.c.clock(), m["index"], m["count"]

    def serve(self) -> None:
        """Answer those whose entries have their copies. The others are asked again."""
        c = self.c
        for (peer, number), (came, index, count) in list(self.asked.items()):
            if not c.leads or c.clock() > came + c.timing.patience:
                del self.asked[peer, number]
            elif self._count(index) >= count:
                del self.asked[peer, number]
                c.barriers.grant(peer, number, index)

    def _count(self, index: int) -> int:
        c = self.c
        return sum(name == c.name or c.match(name) >= index for name in c.journal.members()[1].all)
