"""Ends calls while this node has no leader, if they can move or have exceeded their own timeout.

An ordinary election must not do that, so the node must also be cut off from a majority, or have had
no leader for much longer than an election. A write in flight can move only if its client repeats it
after an unknown outcome. Any other waits, because it succeeds if a leader returns in time.
"""

from collections.abc import Callable, Iterable

from velocity._core.engine import queue_call_jobs
from velocity._core.waiting import PendingRequest
from velocity.py.api.queue.store import VERBS
from velocity.py.cluster.node.replies import ClientRequest
from velocity.py.cluster.raft.consensus import Consensus
from velocity.py.wire.values import decoded

CONFIRMATIONS = 4  # consecutive checks, so that a node that was paused first reads its messages
_REPEATED = {VERBS[verb].wire for verb in ("take", "apply")}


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
            self._led_at = now - c.election.unfollowed_for()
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

    def withdrawable(self, calls: Iterable[PendingRequest], now: float) -> list[PendingRequest]:
        """Return the writes that must fail if they have not been proposed."""
        return [
            call
            for call in calls
            if isinstance(call, ClientRequest)
            and (call.caller.limit < now or (self.is_confirmed and call.caller.fails_over))
        ]

    def _ends_early(self, call: PendingRequest, now: float) -> bool:
        if not (self.is_confirmed and isinstance(call, ClientRequest)):
            return False
        return call.caller.limit < now or (call.caller.fails_over and _is_repeated(call.payload))


def _is_repeated(payload: object) -> bool:
    """`payload` is a write, the number of acknowledgements that one awaits, or a read's key."""
    if isinstance(payload, bytes):
        return queue_call_jobs(payload) >= 0 and decoded(payload)["method"] in _REPEATED
    return not isinstance(payload, int)
