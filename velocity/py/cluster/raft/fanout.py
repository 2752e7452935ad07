"""Decides when a leader sends new entries and its commit index to each follower.

A commit needs only a majority. So in a rapid sequence of entries, each goes at once to the voters
that have acknowledged fastest, and the other members get several in one message and one sync. One
entry per `batch_delay` goes to all, which brings them up to date and shows who is fastest. While
followers have calls that wait for the log, all entries do.

A new commit index travels with the next entries or heartbeat. It is sent at once if a follower has
a call that waits for it, and within `commit_delay` while a follower has listeners.
"""

from __future__ import annotations

import math
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from velocity.py.cluster.raft.consensus import Consensus

LISTENING_HEARTBEATS = 4  # intervals for which a follower's report of listeners is valid


class Fanout:
    def __init__(self, consensus: Consensus) -> None:
        self.c = consensus

    def on_role_change(self) -> None:
        self.send_soon()
        self._delayed_since = 0.0  # when the latest entry or a commit was withheld, or 0
        self.fastest: list[str] = []  # voters that form a majority with the leader
        self._sent = 0  # the last index that was sent to those
        self._raced_at = -math.inf  # when a new entry last went to all followers
        self._awaited_index, self._awaited_at = 0, -math.inf
        self._listening_until = -math.inf

    def send_soon(self) -> None:
        """Update all followers in the next step."""
        self._announced = -1, -1  # the last index and the commit index that all were sent

    def on_awaited(self, index: int) -> None:
        """Record that a call is waiting for a follower to learn that this entry is committed."""
        self._awaited_index, self._awaited_at = max(self._awaited_index, index), self.c.clock()
        self.on_listening()  # such a call precedes each listener, whose first report takes longer

    def on_acks_awaited(self, index: int) -> None:
        """Record that a call is waiting for more followers than a majority to have this entry."""
        self._awaited_at = self.c.clock()
        if self._announced[0] < index:
            self.send_soon()

    def on_listening(self) -> None:
        """Record that a follower has change streams, or callers that wait for a job or a lock."""
        self._listening_until = self.c.clock() + LISTENING_HEARTBEATS * self.c.timing.heartbeat

    def on_sent_to_all(self) -> None:
        """Record that all followers have been sent the log and the commit index."""
        self._sent = self.c.log.last_index
        self._announced, self._delayed_since = (self._sent, self.c.commit_index), 0.0

    def is_pending(self) -> bool:
        """Whether something is withheld that should not wait for the next heartbeat."""
        c = self.c
        if self._announced[0] != c.log.last_index:
            return True
        if self._announced[1] == c.commit_index:
            return False
        return self._announced[1] < self._awaited_index or c.clock() < self._listening_until

    def on_early_ack(self, peer: str) -> None:
        """Record that a follower has acknowledged an entry before it was committed."""
        if peer not in self.fastest and peer in (voters := self.c.voters):
            self.fastest = [peer, *self.fastest][: len(voters) // 2]

    def replicate(self) -> None:
        """On the leader, send what should not wait for the next heartbeat."""
        c = self.c
        last = c.log.last_index
        needs_round = c.read_index.rounds and c.read_index.needs_round()
        if self._announced == (last, c.commit_index) and not needs_round:
            return
        now, is_new, self._sent = c.clock(), last != self._sent, last
        is_rapid, self._delayed_since = self._delayed_since, self._delayed_since or now
        if not (needs_round or self.is_pending()):
            return
        if (
            needs_round
            or self._announced[1] < self._awaited_index
            or not 0 <= now - self._delayed_since < c.timing.commit_delay
            or (is_new and not (is_rapid and self._majority_suffices(now)))
        ):
            self.on_sent_to_all()
            if is_new:
                self._raced_at = now
            c.send_entries()
        elif is_new:
            self._delayed_since = now
            for peer in self.fastest:
                c.send_last_entry(peer)

    def _majority_suffices(self, now: float) -> bool:
        c = self.c
        for peer in self.fastest:
            if c.next_index(peer) != self._sent:
                return False
        return (
            now - self._raced_at < c.timing.batch_delay
            and now - self._awaited_at > c.timing.heartbeat
            and len(self.fastest) == len(c.voters) // 2
        )
