"""The writes of one node on their way into the log: those that wait together share an entry."""

from __future__ import annotations

import secrets
import threading
import time
from collections import deque
from collections.abc import Callable, Sequence

from velocity._core.errors import VelocityError
from velocity._core.waiting import Call, take_calls
from velocity.py.cluster.node.replies import Replies
from velocity.py.cluster.raft.consensus import Consensus
from velocity.py.cluster.raft.entries import CallBatch
from velocity.py.cluster.raft.versions import CODECS
from velocity.py.cluster.state.replica import Failure, Replica, Reply

RETRY_INTERVAL = 0.5  # seconds until an entry is proposed again
BATCH_BYTES = 1 << 20  # bytes of calls in one entry, unless one is larger
IN_FLIGHT_MAX = 2  # entries of this node that are proposed and not applied


class _Proposal:
    """An entry that this node has proposed, with its calls."""

    def __init__(self, data: bytes, calls: list[Call]) -> None:
        self.data, self.calls = data, calls
        self.sent_to: tuple[str | None, int] = (
            None,
            0,
        )  # the leader that it was sent to, and its term
        self.retry_at = 0.0  # when it is sent there again
        self.backoff = RETRY_INTERVAL  # longer each time: who is slow gets no more work by it

    def mark_sent(self, leader: tuple[str | None, int], now: float) -> None:
        self.backoff = 2 * self.backoff if leader == self.sent_to else RETRY_INTERVAL
        self.sent_to, self.retry_at = leader, now + self.backoff


class ProposalQueue:
    def __init__(self, wake: Callable[[], None], error_for: Callable[[str], VelocityError]) -> None:
        """wake: has the driver look here. loss: the error of a call with that outcome."""
        self._wake, self._error_for = wake, error_for
        self.waiting: deque[Call] = deque()
        self._lock = threading.Lock()  # held to take calls out of these
        self._in_flight: dict[int, _Proposal] = {}
        self._session, self._number = secrets.randbits(63), 0
        self._replies = Replies(self.wake_if_due)
        self.line = self._replies.line

    # --- any thread ---

    @property
    def busy(self) -> bool:
        return bool(self.waiting or self._in_flight)

    def is_due(self) -> bool:
        """Whether the calls that wait should become an entry now."""
        count, in_flight = len(self.waiting), len(self._in_flight)
        return (
            count > 0
            and in_flight < IN_FLIGHT_MAX
            and not self.line.holds_back(count, in_flight > 0)
        )

    def wake_if_due(self) -> None:
        if self.is_due():
            self._wake()

    def calls(self) -> list[Call]:
        """All that wait, or are in an entry that is not applied."""
        with self._lock:
            in_flight = [call for each in list(self._in_flight.values()) for call in each.calls]
            return [*self.waiting.copy(), *in_flight]

    def fail(self, calls: Sequence[Call]) -> None:
        """Their reply is an error."""
        self._replies.deliver(
            calls, [Failure(self._error_for(self._withdraw(call))) for call in calls]
        )

    def _withdraw(self, call: Call) -> str:
        """Its outcome."""
        with self._lock:
            try:
                self.waiting.remove(call)
            except ValueError:
                return "unknown"  # it is in an entry, which may yet be applied
        return "not-applied"

    # --- the driver ---

    def propose(self, consensus: Consensus, replica: Replica) -> None:
        """Put the calls that wait into an entry, and again what nobody seems to have heard."""
        if self.waiting and consensus.accepts_proposals:  # until then a call can be taken back
            with self._lock:
                while self.is_due():
                    self._make_batch(replica.members.version)
        if not self._in_flight:
            return
        now, leader = consensus.clock(), (consensus.leader, consensus.raftCurrentTerm)
        for number, proposal in list(self._in_flight.items()):
            if replica.is_duplicate(
                self._session, number
            ):  # a snapshot had it: its replies are lost
                self.fail(self._in_flight.pop(number).calls)
                continue
            waits = leader == proposal.sent_to and (now < proposal.retry_at or consensus.is_leader)
            if not waits and consensus.propose(proposal.data):
                proposal.mark_sent(leader, now)

    def _make_batch(self, version: int) -> None:
        calls = take_calls(self.waiting, BATCH_BYTES)
        self._number += 1
        floor = min(self._in_flight, default=self._number)
        payloads = [call.what for call in calls]
        batch = CallBatch(self._session, self._number, floor, time.time_ns(), payloads)
        self._in_flight[self._number] = _Proposal(CODECS[version].pack_batch(batch), calls)

    def on_applied(self, batch: CallBatch, replies: list[Reply]) -> None:
        if batch.session == self._session and batch.number in self._in_flight:
            self._replies.deliver(self._in_flight.pop(batch.number).calls, replies)
