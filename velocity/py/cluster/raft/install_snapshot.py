"""InstallSnapshot: sends the state in chunks to a follower that needs compacted entries, or that is
being rebuilt.

pysyncobj's snapshot messages carry a commit index. That makes a follower commit its own divergent
tail and report lost writes as applied. These messages carry none.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any

from velocity.py.cluster.raft.messages import Kind, Message, append_entries

if TYPE_CHECKING:
    from velocity.py.cluster.raft.consensus import Consensus


PATIENCE = 4  # in quorum timeouts; how long a transfer survives a silent follower


@dataclass
class _Outgoing:
    """A snapshot that is being sent to a follower."""

    chunks: Sequence[Any]
    at: tuple[int, int]  # index and term of the last included entry
    number: int
    acked: int = 0
    sent_at: float = 0.0  # of the last chunk


class SnapshotTransfer:
    def __init__(self, consensus: Consensus) -> None:
        self.c = consensus
        self.number = consensus.rng.getrandbits(40) << 20
        # The number and the chunks of the snapshot that is being received.
        self.incoming: tuple[int | None, Any] = (None, None)
        self.installing = False

    def on_role_change(self) -> None:
        self.outgoing: dict[str, _Outgoing] = {}
        # By follower, the index after which it needs the log. This lasts from the creation of its
        # snapshot until it has caught up.
        self.needed: dict[str, int] = {}
        self._rebuilding: dict[str, int] = {}  # by follower, the index that its snapshot must reach

    def release_unused(self) -> None:
        """Delete the files that an interrupted transfer has left, unless one is in progress."""
        if not (self.outgoing or self.needed or self.installing) and self.incoming[0] is None:
            self.c.machine.release_snapshot()

    # --- on the leader ---

    def retained_indexes(self) -> list[int]:
        """Return the indexes after which responsive followers need the log."""
        c = self.c
        for peer in list(self.needed):
            silence = c.clock() - c.membership.last_heard.get(peer, -1e9)
            if silence > PATIENCE * c.timing.quorum_timeout:
                del self.needed[peer]
                self._finish(peer)
        return [max(index, c.match_index(peer)) for peer, index in self.needed.items()]

    def on_append_response(self, peer: str, m: Message) -> None:
        """Serve a follower's request to be rebuilt, or end its transfer."""
        c = self.c
        if "resync" in m:
            # A forked follower discards its log, so the snapshot must have every entry that was
            # committed with its acknowledgement.
            required = self._rebuilding.get(peer, c.commit_index)
            self._rebuilding[peer] = max(required, m["resync"])
            transfer = self.outgoing.get(peer)
            if transfer is None or not 0 <= c.clock() - transfer.sent_at < 2 * c.timing.heartbeat:
                self.send_chunk(peer)
        elif peer in self.needed and m["success"] and not m.get("busy"):
            self._finish(peer)
            if c.match_index(peer) >= c.commit_index:
                del self.needed[peer]

    def _finish(self, peer: str) -> None:
        self._rebuilding.pop(peer, None)
        if self.outgoing.pop(peer, None) and not self.outgoing:
            self.c.machine.release_snapshot()

    def _transfer_to(self, peer: str) -> _Outgoing | None:
        """Return the transfer to a follower, or None while its snapshot is being created."""
        c, transfer = self.c, self.outgoing.get(peer)
        first = max(c.log.first_index, c.compaction.target, self._rebuilding.get(peer, 0))
        if transfer is None or transfer.at[0] < first:
            self.outgoing.pop(peer, None)
            self.needed[peer] = first
            if c.applier.flushed < first:  # a snapshot has the position of the persisted state
                if c.applier.queued >= first:
                    c.applier.flush()
                return None
            chunks = c.machine.snapshot(first)
            if chunks is None:
                self.outgoing.clear()  # the new snapshot replaces the one that they were reading
                return None
            self.number += 1
            transfer = self.outgoing[peer] = _Outgoing(chunks, chunks.at, self.number)
            self.needed[peer] = transfer.at[0]
        return transfer

    def send_chunk(self, peer: str) -> bool:
        """Send the next chunk. Returns False if there is none yet, or it is on its way."""
        c = self.c
        transfer = None if c.divergence.stopped else self._transfer_to(peer)
        if transfer is None:
            return False
        part = min(transfer.acked, len(transfer.chunks) - 1)
        pending = c.fragments.unacknowledged(peer, Kind.SNAPSHOT_CHUNK)
        if any(each["number"] != transfer.number or each["part"] >= part for each in pending):
            return False
        c.sequence += 1
        data, transfer.sent_at = transfer.chunks[part], c.clock()
        c.fragments.send(
            peer,
            {
                "type": Kind.SNAPSHOT_CHUNK,
                "term": c.term,
                "echo": (c.sequence, c.clock()),
                "number": transfer.number,
                "part": part,
                "parts": len(transfer.chunks),
                "data": data,
                "cluster": c.machine.members.cluster,
                "at": transfer.at,
                "rebuild": peer in self._rebuilding,
            },
            len(data) if isinstance(data, bytes) else 0,
        )
        return True

    def on_chunk_ack(self, peer: str, m: Message) -> None:
        transfer = self.outgoing.get(peer)
        current = self.c.is_leader and m["term"] == self.c.term
        if transfer and current and m["number"] == transfer.number:
            # A lower chunk number means that the follower has restarted the transfer.
            advanced, transfer.acked = m["part"] > transfer.acked, m["part"]
            if advanced:
                self.send_chunk(peer)

    # --- on a follower ---

    def on_chunk(self, peer: str, m: Message) -> None:
        c = self.c
        if self._is_foreign(m) or c.election.reject_stale_term(peer, m):
            return
        c.on_leader_contact(m)
        c.follow(peer, m["term"])
        index, term = m["at"]
        if self.installing:
            c.decline(peer)
        elif self._is_needed(m):
            self._receive(peer, m)
        else:  # respond as to a heartbeat at the snapshot's position
            heartbeat = append_entries(m["term"], index, index, term)
            c.on_append_entries(peer, {**heartbeat, "echo": m["echo"]})

    def _is_foreign(self, m: Message) -> bool:
        """Whether a snapshot is of another cluster. A connection may predate both cluster IDs."""
        own = self.c.machine.members.cluster
        return bool(own) and m.get("cluster", 0) not in (0, own)

    def _is_needed(self, m: Message) -> bool:
        c, index = self.c, m["at"][0]
        if c.divergence.forked:
            return bool(c.divergence.tickets and m.get("rebuild"))
        return bool(index > c.commit_index or (c.divergence.tickets and index >= c.applier.queued))

    def _receive(self, peer: str, m: Message) -> None:
        c = self.c
        if self.incoming[0] != m["number"]:
            self.incoming = m["number"], c.machine.snapshot_sink()
        chunks = self.incoming[1]
        if m["part"] == len(chunks):
            chunks.append(m["data"])
        if len(chunks) < m["parts"]:
            ack = Message(term=m["term"], number=m["number"], part=len(chunks))
            c.send(peer, {"type": Kind.SNAPSHOT_ACK, **ack})
            return
        # The snapshot is persisted immediately, so the leader's term must be. After a crash from
        # here on, `align_with_state` repairs the log at startup.
        c.persist()
        self.installing, c.compaction.target = True, 0
        index, term = m["at"]
        installed = partial(self._on_installed, index, term, c.divergence.forked)
        c.applier.submit(partial(c.machine.install_snapshot, chunks), installed)
        c.decline(peer)

    def _on_installed(self, index: int, term: int, forked: bool) -> None:
        c = self.c
        if forked:
            c.log.reset(index, term, c.machine.members)
        c.log.align_with_state(index, term, c.machine.members)
        c.commit_index = c.log.commit_index
        c.applier.restart_at(index)
        c.checksums.reset(index)
        self.installing, self.incoming = False, (None, None)
        c.divergence.on_rebuilt()
        c.persist()
        c.update_peers()
