"""The queue of a node's writes. Writes that wait at the same time share one log entry.

A call that has failed must not take effect later, when its caller may have written newer data. So
it is never sent again, and an entry has the earliest deadline of its calls. If it misses that, the
other calls are sent again.
"""

import math
import secrets
import threading
import time
from collections import deque
from collections.abc import Callable, Sequence

from velocity._core.errors import VelocityError
from velocity._core.waiting import PendingRequest, steady_clock, take_calls
from velocity.py.api.methods import METHODS
from velocity.py.cluster.node.pauses import Pauses
from velocity.py.cluster.node.replies import ClientRequest, Replies
from velocity.py.cluster.raft.consensus import Consensus
from velocity.py.cluster.raft.entries import KEY_SIZE, CallBatch, pack
from velocity.py.cluster.state.operations import Pause
from velocity.py.cluster.state.replica import Failure, Replica, Reply
from velocity.py.wire.tickets import ticket_for
from velocity.py.wire.values import encoded

RETRY_INTERVAL = 0.5  # seconds until an entry is proposed again
LATE_SHARE = 1 / 32  # of that interval, if the entry has reached its deadline
BATCH_BYTES = 1 << 20  # limit on the calls in one entry, unless a single call is larger
IN_FLIGHT_MAX = 2  # entries of this node that are proposed but not yet applied
DELAY_MIN, DELAY_MAX = 0.01, 1.0  # seconds; the driver cannot time a shorter delay
# A call that does nothing.
EXPIRE = encoded({"method": METHODS["expire"].wire, "args": []})


# A leader, its term, and the number of this node's fences. A change may have voided a proposal.
_Epoch = tuple[str | None, int, int]


def _reaches_leader(consensus: Consensus) -> bool:
    if not consensus.is_leader:
        if consensus.clock() > consensus.election.last_contact + consensus.timing.election_timeout:
            return False
    return consensus.accepts_proposals


class _Proposal:
    """An entry that this node has proposed, and its calls."""

    def __init__(self, calls: list[PendingRequest]) -> None:
        self.calls = calls
        self.live: set[PendingRequest] = set()  # those that it had when it was last sent
        self.epoch: _Epoch = None, 0, 0  # when it was last sent
        self.retry_at = 0.0  # when to send it again in the same epoch
        self.backoff = RETRY_INTERVAL  # doubles with each retry, to spare a slow leader
        self.key = b""  # identifies a large entry, which is sent again only if it is lost

    def mark_sent(self, epoch: _Epoch, now: float, deadline: float, is_appended: bool) -> None:
        self.backoff = 2 * self.backoff if epoch == self.epoch else RETRY_INTERVAL
        if_lost = math.inf if is_appended else now + self.backoff
        if_late = max(deadline, now + LATE_SHARE * self.backoff)
        self.epoch, self.retry_at = epoch, min(if_lost, if_late)


