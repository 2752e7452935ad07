"""Waiting until more nodes than a majority have persisted a write (`quorum_size`).

Only the leader knows the match index of each member, so a node repeats its request to the leader
until it is granted.
"""

from __future__ import annotations

from typing import Any

Message = dict[str, Any]


class AckWait:
    """The acknowledgement requests that the leader has not granted yet."""

    def __init__(self, consensus: Any) -> None:
        self.c = consensus
        # (peer, request number) -> (time received, log index, required acknowledgements)
        self.pending: dict[tuple[str, int], tuple[float, int, int]] = {}

    def on_request(self, peer: str, m: Message) -> None:
        """Queue a request.

        The entry is committed, so every leader has the same one at that index.
        """
        if self.c.is_leader:
            self.pending[peer, m["number"]] = self.c.clock(), m["index"], m["count"]

    def serve(self) -> None:
        """Grant the requests that have enough acknowledgements.

        Expired requests are dropped, and their senders retry.
        """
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
