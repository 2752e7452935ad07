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
from velocity.py.cluster.raft.entries import Entry
from velocity.py.cluster.raft.versions import SPOKEN
from velocity.py.cluster.state.replica import Failure, Replica, Reply

AGAIN = 0.5  # seconds until an entry is proposed again
TOGETHER = 1 << 20  # bytes of calls in one entry, unless one is larger
UNDERWAY = 2  # entries of this node that are proposed and not applied


class _Proposal:
    """An entry that this node has proposed, with its calls."""

    def __init__(self, data: bytes, calls: list[Call]) -> None:
        self.data, self.calls = data, calls
        self.to: tuple[str | None, int] = None, 0  # the leader that it was sent to, and its term
        self.again = 0.0  # when it is sent there again
        self.patience = AGAIN  # longer each time: who is slow gets no more work by it

    def goes_to(self, to: tuple[str | None, int], now: float) -> None:
        self.patience = 2 * self.patience if to == self.to else AGAIN
        self.to, self.again = to, now + self.patience


class Proposals:
    def __init__(self, wake: Callable[[], None], loss: Callable[[str], VelocityError]) -> None:
        """wake: has the driver look here. loss: the error of a call with that outcome."""
        self._wake, self._loss = wake, loss
        self.waiting: deque[Call] = deque()
        self._taking = threading.Lock()  # held to take calls out of these
        self._underway: dict[int, _Proposal] = {}
        self._session, self._number = secrets.randbits(63), 0
        self._replies = Replies(self.look)
        self.line = self._replies.line

    # --- any thread ---

    @property
    def busy(self) -> bool:
        return bool(self.waiting or self._underway)

    def are_due(self) -> bool:
        """Whether the calls that wait should become an entry now."""
        count, underway = len(self.waiting), len(self._underway)
        return count > 0 and underway < UNDERWAY and not self.line.holds_back(count, underway > 0)

    def look(self) -> None:
        if self.are_due():
            self._wake()

    def calls(self) -> list[Call]:
        """All that wait, or are in an entry that is not applied."""
        with self._taking:
            underway = [call for each in list(self._underway.values()) for call in each.calls]
            return [*self.waiting.copy(), *underway]

    def lose(self, calls: Sequence[Call]) -> None:
        """Their reply is an error."""
        self._replies.give(calls, [Failure(self._loss(self._take_back(call))) for call in calls])

    def _take_back(self, call: Call) -> str:
        """Its outcome."""
        with self._taking:
            try:
                self.waiting.remove(call)
            except ValueError:
                return "unknown"  # it is in an entry, which may yet be applied
        return "not-applied"

    # --- the driver ---

    def propose(self, consensus: Consensus, replica: Replica) -> None:
        """Put the calls that wait into an entry, and again what nobody seems to have heard."""
        if self.waiting and consensus.takes:  # until then a call can be taken back
            with self._taking:
                while self.are_due():
                    self._make_entry(replica.members.version)
        if not self._underway:
            return
        now, to = consensus.clock(), (consensus.leader, consensus.raftCurrentTerm)
        for number, proposal in list(self._underway.items()):
            if replica.knows(self._session, number):  # a snapshot had it: its replies are lost
                self.lose(self._underway.pop(number).calls)
                continue
            waits = to == proposal.to and (now < proposal.again or consensus.leads)
            if not waits and consensus.propose(proposal.data):
                proposal.goes_to(to, now)

    def _make_entry(self, version: int) -> None:
        calls = take_calls(self.waiting, TOGETHER)
        self._number += 1
        floor = min(self._underway, default=self._number)
        payloads = [call.what for call in calls]
        entry = Entry(self._session, self._number, floor, time.time_ns(), payloads)
        self._underway[self._number] = _Proposal(SPOKEN[version].pack_entry(entry), calls)

    def applied(self, entry: Entry, replies: list[Reply]) -> None:
        if entry.session == self._session and entry.number in self._underway:
            self._replies.give(self._underway.pop(entry.number).calls, replies)
