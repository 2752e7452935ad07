"""Who leads: before a node stands for election it asks whether a majority would vote for it.

So a node that was cut off does not end a good leadership when it comes back. Nobody votes so soon
after hearing a leader, nor after a start, when it may have promised something: leases rely on that.
"""

from __future__ import annotations

from typing import Any

from velocity.py.cluster.raft.syncobj import Peer, turn

Message = dict[str, Any]


class Elections:
    def __init__(self, consensus: Any) -> None:
        self.c = consensus
        self.contact = consensus.clock()  # when a leader was heard, or the node began
        self.poll = 0
        self.ayes: set[str] = set()  # who would vote for this node
        self.votes: set[str] = set()  # who did, this term
        self.forced = False  # a leader asked this node to take over

    def leader(self) -> str | None:
        """Who leads. One that is silent for long does not."""
        c = self.c
        lately = c.leads or c.clock() < self.contact + c.timing.gone
        return str(c.leader) if lately and c.leader else None

    def is_led(self) -> bool:
        """Whether this node leads, or the heartbeats of another come."""
        return bool(self.c.leads or self.c.clock() < self.contact + 3 * self.c.timing.heartbeat)

    def heard_leader(self) -> None:
        self.contact, self.ayes = self.c.clock(), set()

    def is_behind(self, peer: str, m: Message) -> bool:
        """Tell the sender if its term is over."""
        if m["term"] >= self.c.raftCurrentTerm:
            return False
        self.c.post(peer, {"type": "term", "term": self.c.raftCurrentTerm})
        return True

    def hold_back(self) -> None:
        """Put the library's candidacy off until a majority would vote for it."""
        c = self.c
        due = c._SyncObj__raftElectionDeadline < turn.clock()
        if not c.leads and due and not self._may_stand():
            self._wait_a_little()

    def _wait_a_little(self) -> None:
        """Asking again disturbs nobody. The times differ, so that one node is the first."""
        share = self.c.rng.uniform(0.2, 0.6)
        self.c._SyncObj__raftElectionDeadline = self.c.clock() + share * self.c.timing.patience

    def _may_stand(self) -> bool:
        c = self.c
        if c.name not in c.voters:
            return False
        if not self.forced and not c.majority(self.ayes):
            self.poll, self.ayes = self.poll + 1, {c.name}
            request = {"type": "poll", "term": c.raftCurrentTerm, "poll": self.poll}
            for name in c.voters:
                if name != c.name:
                    c.post(name, {**request, "last": c.journal.end})
        ready = self.forced or c.majority(self.ayes)
        if ready:
            self.ayes = set()
        return bool(ready)

    def is_loyal(self) -> bool:
        """Whether this node gives no vote now."""
        return bool(self.c.leads or self.c.clock() < self.contact + self.c.timing.patience)

    def knows(self) -> bool:
        """Not without a log: who lost its disk does not know what it has confirmed."""
        return bool(self.c.voters)

    def on_poll(self, peer: str, m: Message) -> None:
        newest = tuple(m["last"]) >= self.c.journal.end
        if not self.is_behind(peer, m) and self.knows() and not self.is_loyal() and newest:
            self._wait_a_little()  # two candidates would take each other's votes
            self.c.post(peer, {"type": "aye", "term": m["term"], "poll": m["poll"]})

    def on_aye(self, peer: str, m: Message) -> None:
        same = m["poll"] == self.poll and m["term"] == self.c.raftCurrentTerm
        if same and self.ayes and not self.c.leads:
            self.ayes.add(peer)
            if self.c.majority(self.ayes):
                self.c._SyncObj__raftElectionDeadline = 0

    def on_request(self, peer: str, m: Message) -> None:
        if not self.is_behind(peer, m) and self.knows() and (m["forced"] or not self.is_loyal()):
            self.c.gate._onMessageReceived(Peer(peer), m)

    def on_vote(self, peer: str, m: Message) -> None:
        current = m["term"] == self.c.raftCurrentTerm
        if current and peer in self.c.voters and peer not in self.votes:
            self.votes.add(peer)  # the library counts messages, not voters
            self.c.gate._onMessageReceived(Peer(peer), m)

    def on_term(self, peer: str, m: Message) -> None:
        if m["term"] > self.c.raftCurrentTerm:
            # A request that nobody can grant raises the term and ends a leadership.
            request = {"type": "request_vote", "term": m["term"]}
            last = {"last_log_term": -1, "last_log_index": 0}
            self.c.gate._onMessageReceived(Peer(peer), {**request, **last})

    def on_stand(self, peer: str, m: Message) -> None:
        c = self.c
        if m["term"] == c.raftCurrentTerm and not c.leads and c.name in c.voters:
            self.forced, c._SyncObj__raftElectionDeadline = True, 0
            c.tick()
