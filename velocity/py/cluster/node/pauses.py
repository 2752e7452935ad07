"""Holds back a node's writes to the collections that a contended call has paused.

writes/contention.py requests the pauses. Each ends on its own if its holder's node fails.
"""

from __future__ import annotations

from typing import NamedTuple

from velocity._core.waiting import PendingRequest, steady_clock
from velocity.py.api.methods import METHODS
from velocity.py.cluster.state.closed import operations_of
from velocity.py.cluster.state.operations import CLAIM, RECORDS, Pause
from velocity.py.cluster.state.replica import is_merge
from velocity.py.wire.values import decoded


class _Active(NamedTuple):
    collections: list[str] | None  # None for all, in protocol version 2
    end: float

    def covers(self, names: set[str]) -> bool:
        return self.collections is None or not names.isdisjoint(self.collections)


class Pauses:
    """Any thread may call `exempt`. The other methods require the queue's lock.

    Attributes:
        active: The pauses by their holders.
        held: The calls that wait, in order, and their collections.
    """

    def __init__(self) -> None:
        self.active: dict[str, _Active] = {}
        self.held: dict[PendingRequest, set[str]] = {}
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
        self.active[holder] = _Active(collections, steady_clock() + seconds)
        return request

    def passing(self, calls: list[PendingRequest]) -> list[PendingRequest]:
        """Return the calls that may be proposed, and hold the others."""
        self._forget_ended()
        exempt = {id(self._exempt.get(holder)) for holder in self.active}
        for call in calls:
            if id(call.payload) not in exempt and self._blocks(names := written_by(call.payload)):
                self.held[call] = names
        return [call for call in calls if call not in self.held]

    def release(self) -> list[PendingRequest]:
        """Remove and return the held calls whose pauses have ended."""
        self._forget_ended()
        released = [call for call, names in self.held.items() if not self._blocks(names)]
        for call in released:
            del self.held[call]
        return released

    def _blocks(self, names: set[str]) -> bool:
        return any(each.covers(names) for each in self.active.values())

    def _forget_ended(self) -> None:
        for holder in [*self.active, *self._exempt.copy()]:
            if not self._holds(holder):
                self.active.pop(holder, None)
                self._exempt.pop(holder, None)


def written_by(payload: bytes) -> set[str]:
    """Return the collections whose documents an encoded call may write."""
    if is_merge(payload):
        return set()
    try:
        call = decoded(payload)
        if "collection" in call:
            return {call["collection"][0]}
        if "collections" in call:
            return {*call["collections"]}
        call = decoded(payload)
        if call["method"] in (CLAIM, RECORDS):
            return {call["args"][0][0]}
        if call["method"] == METHODS["commit"].wire:
            return {op[1][0] for op in call["args"][0] if op[0] != "check"}
        return {each.collection for each in operations_of(call["args"], call.get("kwargs", {}))}
    except (ValueError, TypeError, LookupError):  # every node rejects the call
        return set()
