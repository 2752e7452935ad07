"""InstallSnapshot: sends the state in chunks to a follower that needs compacted entries, or that is
being rebuilt.

pysyncobj's snapshot messages carry a commit index. That makes a follower commit its own divergent
tail and report lost writes as applied. These messages carry none.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple

from velocity.py.cluster.raft.messages import Kind, Message, append_entries
from velocity.py.cluster.raft.state_machine import Snapshot
from velocity.py.runtime.threads import no_op

if TYPE_CHECKING:
    from velocity.py.cluster.raft.consensus import Consensus


PATIENCE = 4  # in quorum timeouts; how long a transfer survives a silent follower
PAUSE_MAX = 32  # in election timeouts; the pause after a failed transfer doubles up to this
RESEND_DELAY = 0.5  # in election timeouts, for a chunk that is not acknowledged
BACKLOG_MAX = 2  # chunks that a follower has received and not stored
UNKNOWN_COUNT = 1 << 62  # the `parts` of all chunks but the last


@dataclass
class _Outgoing:
    """A snapshot that is being sent to a follower."""

    snapshot: Snapshot
    number: int
    acked: int = 0
    sent_at: float | None = None  # when the unacknowledged chunk was last on its way


class _Pause(NamedTuple):
    """The wait before the next transfer to a follower."""

    length: float  # in election timeouts
    since: float


@dataclass
class _Incoming:
    """A snapshot that is being received."""

    head: Message  # its first chunk, without the data
    peer: str
    sink: Any
    received: int = 0
    stored: int = 0


class SnapshotTransfer:
    def __init__(self, consensus: Consensus) -> None:
        self.c = consensus
        self.number = consensus.rng.getrandbits(40) << 20
        self.outgoing: dict[str, _Outgoing] = {}
        self.incoming: _Incoming | None = None
        self.installing = False
        self.chunks_stored = 0  # of all snapshots
        self._open_sinks = 0

    def on_role_change(self) -> None:
        for peer in list(self.outgoing):
            self._close(peer)
        # By follower, the index after which it needs the log. This lasts from the creation of its
        # snapshot until it has caught up.
        self.needed: dict[str, int] = {}
        self._rebuilding: dict[str, int] = {}  # by follower, the index that its snapshot must reach
        self._pauses: dict[str, _Pause] = {}

    def tick(self) -> None:
        """End the transfers that cannot finish, so that they hold no memory or disk space."""
        c, incoming = self.c, self.incoming
        for peer in list(self.needed):
            silence = c.clock() - c.membership.last_heard.get(peer, -1e9)
            if silence > PATIENCE * c.timing.quorum_timeout:
                del self.needed[peer]
                self._finish(peer)
        for peer, transfer in list(self.outgoing.items()):
            if self._is_useless(peer, transfer.snapshot):
                self._fail(peer)
        if incoming and (incoming.head["term"] != c.term or not self._is_needed(incoming.head)):
            self._end_incoming()

    # --- on the leader ---

    def retained_indexes(self) -> list[int]:
        """Return the indexes after which responsive followers need the log."""
        return [max(index, self.c.match_index(peer)) for peer, index in self.needed.items()]

    def on_append_response(self, peer: str, m: Message) -> None:
        """Serve a follower's request to be rebuilt, or end its transfer."""
        c = self.c
        if "resync" in m:
            # A forked follower discards its log, so the snapshot must have every entry that was
            # committed with its acknowledgement.
            required = self._rebuilding.get(peer, c.commit_index)
            self._rebuilding[peer] = max(required, m["resync"])
            self.send_chunk(peer)
        elif peer in self.needed and m["success"] and not m.get("busy"):
            self._finish(peer)
            if c.match_index(peer) >= c.commit_index:
                del self.needed[peer]

    def _close(self, peer: str) -> None:
        if transfer := self.outgoing.pop(peer, None):
            transfer.snapshot.close()

    def _finish(self, peer: str) -> None:
        self._close(peer)
        self._rebuilding.pop(peer, None)
        self._pauses.pop(peer, None)

    def _fail(self, peer: str) -> None:
        self._close(peer)
        length = 2 * self._pauses[peer].length if peer in self._pauses else 1
        self._pauses[peer] = _Pause(min(length, PAUSE_MAX), self.c.clock())

    def _is_paused(self, peer: str) -> bool:
        length, since = self._pauses.get(peer, (0, 0))
        return 0 <= self.c.clock() - since < length * self.c.timing.election_timeout

    def _first_index(self, peer: str) -> int:
        """Return the index that a follower's snapshot must reach."""
        c = self.c
        return int(max(c.log.first_index, c.compaction.target, self._rebuilding.get(peer, 0)))

    def _is_useless(self, peer: str, snapshot: Snapshot) -> bool:
        at = snapshot.at
        return snapshot.failed or (at is not None and at[0] < self._first_index(peer))

    def _is_on_its_way(self, peer: str, transfer: _Outgoing) -> bool:
        pending = self.c.fragments.unacknowledged(peer, Kind.SNAPSHOT_CHUNK)
        return any(m["number"] != transfer.number or m["part"] >= transfer.acked for m in pending)

    def _transfer_to(self, peer: str) -> _Outgoing | None:
        """Return the transfer to a follower, or None if it cannot begin yet."""
        c, transfer = self.c, self.outgoing.get(peer)
        if transfer is not None:
            return None if self._is_useless(peer, transfer.snapshot) else transfer
        self.needed[peer] = first = self._first_index(peer)
        if self._is_paused(peer):
            return None
        if c.applier.flushed < first:  # a snapshot has the position of the persisted state
            if c.applier.queued >= first:
                c.applier.flush()
            return None
        self.number += 1
        self.outgoing[peer] = _Outgoing(c.machine.snapshot(), self.number)
        return self.outgoing[peer]

    def send_chunk(self, peer: str) -> bool:
        """Send the next chunk. Returns False if there is none yet, or it is on its way."""
        c = self.c
        transfer = None if c.divergence.stopped else self._transfer_to(peer)
        if transfer is None or not self._is_due(peer, transfer):
            return False
        chunk, at = transfer.snapshot.chunk(transfer.acked), transfer.snapshot.at
        if chunk is None or at is None:
            return False
        c.sequence += 1
        self.needed[peer], transfer.sent_at = at[0], c.clock()
        message: Message = {
            "type": Kind.SNAPSHOT_CHUNK,
            "term": c.term,
            "echo": (c.sequence, c.clock()),
            "number": transfer.number,
            "part": transfer.acked,
            "parts": transfer.acked + 1 if chunk.is_last else UNKNOWN_COUNT,
            "data": chunk.data,
            "cluster": c.machine.members.cluster,
            "at": at,
            "rebuild": peer in self._rebuilding,
            "streamed": True,  # 0.4.0 reads it
        }
        c.fragments.send(peer, message, len(chunk.data) if isinstance(chunk.data, bytes) else 0)
        return True

    def _is_due(self, peer: str, transfer: _Outgoing) -> bool:
        c = self.c
        if self._is_on_its_way(peer, transfer):
            transfer.sent_at = c.clock()
            return False
        delay = RESEND_DELAY * c.timing.election_timeout
        return transfer.sent_at is None or not 0 <= c.clock() - transfer.sent_at < delay

    def on_chunk_ack(self, peer: str, m: Message) -> None:
        transfer = self.outgoing.get(peer)
        current = self.c.is_leader and m["term"] == self.c.term
        if not (transfer and current and m["number"] == transfer.number):
            return
        if m["part"] > transfer.acked:
            transfer.acked, transfer.sent_at = m["part"], None
            self.send_chunk(peer)
        elif transfer.acked and not m["part"]:  # the follower has lost the earlier chunks
            self._fail(peer)

    # --- on a follower ---

    @property
    def is_receiving(self) -> bool:
        """Whether a sink may change the state, so that no entry can be applied."""
        return self._open_sinks > 0

    def needs_request(self) -> bool:
        """Whether to ask the leader for a snapshot, whatever this node's log has."""
        divergence, incoming = self.c.divergence, self.incoming
        if self.installing or not divergence.rebuilding:
            return False
        if divergence.tickets or incoming is None or incoming.head.get("rebuild"):
            return True
        # The leader ends an unrequested transfer once the log has caught up.
        return bool(incoming.head["at"][0] <= self.c.commit_index)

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
        c, index, rebuilding = self.c, m["at"][0], self.c.divergence.rebuilding
        if c.divergence.forked:
            return bool(rebuilding and m.get("rebuild"))
        return bool(index > c.commit_index or (rebuilding and index >= c.applier.queued))

    def _receive(self, peer: str, m: Message) -> None:
        c, incoming = self.c, self._incoming_for(peer, m)
        if incoming is None:
            c.send(peer, Message(type=Kind.SNAPSHOT_ACK, term=c.term, number=m["number"], part=0))
            return
        if m["part"] == incoming.received:
            incoming.received += 1
            store = partial(incoming.sink.append, m["data"])
            c.applier.submit(store, partial(self._on_stored, incoming))
        if incoming.received == m["parts"]:
            self._install(incoming)
        else:
            self._acknowledge(incoming)
        c.decline(peer)  # the leader counts only these responses towards its majority

    def _incoming_for(self, peer: str, m: Message) -> _Incoming | None:
        """Return the transfer of a chunk, or None if this node lacks the earlier ones."""
        incoming, transfer = self.incoming, (m["term"], m["number"])
        current = (incoming.head["term"], incoming.head["number"]) if incoming else (0, 0)
        if transfer == current:
            return incoming
        if m["part"] or transfer < current:
            return None
        self._end_incoming()
        self._open_sinks += 1
        sink = self.c.machine.snapshot_sink()
        self.incoming = _Incoming({**m, "data": b""}, peer, sink)
        return self.incoming

    def _acknowledge(self, incoming: _Incoming) -> None:
        """Request the next chunk, unless the disk is behind."""
        if incoming.received - incoming.stored < BACKLOG_MAX:
            head = incoming.head
            ack = Message(term=head["term"], number=head["number"], part=incoming.received)
            self.c.send(incoming.peer, {"type": Kind.SNAPSHOT_ACK, **ack})

    def _on_stored(self, incoming: _Incoming) -> None:
        incoming.stored += 1
        self.chunks_stored += 1
        if incoming is self.incoming:
            self._acknowledge(incoming)

    def _end_incoming(self, then: Callable[[], None] = no_op) -> None:
        """Close the sink after its queued work."""
        incoming, self.incoming = self.incoming, None
        if incoming is not None:
            close = partial(self.c.machine.close_sink, incoming.sink)
            self.c.applier.submit(close, partial(self._on_closed, then))

    def _on_closed(self, then: Callable[[], None]) -> None:
        self._open_sinks -= 1
        then()

    def _install(self, incoming: _Incoming) -> None:
        # The snapshot is persisted immediately, so the leader's term must be. After a crash from
        # here on, `align_with_state` repairs the log at startup.
        c = self.c
        c.persist()
        self.installing, c.compaction.target = True, 0
        c.applier.submit(partial(c.machine.install_snapshot, incoming.sink))
        self._end_incoming(partial(self._on_installed, c.divergence.forked))

    def _on_installed(self, forked: bool) -> None:
        c = self.c
        index, term = c.machine.applied
        if forked:
            c.log.reset(index, term, c.machine.members)
        c.log.align_with_state(index, term, c.machine.members)
        c.commit_index = c.log.commit_index
        c.applier.restart_at(index)
        c.checksums.reset(index)
        self.installing = False
        c.divergence.on_rebuilt()
        c.persist()
        c.update_peers()
