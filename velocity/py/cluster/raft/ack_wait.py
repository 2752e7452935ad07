"""Writes that wait until more nodes have them on disk than the majority that has committed them.

The leader knows how far each member has confirmed the log. A node asks it again until it says yes.
"""

from __future__ import annotations

from typing import Any

Message = dict[str, Any]


class AckWait:
    """The questions that a leader has not answered yet."""

    def __init__(self, consensus: Any) -> None:
        self.c = consensus
        # By node and number of the question: when it came, the entry, how many must have that.
        self.pending: dict[tuple[str, int], tuple[float, int, int]] = {}

    def on_request(self, peer: str, m: Message) -> None:
        """The entry is committed, so each leader has the same one there."""
        if self.c.is_leader:
            self.pending[peer, m["number"]] = self.c.clock(), m["index"], m["count"]

    def serve(self) -> None:
        """Answer those whose entries have their copies. The others are asked again."""
        c = self.c
        for (peer, number), (received, index, count) in list(self.pending.items()):
            if not c.is_leader or c.clock() > received + c.timing.election_timeout:
                del self.pending[peer, number]
            elif self._count_acks(index) >= count:
                del self.pending[peer, number]
                c.read_index.grant(peer, number, index)

    def _count_acks(self, index: int) -> int:
        c = self.c
        return sum(
            name == c.name or c.match_index(name) >= index for name in c.log.latest_members()[1].all
        )
