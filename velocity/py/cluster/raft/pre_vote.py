"""Elections with pre-vote: a node campaigns only if a majority would vote for it.

A partitioned node therefore does not disrupt a healthy leader when it rejoins. A node refuses to
vote for one election timeout after it has heard from a leader, and after it starts, because it may
have acknowledged a leader just before. Leases depend on this.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import TYPE_CHECKING, NamedTuple

from velocity.py.cluster.raft.divergence import FORKED
from velocity.py.cluster.raft.messages import Kind, Message
from velocity.py.cluster.raft.syncobj import syncobj_time

if TYPE_CHECKING:
    from velocity.py.cluster.raft.consensus import Consensus


# A diverged node must campaign eventually, because it may have entries that the cluster needs.
DIVERGED_DELAY = 3  # maximum election timeouts without a leader until a diverged node campaigns


class Minimum(NamedTuple):
    """What a node that may have forgotten votes and entries requires of a candidate."""

    term: float  # the candidate's term must be later
    position: tuple[float, ...]  # its log must reach this term and index


ABSTAIN = Minimum(math.inf, (math.inf, math.inf))


class Election:
    def __init__(self, consensus: Consensus) -> None:
        self.c = consensus
        self.last_contact = consensus.clock()  # last message from a leader, or the node's start
        self.round = 0
        self.pre_votes: set[str] = set()  # the nodes that would vote for this one
        self.votes: set[str] = set()  # the nodes that have voted for it in this term
        self.forced = False  # the leader has sent TimeoutNow
        self.minimum: Minimum | None = None  # None if this node has forgotten nothing
        # Until then, a leader with a longer election timeout may have a lease.
        self._promised_until = self.last_contact + consensus.timing.assumed_timeout

    def leader(self) -> str | None:
        """Return the leader's name, or None if it is unknown or has been silent for too long."""
        c = self.c
        silence = self.unfollowed_for() if c.is_leader else c.clock() - self.last_contact
        return str(c.leader) if c.leader and silence < c.timing.failure_timeout else None

    def unfollowed_for(self) -> float:
        """Return the seconds for which this leader has had no contact with a majority, or 0 if one
        has confirmed it recently. Thread-safe."""
        c = self.c
        if not (unconfirmed := c.read_index.unconfirmed_for()):
            return 0.0
        now = c.clock()
        silences = [0.0 if name == c.name else now - c.last_contact_with(name) for name in c.voters]
        return min(unconfirmed, sorted(silences)[len(silences) // 2])

    def has_live_leader(self) -> bool:
        """Whether this node is the leader or is receiving heartbeats."""
        return self.c.is_leader or self.c.clock() < self.last_contact + 3 * self.c.timing.heartbeat

    def on_leader_contact(self, m: Message) -> None:
        self.last_contact, self.pre_votes = self.c.clock(), set()
        timeout = m["lease"] / 1000 if "lease" in m else self.c.timing.assumed_timeout
        self._promised_until = max(self._promised_until, self.last_contact + timeout)

    def reject_stale_term(self, peer: str, m: Message) -> bool:
        """If the message is from an older term, send the current term back and return True."""
        if m["term"] >= self.c.term:
            return False
        self.c.send(peer, {"type": Kind.NEWER_TERM, "term": self.c.term})
        return True

    def defer_campaign(self) -> None:
        """Postpone pysyncobj's candidacy until a pre-vote has succeeded."""
        c = self.c
        due = c.election_deadline < syncobj_time.clock()
        if not c.is_leader and due and not self._may_campaign():
            self._back_off()

    def _back_off(self) -> None:
        """Schedule the next pre-vote.

        It disrupts nobody, so the delay is short. It is random to avoid split votes.
        """
        fraction = self.c.rng.uniform(0.2, 0.6)
        self.c.election_deadline = self.c.clock() + fraction * self.c.timing.election_timeout

    def _may_campaign(self) -> bool:
        c = self.c
        if c.name not in c.voters or not self._is_eligible():
            return False
        if not self.forced and c.clock() < self._promised_until:
            return False
        if not self.forced and not c.is_majority(self.pre_votes):
            self.round, self.pre_votes = self.round + 1, {c.name}
            request: Message = {"type": Kind.PRE_VOTE, "term": c.term, "poll": self.round}
            for name in c.voters:
                if name != c.name:
                    c.send(name, {**request, "last": c.log.last_position})
        ready = self.forced or c.is_majority(self.pre_votes)
        if ready:
            self.pre_votes = set()
        return ready

    def _is_eligible(self) -> bool:
        """Whether this node's state allows it to lead.

        A diverged node campaigns only after the healthy voters have failed to elect one of them. It
        may then have entries that they need, and hands over once they have those.
        """
        c = self.c
        if c.snapshots.installing or c.divergence.state == FORKED:
            return False
        if not self._meets_minimum(c.log.last_position):
            return False
        waited = c.clock() - self.last_contact > DIVERGED_DELAY * c.timing.election_timeout_max
        return waited or not c.divergence.stopped

    def _meets_minimum(self, last: Sequence[int], term: float = math.inf) -> bool:
        minimum = self.minimum
        return minimum is None or (term > minimum.term and tuple(last) >= minimum.position)

    def _lacks_committed(self, last_index: int) -> bool:
        """Whether a candidate's log is too short. Only in another history can its term be newer."""
        return last_index < self.c.commit_index and self.c.divergence.state != FORKED

    def refuses_votes(self) -> bool:
        """Whether this node is the leader or has heard from one recently (leader stickiness)."""
        until = max(self.last_contact + self.c.timing.election_timeout, self._promised_until)
        return self.c.is_leader or self.c.clock() < until

    def has_log(self) -> bool:
        """Whether this node has a configuration.

        A node that has lost its disk must not vote, because it has forgotten the entries that it
        acknowledged.
        """
        return bool(self.c.voters)

    def on_pre_vote(self, peer: str, m: Message) -> None:
        up_to_date = tuple(m["last"]) >= self.c.log.last_position
        if (
            not self.reject_stale_term(peer, m)
            and self.has_log()
            and not self.refuses_votes()
            and up_to_date
            and self._meets_minimum(m["last"])
            and not self._lacks_committed(m["last"][1])
        ):
            self._back_off()  # avoid a split vote
            self.c.send(peer, {"type": Kind.PRE_VOTE_GRANTED, "term": m["term"], "poll": m["poll"]})

    def on_pre_vote_granted(self, peer: str, m: Message) -> None:
        same = m["poll"] == self.round and m["term"] == self.c.term
        if same and self.pre_votes and not self.c.is_leader:
            self.pre_votes.add(peer)
            if self.c.is_majority(self.pre_votes):
                self.c.election_deadline = 0

    def on_request_vote(self, peer: str, m: Message) -> None:
        if (
            not self.reject_stale_term(peer, m)
            and self.has_log()
            and self._meets_minimum((m["last_log_term"], m["last_log_index"]), m["term"])
            and (m["forced"] or not self.refuses_votes())
        ):
            self.c.deliver(peer, m)

    def on_vote_granted(self, peer: str, m: Message) -> None:
        current = m["term"] == self.c.term
        if current and peer in self.c.voters and peer not in self.votes:
            self.votes.add(peer)  # pysyncobj counts messages, not distinct voters
            self.c.deliver(peer, m)

    def on_newer_term(self, peer: str, m: Message) -> None:
        if m["term"] > self.c.term:
            # A vote request that cannot be granted makes pysyncobj adopt the term and step down.
            last = Message(last_log_term=-1, last_log_index=0)
            self.c.deliver(peer, {"type": Kind.REQUEST_VOTE, "term": m["term"], **last})

    def on_timeout_now(self, peer: str, m: Message) -> None:
        c = self.c
        if m["term"] == c.term and not c.is_leader and c.name in c.voters:
            self.forced, c.election_deadline = True, 0
            c.tick()
