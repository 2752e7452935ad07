"""Read barriers for linearizable reads on any node.

A barrier completes when the local state includes every write that was acknowledged before it began.
There are four modes:

- `index` (ReadIndex): the leader confirms its leadership with one round of heartbeats.
- `lease`: the leader skips that round while the lease from an earlier one is valid.
- `quorum`: the node asks a majority for the ends of their logs, and needs no leader.
- `copies`: waits until a given number of nodes have the committed entries (AckWait).

A quorum read can be limited to one document. It completes at once if a majority has the same stamp
for it and no unapplied entry that may change it. In mode `copies`, which is for writes, the number
of nodes is passed in place of the document.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from velocity.py.cluster.raft.messages import Kind, Message

if TYPE_CHECKING:
    from velocity.py.cluster.raft.consensus import Consensus


@dataclass
class _Read:
    done: Callable[[], None]
    mode: str
    document: Any
    committed: int  # the local commit index when the read began
    target: tuple[int, int] | None = None  # the (term, index) to apply first; term 0 matches any
    sent_at: float = -1e9
    log_ends: dict[str, dict[str, Any]] = field(default_factory=dict)  # of a quorum read


class ReadIndex:
    """The pending read barriers of this node and, on the leader, those of its followers."""

    def __init__(self, consensus: Consensus) -> None:
        self.c, self._clock = consensus, consensus.clock
        # Random, so that a response to a request from before a restart does not match.
        self.number: int = consensus.rng.getrandbits(40) << 20
        self.reads: dict[int, _Read] = {}

    def on_role_change(self) -> None:
        self.acks: dict[str, tuple[int, float]] = {}
        # Reads that wait for a heartbeat round: (sequence, peer, number, index).
        self.rounds: list[tuple[int, str, int, int]] = []
        self.lease_until = 0.0  # reads need no heartbeat round before this time
        self.local_reads_until = 0.0  # the same, once an entry of this term is committed
        self.leasable = True
        self.confirmed_at = self._clock()  # a majority still followed this leader then

    def revoke_lease(self) -> None:
        """Give up the lease for the rest of the term, on leadership transfer or removal."""
        self.lease_until, self.local_reads_until, self.leasable = 0.0, 0.0, False

    def unconfirmed_for(self) -> float:
        """Return the seconds since a majority followed this leader, or 0 if that was recent.

        A leader steps down by then, unless Raft is blocked. Thread-safe.
        """
        seconds = self._clock() - self.confirmed_at
        return seconds if seconds > self.c.timing.quorum_timeout and len(self.c.voters) > 1 else 0.0

    def can_read_locally(self) -> bool:
        """Whether this leader's state includes every write acknowledged before this call.

        While the lease is valid, the local commit index covers all acknowledged writes. It must
        therefore be read after the clock. Thread-safe.
        """
        c, clock = self.c, self._clock
        if clock() >= self.local_reads_until:
            return False
        return c.commit_index <= c.last_applied

    def _extend_lease(self, sent: float) -> None:
        """Extend the lease: a majority has acknowledged a message that was sent at `sent`."""
        self.confirmed_at = max(self.confirmed_at, sent)
        if self.leasable:
            timing = self.c.timing
            timeout = min(timing.election_timeout, timing.lease_timeout_max)
            self.lease_until = max(self.lease_until, sent + timing.lease_ratio * timeout)
            if self.c.has_committed_in_term() and not self.c.divergence.state:
                self.local_reads_until = self.lease_until

    def read(self, done: Callable[[], None], mode: str = "index", document: Any = None) -> int:
        """Begin a barrier and return its number.

        `done` is called when the local state includes every write acknowledged before this call, or
        only those to `document` if one is given.
        """
        self.number += 1
        if mode == "lease" and self.can_read_locally():
            done()
            return self.number
        self.reads[self.number] = _Read(done, mode, document, self.c.commit_index)
        self._request(self.number)
        return self.number

    def cancel(self, number: int) -> None:
        """Cancel a barrier that no caller is waiting for."""
        self.reads.pop(number, None)

    def retry(self) -> None:
        now = self.c.clock()
        for number, read in list(self.reads.items()) if self.reads else ():
            if read.target is None and now - read.sent_at > 2 * self.c.timing.heartbeat:
                self._request(number)

    def needs_round(self) -> bool:
        return bool(self.rounds) and self.rounds[-1][0] > self.c.sequence

    def serve(self) -> None:
        """Complete the barriers whose target has been applied.

        An applied entry of a later term proves that the remaining entries of the target's term will
        never be committed.
        """
        if self.c.is_leader and len(self.c.voters) == 1:
            self._extend_lease(self.c.clock())
        index = self.c.last_applied  # first: applying it may have ended the trust
        if not self.reads or not self.c.divergence.trusted:
            return
        applied = self.c.log.term_at(index), index
        for number, read in list(self.reads.items()):
            target = read.target
            if target and (applied >= target if target[0] else applied[1] >= target[1]):
                del self.reads[number]
                read.done()

    def _request(self, number: int) -> None:
        c, read = self.c, self.reads[number]
        read.sent_at = c.clock()
        if read.mode == "quorum":
            read.log_ends[c.name] = self._log_end(read.document, self._peer_is_ahead(read))
            self._check_quorum(read)
            voters = {name for end in read.log_ends.values() for name in end["voters"]}
            for name in sorted(voters - set(read.log_ends)):
                c.send(
                    name,
                    {"type": Kind.LOG_END_REQUEST, "number": number, "document": read.document},
                )
        elif read.mode == "copies":
            acks = Message(number=number, index=read.committed, count=read.document)
            c.to_leader({"type": Kind.AWAIT_ACKS, **acks})
        else:
            c.to_leader({"type": Kind.READ_INDEX, "number": number, "mode": read.mode})

    def on_read(self, peer: str, m: Message) -> None:
        c = self.c
        if not c.is_leader or not c.has_committed_in_term():
            return
        if m["mode"] == "lease" and c.clock() < self.lease_until or len(c.voters) == 1:
            self.grant(peer, m["number"], c.commit_index)
        else:  # granted once a majority has acknowledged a message sent after this point
            self.rounds.append((c.sequence + 1, peer, m["number"], c.commit_index))

    def on_ack(self, peer: str, echo: Sequence[Any]) -> None:
        """Record that a follower has acknowledged the message with this sequence and send time."""
        acks, voters, ack = self.acks, self.c.voters, (echo[0], echo[1])
        if peer not in acks or acks[peer] < ack:
            acks[peer] = ack
        others, needed = sorted(filter(None, map(acks.get, voters))), len(voters) // 2
        if 0 < needed <= len(others):
            # The newest that a majority, including this node, has acknowledged.
            sequence, sent = others[-needed]
            if sent:
                self._extend_lease(sent)
            while self.rounds and self.rounds[0][0] <= sequence:
                self.grant(*self.rounds.pop(0)[1:])

    def grant(self, peer: str, number: int, index: int) -> None:
        if peer == self.c.name:
            self.on_read_granted(peer, {"number": number, "index": index})
        else:
            self.c.fanout.on_awaited(index)
            self.c.send(peer, {"type": Kind.READ_GRANTED, "number": number, "index": index})

    def on_read_granted(self, peer: str, m: Message) -> None:
        read = self.reads.get(m["number"])
        if read and m["index"] >= read.committed:  # less only from a leader of another history
            read.target = 0, m["index"]

    def _peer_is_ahead(self, read: _Read) -> bool:
        """Whether a response is ahead of the local applied index.

        The document's stamp costs a read, and is useful only in that case.
        """
        return any(end["last"][1] > self.c.last_applied for end in read.log_ends.values())

    def _log_end(self, document: Any, with_stamp: bool = True) -> dict[str, Any]:
        """Return this node's response to a quorum read.

        `last` is the position of the last entry, committed or not, or of the last one that may
        change `document`. `state` is the document's stamp if no such entry is waiting to be
        applied.
        """
        c = self.c
        if document is None:
            return {"last": c.log.last_position, "voters": c.voters, "state": None}
        index = c.last_applied
        last = c.machine.last_entry_for(document, c.log.entries_from(index + 1))
        readable = not c.applier.tasks and c.divergence.trusted  # and without waiting
        stamp = c.machine.stamp_of(document) if last is None and with_stamp and readable else None
        last = last or (c.log.term_at(index), index)
        return {"last": last, "voters": c.voters, "state": stamp}

    def on_log_end_request(self, peer: str, m: Message) -> None:
        if self.c.divergence.forked or self.c.election.minimum is not None:
            return
        end = self._log_end(m["document"])
        self.c.fanout.on_awaited(self.c.commit_index)
        self.c.send(peer, {"type": Kind.LOG_END, "number": m["number"], "end": end})

    def on_log_end(self, peer: str, m: Message) -> None:
        if read := self.reads.get(m["number"]):
            read.log_ends[peer] = m["end"]
            unread = read.document is not None and read.log_ends[self.c.name]["state"] is None
            if unread and self._peer_is_ahead(read):
                read.log_ends[self.c.name] = self._log_end(read.document)
            self._check_quorum(read)

    def _check_quorum(self, read: _Read) -> None:
        """Set the target once a majority of every configuration in the responses has responded."""
        configurations = [end["voters"] for end in read.log_ends.values()]
        own = read.log_ends[self.c.name]["state"]
        same = [
            name for name, end in read.log_ends.items() if own is not None and end["state"] == own
        ]
        if all(self.c.is_majority(same, voters) for voters in configurations):
            read.target = 0, 1
        elif read.target is None and all(
            self.c.is_majority(read.log_ends, voters) for voters in configurations
        ):
            read.target = max(tuple(end["last"]) for end in read.log_ends.values())


class AckWait:
    """Requests to wait until more nodes than a majority have persisted a write (`quorum_size`).

    Only the leader knows the match indexes, so a node repeats its request until it is granted.
    """

    def __init__(self, consensus: Consensus) -> None:
        self.c = consensus
        # (peer, request number) -> (time received, log index, required acknowledgements)
        self.pending: dict[tuple[str, int], tuple[float, int, int]] = {}

    def on_request(self, peer: str, m: Message) -> None:
        """Queue a request.

        The entry is committed, so every leader has the same one at that index.
        """
        if self.c.is_leader:
            self.pending[peer, m["number"]] = self.c.clock(), m["index"], m["count"]
            self.c.fanout.on_acks_awaited(m["index"])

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
