"""InstallSnapshot: sends the state in chunks to a follower that needs compacted entries.

pysyncobj's snapshot messages carry a commit index. That makes a follower commit its own divergent
tail and report lost writes as applied. These messages carry none.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from velocity.py.cluster.raft.syncobj import Peer

Message = dict[str, Any]


@dataclass
class _Outgoing:
    """A snapshot that is being sent to a follower."""

    chunks: Sequence[Any]
    at: tuple[int, int]  # index and term of the last included entry
    number: int
    last_progress: float  # when the follower last acknowledged a new chunk
    acked: int = 0


class SnapshotTransfer:
    def __init__(self, consensus: Any) -> None:
        self.c = consensus
        self.number = consensus.rng.getrandbits(40) << 20
        # The number and the chunks of the snapshot that is being received.
        self.incoming: tuple[int | None, Any] = (None, None)

    def on_role_change(self) -> None:
        self.outgoing: dict[str, _Outgoing] = {}

    def retained_indexes(self) -> list[int]:
        """Return the last included index of each active transfer.

        The log must retain what follows.
        """
        self.outgoing = {
            name: transfer for name, transfer in self.outgoing.items() if self._is_active(transfer)
        }
        return [transfer.at[0] for transfer in self.outgoing.values()]

    def finish(self, peer: str) -> None:
        if self.outgoing.pop(peer, None) and not self.outgoing:
            self.c.machine.release_snapshot()

    def _is_active(self, transfer: _Outgoing) -> bool:
        return bool(self.c.clock() - transfer.last_progress < 4 * self.c.timing.quorum_timeout)

    def send_chunk(self, peer: str) -> None:
        c, transfer = self.c, self.outgoing.get(peer)
        if transfer is None or not self._is_active(transfer):
            chunks = c.machine.snapshot(c.log.first_index)
            if chunks is None:  # still being created; the follower's next response triggers a retry
                return
            self.number += 1
            transfer = _Outgoing(chunks, chunks.at, self.number, c.clock())
            self.outgoing[peer] = transfer
        c.sequence += 1
        part = min(transfer.acked, len(transfer.chunks) - 1)
        c.send(
            peer,
            {
                "type": "piece",
                "term": c.raftCurrentTerm,
                "echo": (c.sequence, c.clock()),
                "number": transfer.number,
                "part": part,
                "parts": len(transfer.chunks),
                "data": transfer.chunks[part],
                "at": transfer.at,
            },
        )

    def on_chunk(self, peer: str, m: Message) -> None:
        c = self.c
        if c.election.reject_stale_term(peer, m):
            return
        c.on_leader_contact(m)
        leader = {"type": "append_entries", "term": m["term"], "commit_index": 0}
        # A heartbeat without any information about the log.
        c.adapter._onMessageReceived(Peer(peer), dict(leader))
        if self.incoming[0] != m["number"]:
            self.incoming = m["number"], c.machine.snapshot_sink()
        chunks = self.incoming[1]
        if m["part"] == len(chunks):
            chunks.append(m["data"])
        if len(chunks) < m["parts"]:
            ack = {"type": "more", "term": m["term"], "number": m["number"], "part": len(chunks)}
            c.send(peer, ack)
            return
        index, term = m["at"]
        if index > c.raftCommitIndex:
            # The snapshot is persisted immediately. After a crash from here on, `align_with_state`
            # repairs the log at startup.
            c.machine.install_snapshot(chunks)
            c.log.align_with_state(index, term, c.machine.members)
            c._SyncObj__raftLastApplied = index
        self.incoming = None, None
        # pysyncobj takes the commit index from this message and responds to it.
        leader.update(
            commit_index=index, prevLogIdx=index, prevLogTerm=term, entries=[], echo=m["echo"]
        )
        c.on_append_entries(peer, leader)

    def on_chunk_ack(self, peer: str, m: Message) -> None:
        transfer = self.outgoing.get(peer)
        current = self.c.is_leader and m["term"] == self.c.raftCurrentTerm
        if transfer and current and m["number"] == transfer.number:
            # A lower chunk number means that the follower has restarted the transfer.
            advanced, transfer.acked = m["part"] > transfer.acked, m["part"]
            if advanced:
                transfer.last_progress = self.c.clock()
                self.send_chunk(peer)
