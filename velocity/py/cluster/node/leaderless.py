"""Ends calls while this node has no leader, if they can move or have exceeded their own timeout.

An ordinary election must not do that, because writes in flight would get an unknown outcome. So the
node must also be cut off from a majority, or have had no leader for much longer than an election.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

from velocity._core.waiting import PendingRequest
from velocity.py.cluster.node.replies import ClientRequest
from velocity.py.cluster.raft.consensus import Consensus

CONFIRMATIONS = 4  # consecutive checks, so that a node that was paused first reads its messages


class Leaderless:
    """`is_heard` returns whether messages from a peer are arriving."""

    def __init__(self, consensus: Consensus, is_heard: Callable[[str], bool]) -> None:
        self._consensus, self._is_heard = consensus, is_heard
        self._led_at = consensus.clock()  # when a majority last followed this node, or its start
        self._checks = 0

    def check(self) -> None:
        """One thread calls this at short intervals."""
        c = self._consensus
        now = c.clock()
        if c.is_leader:
            self._led_at = now - c.read_index.unconfirmed_for()
        silence = now - max(self._led_at, c.election.last_contact)
        heard = (name for name in c.voters if name == c.name or self._is_heard(name))
        is_lost = silence > c.timing.election_timeout and (
            silence > c.timing.failure_timeout or not c.is_majority(heard)
        )
        self._checks = self._checks + 1 if is_lost else 0

    @property
    def is_confirmed(self) -> bool:
        return self._checks >= CONFIRMATIONS

    def overdue(self, calls: Iterable[PendingRequest], now: float) -> list[PendingRequest]:
        """Return the calls that have reached their deadline, or must not wait for a leader."""
        return [
            call
            for call in calls
            if not call.answered and (call.deadline < now or self._ends_early(call, now))
        ]

    def _ends_early(self, call: PendingRequest, now: float) -> bool:
        if not (self.is_confirmed and isinstance(call, ClientRequest)):
            return False
        return call.caller.fails_over or call.caller.limit < now
