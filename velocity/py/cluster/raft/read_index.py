"""Reads that see all that was acknowledged before, on any node.

A barrier calls back when the state of this node holds all of it. Modes: `index` asks the leader,
who makes sure by one round that it still leads. `lease` lets a leader answer by the clock for a
while after a round. `quorum` asks a majority how far their logs go, and needs no leader. With a
document it asks only about that: nodes that have the same state of it, and no entry about it that
is still to be applied, answer at once. `copies` is for writes (raft/ack_wait.py): it has a number
in place of a document, and waits until so many nodes have what is applied here.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any

Message = dict[str, Any]


@dataclass
class _Read:
    done: Callable[[], None]
    mode: str
    document: Any
    applied: int  # here, when it began
    target: tuple[int, int] | None = None  # (term, index) that the state must reach; term 0: any
    sent_at: float = -1e9
    log_ends: dict[str, Message] = field(default_factory=dict)  # for quorum: how far the logs go


class ReadIndex:
    """The reads of one node, and on a leader those of others."""

    def __init__(self, consensus: Any) -> None:
        self.c, self._clock = consensus, consensus.clock
        self.number: int = consensus.rng.getrandbits(40) << 20  # ids of a former life must not fit
        self.reads: dict[int, _Read] = {}

    def on_role_change(self) -> None:
        self.acks: dict[str, tuple[int, float]] = {}
        # Reads that wait for a round: (sequence, peer, number, index).
        self.rounds: list[tuple[int, str, int, int]] = []
        self.lease_until = 0.0  # reads need no round before this time
        self.local_reads_until = 0.0  # the same, for `has_all`
        self.leasable = True

    def revoke_lease(self) -> None:
        """For the rest of this term: another node is asked to take over, or this one has left."""
        self.lease_until, self.local_reads_until, self.leasable = 0.0, 0.0, False

    def can_read_locally(self) -> bool:
        """Whether this leader's state holds all that was acknowledged before this call. Any thread.

        While it leads for certain, what it knows to be committed is all. So it looks at that after
        the clock.
        """
        c, clock = self.c, self._clock
        if clock() >= self.local_reads_until:
            return False
        can_read_locally: bool = (
            c._SyncObj__raftCommitIndex <= c._SyncObj__raftLastApplied
        )  # no calls
        return can_read_locally

    def _extend_lease(self, sent: float) -> None:
        """A majority has followed this leader at that time."""
        if self.leasable:
            self.lease_until = max(
                self.lease_until, sent + self.c.timing.lease_ratio * self.c.timing.election_timeout
            )
            if self.c.has_committed_in_term():
                self.local_reads_until = self.lease_until

    def read(self, done: Callable[[], None], mode: str = "index", document: Any = None) -> int:
        """Call `done` when the state here holds all that was acknowledged before this call, or with
        a document, all that was acknowledged for it."""
        self.number += 1
        if mode == "lease" and self.can_read_locally():
            done()
            return self.number
        self.reads[self.number] = _Read(done, mode, document, self.c.raftLastApplied)
        self._request(self.number)
        return self.number

    def cancel(self, number: int) -> None:
        """Nobody waits for this read any more."""
        self.reads.pop(number, None)

    def retry(self) -> None:
        now = self.c.clock()
        for number, read in list(self.reads.items()) if self.reads else ():
            if read.target is None and now - read.sent_at > 2 * self.c.timing.heartbeat:
                self._request(number)

    def needs_round(self) -> bool:
        return bool(self.rounds) and self.rounds[-1][0] > self.c.sequence

    def serve(self) -> None:
        """Answer the reads that the state has caught up with. A later term applied here shows that
        what an older term left behind will never count."""
        if self.c.is_leader and len(self.c.voters) == 1:
            self._extend_lease(self.c.clock())
        if not self.reads:
            return
        applied = self.c.log.term_at(self.c.raftLastApplied), self.c.raftLastApplied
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
            named = {name for end in read.log_ends.values() for name in end["voters"]}
            for name in sorted(named - set(read.log_ends)):
                c.send(name, {"type": "end", "number": number, "document": read.document})
        elif read.mode == "copies":
            request = {"number": number, "index": read.applied, "count": read.document}
            if c.is_leader:
                c.ack_wait.on_request(c.name, request)
            elif c.leader is not None:
                c.send(c.leader, {"type": "copies", **request})
        elif c.is_leader:
            self.on_read(c.name, {"number": number, "mode": read.mode})
        elif c.leader is not None:
            c.send(c.leader, {"type": "read", "number": number, "mode": read.mode})

    def on_read(self, peer: str, m: Message) -> None:
        c = self.c
        if not c.is_leader or not c.has_committed_in_term():
            return
        if m["mode"] == "lease" and c.clock() < self.lease_until or len(c.voters) == 1:
            self.grant(peer, m["number"], c.raftCommitIndex)
        else:  # good when a majority has echoed something that is sent from now on
            self.rounds.append((c.sequence + 1, peer, m["number"], c.raftCommitIndex))

    def on_ack(self, peer: str, echo: Sequence[Any]) -> None:
        """A follower has answered the message of that sequence and time."""
        c = self.c
        self.acks[peer] = max(self.acks.get(peer, (0, 0.0)), (echo[0], echo[1]))
        others = sorted(
            (self.acks.get(name, (0, 0.0)) for name in c.voters if name != c.name), reverse=True
        )
        if others:
            sequence, sent = others[len(c.voters) // 2 - 1]  # with this node a majority is as new
            if sent:
                self._extend_lease(sent)
            for wait in [wait for wait in self.rounds if wait[0] <= sequence]:
                self.rounds.remove(wait)
                self.grant(*wait[1:])

    def grant(self, peer: str, number: int, index: int) -> None:
        if peer == self.c.name:
            self.on_read_granted(peer, {"number": number, "index": index})
        else:
            self.c.awaited_index = max(self.c.awaited_index, index)
            self.c.send(peer, {"type": "granted", "number": number, "index": index})

    def on_read_granted(self, peer: str, m: Message) -> None:
        if m["number"] in self.reads:
            self.reads[m["number"]].target = 0, m["index"]

    def _peer_is_ahead(self, read: _Read) -> bool:
        """Whether a node has answered that is further than the state here. Only then the document's
        state helps, and it takes a read."""
        return any(end["last"][1] > self.c.raftLastApplied for end in read.log_ends.values())

    def _log_end(self, document: Any, with_stamp: bool = True) -> Message:
        """How far this log goes, or where it touches the document last; committed or not. state:
        of the document, if nothing is to be applied to it."""
        c = self.c
        if document is None:
            return {"last": c.log.last_position, "voters": c.voters, "state": None}
        last = c.machine.last_entry_for(document, c.log.entries_from(c.raftLastApplied + 1))
        stamp = c.machine.stamp_of(document) if last is None and with_stamp else None
        index = c.raftLastApplied
        last = last or (c.log.term_at(index), index)
        return {"last": last, "voters": c.voters, "state": stamp}

    def on_log_end_request(self, peer: str, m: Message) -> None:
        end = self._log_end(m["document"])
        self.c.awaited_index = max(self.c.awaited_index, self.c.raftCommitIndex)
        self.c.send(peer, {"type": "ends", "number": m["number"], "end": end})

    def on_log_end(self, peer: str, m: Message) -> None:
        if read := self.reads.get(m["number"]):
            read.log_ends[peer] = m["end"]
            unread = read.document is not None and read.log_ends[self.c.name]["state"] is None
            if unread and self._peer_is_ahead(read):
                read.log_ends[self.c.name] = self._log_end(read.document)
            self._check_quorum(read)

    def _check_quorum(self, read: _Read) -> None:
        """Enough answers are a majority of every list of members that an answer named."""
        lists = [end["voters"] for end in read.log_ends.values()]
        own = read.log_ends[self.c.name]["state"]
        same = [
            name for name, end in read.log_ends.items() if own is not None and end["state"] == own
        ]
        if all(self.c.is_majority(same, voters) for voters in lists):
            read.target = 0, 1
        elif read.target is None and all(
            self.c.is_majority(read.log_ends, voters) for voters in lists
        ):
            read.target = max(tuple(end["last"]) for end in read.log_ends.values())