class ProposalQueue:
    def __init__(
        self,
        wake: Callable[[], None],
        error_for: Callable[[str], VelocityError],
        recall: Callable[[], None],
    ) -> None:
        """`wake` wakes the driver.

        `error_for` returns the error for a call with a given outcome. `recall` discards the
        proposals that the transport has not sent yet.
        """
        self._wake, self._error_for, self._recall = wake, error_for, recall
        self.waiting: deque[PendingRequest] = deque()
        self._lock = threading.Lock()  # held to remove calls from `waiting`
        self._failing = threading.RLock()  # of two threads, only the first learns the outcome
        self._in_flight: dict[int, _Proposal] = {}
        self._session, self._number = secrets.randbits(63), 0
        self._fences = 0  # of this session, as far as they are applied
        self._fenced: set[int] = set()  # the connections that they have named
        self._replies = Replies(self.wake_if_due)
        self.waiters = self._replies.waiters
        self._debt = self._delayed_until = 0.0  # see `slow_down`
        self._pauses = Pauses()
        self.exempt = self._pauses.exempt

    # --- any thread ---

    @property
    def busy(self) -> bool:
        return bool(self.waiting or self._in_flight or self._pauses.held)

    @property
    def has_unsent(self) -> bool:
        return bool(self.waiting or self._pauses.held)

    def is_due(self) -> bool:
        """Whether the waiting calls should be proposed now."""
        count, in_flight = len(self.waiting), len(self._in_flight)
        return (
            count > 0
            and in_flight < IN_FLIGHT_MAX
            and not self.waiters.should_delay(count, in_flight > 0)
        )

    def ticket(self, connection: int = 0) -> str:
        """Return the ticket of the calls that this queue fails, and of all from a connection."""
        return ticket_for(self._session, connection)

    def wake_if_due(self) -> None:
        if self.is_due():
            self._wake()

    def calls(self) -> list[PendingRequest]:
        """Return the calls that are waiting or in flight."""
        with self._lock:
            in_flight = [call for each in list(self._in_flight.values()) for call in each.calls]
            return [*self._pauses.held, *self.waiting.copy(), *in_flight]

    def fail(self, calls: Sequence[PendingRequest]) -> None:
        """Reply to `calls` with an error."""
        with self._failing:
            outcomes = [self._withdraw(call) for call in calls]
            if "unknown" in outcomes:
                self._recall()
            self._replies.deliver(calls, [Failure(self._error_for(each)) for each in outcomes])

    def fail_unsent(self, calls: Sequence[PendingRequest]) -> None:
        """Fail those of `calls` that have not been proposed."""
        with self._failing:
            unsent = [call for call in calls if self._withdraw(call) == "not-applied"]
            self._replies.deliver(unsent, [Failure(self._error_for("not-applied")) for _ in unsent])

    def _withdraw(self, call: PendingRequest) -> str:
        """Remove a call from the queue if it is still there, and return its outcome."""
        with self._lock:
            try:
                self.waiting.remove(call)
            except ValueError:
                if self._pauses.held.pop(call, None) is None:
                    return "unknown"  # it is in flight and may still be applied
        return "not-applied"

    # --- the driver ---

    def propose(self, consensus: Consensus, replica: Replica) -> None:
        """Propose the waiting calls, and retry the proposals that may have been lost."""
        if self._pauses.held:
            with self._lock:
                self.waiting.extendleft(reversed(self._pauses.release()))
        # Queued calls can still be withdrawn.
        if self.waiting and _reaches_leader(consensus) and steady_clock() >= self._delayed_until:
            with self._lock:
                while self.is_due():
                    self._make_batch()
        if not self._in_flight:
            return
        now, fences = consensus.clock(), replica.count_fences(self._session)
        if fences != self._fences:
            self._fences, self._fenced = fences, set(replica.fenced_connections(self._session))
        epoch = consensus.leader, consensus.term, fences
        for number, proposal in list(self._in_flight.items()):
            # If it was applied as part of a snapshot, its replies are lost.
            if replica.is_duplicate(self._session, number):
                self.fail(self._in_flight.pop(number).calls)
                continue
            if all(call.answered for call in proposal.calls):
                if self._in_flight.pop(number).key:
                    consensus.fragments.withdraw(proposal.key)
                continue
            if (
                epoch != proposal.epoch or now >= proposal.retry_at
            ) and consensus.accepts_proposals:
                self._send(consensus, number, epoch)

    def _send(self, consensus: Consensus, number: int, epoch: _Epoch) -> None:
        """Propose the calls of a batch whose callers are still waiting, if there are any.

        The batch keeps its number, so only one of its copies is applied. EXPIRE replaces the other
        calls, so the replies have the same positions in every copy.
        """
        proposal, now = self._in_flight[number], consensus.clock()
        live = {call for call in proposal.calls if now < call.deadline and not call.answered}
        if self._fenced:
            live = {call for call in live if not self._is_fenced(call)}
        if len(live) < len(proposal.calls):  # before they can get the reply to EXPIRE
            self.fail([call for call in proposal.calls if call not in live and not call.answered])
        if not live:
            return
        if proposal.key:
            if live != proposal.live:
                consensus.fragments.withdraw(proposal.key)
            if consensus.fragments.may_commit(proposal.key):
                return
        payloads = [call.payload if call in live else EXPIRE for call in proposal.calls]
        floor, deadline = min(self._in_flight), min(call.deadline for call in live)
        batch = CallBatch(
            self._session, number, floor, time.time_ns(), payloads, fences=self._fences
        )
        data = pack(batch)
        if consensus.propose(data, deadline):
            if len(data) > consensus.timing.fragment_size:
                proposal.key, proposal.live = data[:KEY_SIZE], live
            proposal.mark_sent(epoch, now, deadline, consensus.is_leader)

    def _is_fenced(self, call: PendingRequest) -> bool:
        return isinstance(call, ClientRequest) and call.caller.connection in self._fenced

    def _make_batch(self) -> None:
        calls = take_calls(self.waiting, BATCH_BYTES)
        if self._pauses.active and not (calls := self._pauses.passing(calls)):
            return
        self._number += 1
        self._in_flight[self._number] = _Proposal(calls)

    def slow_down(self, batch: CallBatch, seconds: float) -> None:
        """Delay the next proposals if this node's `batch` has got ahead of compaction."""
        if batch.session != self._session:
            return
        self._debt += seconds
        now = steady_clock()
        if self._debt >= DELAY_MIN:
            until = max(now, self._delayed_until) + self._debt
            self._debt, self._delayed_until = 0.0, min(until, now + DELAY_MAX)

    def on_applied(self, batch: CallBatch, replies: list[Reply]) -> None:
        if Pause in map(type, replies):
            replies = [self._on_pause(each) if type(each) is Pause else each for each in replies]
        if batch.session == self._session and batch.number in self._in_flight:
            self._replies.deliver(self._in_flight.pop(batch.number).calls, replies)

    def _on_pause(self, request: Pause) -> Pause:
        with self._lock:
            granted = self._pauses.on_request(request)
        self._wake()
        return granted
