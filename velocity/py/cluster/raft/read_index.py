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
    need: tuple[int, int] | None = None  # (term, index) that the state must reach; term 0: any
    asked: float = -1e9
    ends: dict[str, Message] = field(default_factory=dict)  # for quorum: how far the logs go


class Barriers:
    """The reads of one node, and on a leader those of others."""

    def __init__(self, consensus: Any) -> None:
        self.c, self._clock = consensus, consensus.clock
        self.number: int = consensus.rng.getrandbits(40) << 20  # ids of a former life must not fit
        self.reads: dict[int, _Read] = {}

    def turned(self) -> None:
        self.echoes: dict[str, tuple[int, float]] = {}
        # Reads that wait for a round: (sequence, peer, number, index).
        self.rounds: list[tuple[int, str, int, int]] = []
        self.lease = 0.0  # reads need no round before this time
        self.ready = 0.0  # the same, for `has_all`
        self.leasable = True

    def end_lease(self) -> None:
        """For the rest of this term: another node is asked to take over, or this one has left."""
        self.lease, self.ready, self.leasable = 0.0, 0.0, False

    def has_all(self) -> bool:
        """Whether this leader's state holds all that was acknowledged before this call. Any thread.

        While it leads for certain, what it knows to be committed is all. So it looks at that after
        the clock.
        """
        c, clock = self.c, self._clock
        if clock() >= self.ready:
            return False
        has_all: bool = c._SyncObj__raftCommitIndex <= c._SyncObj__raftLastApplied  # no calls
        return has_all

    def _extend(self, sent: float) -> None:
        """A majority has followed this leader at that time."""
        if self.leasable:
            self.lease = max(self.lease, sent + self.c.timing.lease * self.c.timing.patience)
            if self.c.settled():
                self.ready = self.lease

    def read(self, done: Callable[[], None], mode: str = "index", document: Any = None) -> int:
        """Call `done` when the state here holds all that was acknowledged before this call, or with
        a document, all that was acknowledged for it."""
        self.number += 1
        if mode == "lease" and self.has_all():
            done()
            return self.number
        self.reads[self.number] = _Read(done, mode, document, self.c.raftLastApplied)
        self._ask(self.number)
        return self.number

    def forget(self, number: int) -> None:
        """Nobody waits for this read any more."""
        self.reads.pop(number, None)

    def ask_again(self) -> None:
        now = self.c.clock()
        for number, read in list(self.reads.items()) if self.reads else ():
            if read.need is None and now - read.asked > 2 * self.c.timing.heartbeat:
                self._ask(number)

    def wants_round(self) -> bool:
        return bool(self.rounds) and self.rounds[-1][0] > self.c.sequence

    def serve(self) -> None:
        """Answer the reads that the state has caught up with. A later term applied here shows that
        what an older term left behind will never count."""
        if self.c.leads and len(self.c.voters) == 1:
            self._extend(self.c.clock())
        if not self.reads:
            return
        here = self.c.journal.term_at(self.c.raftLastApplied), self.c.raftLastApplied
        for number, read in list(self.reads.items()):
            need = read.need
            if need and (here >= need if need[0] else here[1] >= need[1]):
                del self.reads[number]
                read.done()

    def _ask(self, number: int) -> None:
        c, read = self.c, self.reads[number]
        read.asked = c.clock()
        if read.mode == "quorum":
            read.ends[c.name] = self._end(read.document, self._is_behind(read))
            self._count(read)
            named = {name for end in read.ends.values() for name in end["voters"]}
            for name in sorted(named - set(read.ends)):
                c.post(name, {"type": "end", "number": number, "document": read.document})
        elif read.mode == "copies":
            asked = {"number": number, "index": read.applied, "count": read.document}
            if c.leads:
                c.copies.on_copies(c.name, asked)
            elif c.leader is not None:
                c.post(c.leader, {"type": "copies", **asked})
        elif c.leads:
            self.on_read(c.name, {"number": number, "mode": read.mode})
        elif c.leader is not None:
            c.post(c.leader, {"type": "read", "number": number, "mode": read.mode})

    def on_read(self, peer: str, m: Message) -> None:
        c = self.c
        if not c.leads or not c.settled():
            return
        if m["mode"] == "lease" and c.clock() < self.lease or len(c.voters) == 1:
            self.grant(peer, m["number"], c.raftCommitIndex)
        else:  # good when a majority has echoed something that is sent from now on
            self.rounds.append((c.sequence + 1, peer, m["number"], c.raftCommitIndex))

    def heard(self, peer: str, echo: Sequence[Any]) -> None:
        """A follower has answered the message of that sequence and time."""
        c = self.c
        self.echoes[peer] = max(self.echoes.get(peer, (0, 0.0)), (echo[0], echo[1]))
        others = sorted(
            (self.echoes.get(name, (0, 0.0)) for name in c.voters if name != c.name), reverse=True
        )
        if others:
            sequence, sent = others[len(c.voters) // 2 - 1]  # with this node a majority is as new
            if sent:
                self._extend(sent)
            for wait in [wait for wait in self.rounds if wait[0] <= sequence]:
                self.rounds.remove(wait)
                self.grant(*wait[1:])

    def grant(self, peer: str, number: int, index: int) -> None:
        if peer == self.c.name:
            self.on_granted(peer, {"number": number, "index": index})
        else:
            self.c.awaited = max(self.c.awaited, index)
            self.c.post(peer, {"type": "granted", "number": number, "index": index})

    def on_granted(self, peer: str, m: Message) -> None:
        if m["number"] in self.reads:
            self.reads[m["number"]].need = 0, m["index"]

    def _is_behind(self, read: _Read) -> bool:
        """Whether a node has answered that is further than the state here. Only then the document's
        state helps, and it takes a read."""
        return any(end["last"][1] > self.c.raftLastApplied for end in read.ends.values())

    def _end(self, document: Any, with_state: bool = True) -> Message:
        """How far this log goes, or where it touches the document last; committed or not. state:
        of the document, if nothing is to be applied to it."""
        c = self.c
        if document is None:
            return {"last": c.journal.end, "voters": c.voters, "state": None}
        last = c.machine.touched(document, c.journal.since(c.raftLastApplied + 1))
        state = c.machine.state_of(document) if last is None and with_state else None
        index = c.raftLastApplied
        last = last or (c.journal.term_at(index), index)
        return {"last": last, "voters": c.voters, "state": state}

    def on_end(self, peer: str, m: Message) -> None:
        end = self._end(m["document"])
        self.c.awaited = max(self.c.awaited, self.c.raftCommitIndex)
        self.c.post(peer, {"type": "ends", "number": m["number"], "end": end})

    def on_ends(self, peer: str, m: Message) -> None:
        if read := self.reads.get(m["number"]):
            read.ends[peer] = m["end"]
            unread = read.document is not None and read.ends[self.c.name]["state"] is None
            if unread and self._is_behind(read):
                read.ends[self.c.name] = self._end(read.document)
            self._count(read)

    def _count(self, read: _Read) -> None:
        """Enough answers are a majority of every list of members that an answer named."""
        lists = [end["voters"] for end in read.ends.values()]
        own = read.ends[self.c.name]["state"]
        same = [name for name, end in read.ends.items() if own is not None and end["state"] == own]
        if all(self.c.majority(same, voters) for voters in lists):
            read.need = 0, 1
        elif read.need is None and all(self.c.majority(read.ends, voters) for voters in lists):
            read.need = max(tuple(end["last"]) for end in read.ends.values())
