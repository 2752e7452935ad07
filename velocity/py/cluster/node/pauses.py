"""Holds back a node's writes to the collections that a contended call has paused.

writes/contention.py requests the pauses. Each ends on its own if its holder's node fails. A renewal
passes a long pause: that may cost the holder its attempt, but a lost lease would run a job twice.
"""

import math
from typing import Any, NamedTuple

from velocity._core.waiting import PendingRequest, steady_clock
from velocity.py.api.methods import METHODS
from velocity.py.api.queue.arguments import SECOND
from velocity.py.api.queue.events import EXTEND, RENEW
from velocity.py.api.queue.store import VERBS
from velocity.py.cluster.state.closed import operations_of
from velocity.py.cluster.state.operations import CLAIM, RECORDS, Pause
from velocity.py.cluster.state.replica import is_merge
from velocity.py.wire.values import decoded

LEASE_SHARE = 1 / 4  # of a lease, for which a pause holds back its renewal


class _Write(NamedTuple):
    collections: set[str]  # whose documents it may write
    patience: float = math.inf  # it passes a pause that has lasted so many seconds


class _Active(NamedTuple):
    collections: list[str] | None  # None for all, in protocol version 2
    start: float
    end: float

    def covers(self, names: set[str]) -> bool:
        return self.collections is None or not names.isdisjoint(self.collections)


class Pauses:
    """Any thread may call `exempt`. The other methods require the queue's lock.

    Attributes:
        active: The pauses by their holders.
        held: The calls that wait, in order.
    """

    def __init__(self) -> None:
        self.active: dict[str, _Active] = {}
        self.held: dict[PendingRequest, _Write] = {}
        self._exempt: dict[str, bytes] = {}

    def _holds(self, holder: str) -> bool:
        """Whether `holder` has been granted a pause that has not ended."""
        pause = self.active.get(holder)
        return pause is not None and steady_clock() < pause.end

    def exempt(self, holder: str, payload: bytes) -> None:
        """Let the call with this payload pass the pause of `holder`."""
        if self._holds(holder):
            self._exempt[holder] = payload

    def on_request(self, request: Pause) -> Pause:
        """Begin, extend or end a pause. Return it, with 0 seconds if it overlaps an earlier one."""
        holder, seconds, collections = request
        self._forget_ended()
        others = (each for name, each in self.active.items() if name != holder)
        if not seconds or any(each.covers({*(collections or ())}) for each in others):
            self.active.pop(holder, None)
            self._exempt.pop(holder, None)
            return request._replace(seconds=0)
        now = steady_clock()
        start = self.active[holder].start if holder in self.active else now
        self.active[holder] = _Active(collections, start, now + seconds)
        return request

    def passing(self, calls: list[PendingRequest]) -> list[PendingRequest]:
        """Return the calls that may be proposed, and hold the others."""
        self._forget_ended()
        exempt = {id(self._exempt.get(holder)) for holder in self.active}
        for call in calls:
            if id(call.payload) not in exempt and self._blocks(write := _write_of(call.payload)):
                self.held[call] = write
        return [call for call in calls if call not in self.held]

    def release(self) -> list[PendingRequest]:
        """Remove and return the held calls that may be proposed now."""
        self._forget_ended()
        released = [call for call, write in self.held.items() if not self._blocks(write)]
        for call in released:
            del self.held[call]
        return released

    def _blocks(self, write: _Write) -> bool:
        since, pauses = steady_clock() - write.patience, self.active.values()
        return any(each.start > since and each.covers(write.collections) for each in pauses)

    def _forget_ended(self) -> None:
        for holder in [*self.active, *self._exempt.copy()]:
            if not self._holds(holder):
                self.active.pop(holder, None)
                self._exempt.pop(holder, None)


def _write_of(payload: bytes) -> _Write:
    if is_merge(payload):
        return _Write(set())
    try:
        call = decoded(payload)
        return _Write(_written_by(call), _shortest_lease(call) * LEASE_SHARE / SECOND)
    except ValueError, TypeError, LookupError:  # every node rejects the call
        return _Write(set())


def _written_by(call: dict[str, Any]) -> set[str]:
    if "collection" in call:
        return {call["collection"][0]}
    if "collections" in call:
        return {*call["collections"]}
    if call["method"] in (CLAIM, RECORDS):
        return {call["args"][0][0]}
    if call["method"] == METHODS["commit"].wire:
        return {op[1][0] for op in call["args"][0] if op[0] != "check"}
    return {each.collection for each in operations_of(call["args"], call.get("kwargs", {}))}


def _shortest_lease(call: dict[str, Any]) -> float:
    """Return it in ns, of those that a call prolongs. `Job.extend` may come at the last moment."""
    method, args = call["method"], call["args"]
    event = args[0] if method == VERBS["apply"].wire else None
    if event == RENEW:
        return float(min(lease for _, _, lease in args[1]))
    return 0 if event == EXTEND else math.inf
