"""The volume of a node: measures its free space, and has the engines give back their garbage."""

import os
import threading
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import NamedTuple

from velocity._core.engine import Engine, reclaim_space
from velocity._core.errors import DatabaseClosedError
from velocity.py.cluster.node.space import CHANGE_PART, Measurement, Tier, reserve_of

RETAINED_PART = 8  # the Raft log retains this part of the room, and at least of the reserve
SHORT_PART = 4  # garbage is reclaimed once the room is less than this part of the reserve
THOROUGH_PART = 32  # of the live data; so much garbage is worth rewriting every segment


class Engines(NamedTuple):
    """The engines that share a node's volume."""

    journal: Engine
    replica: Engine
    eventual: Engine
    local: Engine


class _Survey(NamedTuple):
    """What only the engines know, in bytes. Asking them can wait for a long write."""

    free: int = 0
    used: int = 0
    replicated: int = 0
    garbage: int = 0  # without that which compaction has failed to reclaim
    log: int = 0  # the entries of the Raft log
    applied: int = 0


class Volume:
    """`measure` and `review` never wait for an engine. They leave that to the thread of `maintain`.

    Args:
        applied: Returns the index of the last applied entry.
    """

    def __init__(
        self, directory: str, engines: Callable[[], Engines], applied: Callable[[], int]
    ) -> None:
        self._directory, self._engines, self._applied = directory, engines, applied
        self.has_work = threading.Event()  # for `maintain`
        self._wanted = 0  # bytes of room
        self._reviewed: object = None
        self._unreclaimable = [0] * len(Engines._fields)  # the garbage that a pass has left
        self._survey = _Survey()
        self._take_survey()

    @property
    def survey(self) -> object:
        """A value that changes with each new result of `maintain`."""
        return self._survey

    def _free(self) -> int:
        try:
            found = os.statvfs(self._directory)
        except OSError:  # the engines report a missing directory
            return self._survey.free
        return found.f_bavail * found.f_frsize

    def measure(self) -> Measurement:
        survey, applied = self._survey, self._applied()  # first: `free` must include it
        capacity = survey.free + survey.used
        discardable = max(0, survey.log - 2 * reserve_of(capacity) // RETAINED_PART)
        reclaimable = survey.garbage + discardable
        return Measurement(
            self._free(), applied, capacity, survey.replicated, reclaimable, survey.applied
        )

    def review(self, volume: Measurement, wanted: int, first_index: int) -> None:
        """Wake `maintain` if it has work. `first_index` is that of the Raft log."""
        self._wanted = wanted
        state = volume.applied, first_index, wanted, volume.free
        is_short = volume.room() < max(wanted, volume.reserve // SHORT_PART)
        has_changed = abs(volume.free - self._survey.free) > volume.reserve // CHANGE_PART
        if state != self._reviewed and (is_short or has_changed):
            self._reviewed = state
            self.has_work.set()

    def retention(self, volume: Measurement, log_size: int) -> int:
        """Return the bytes of applied entries that the Raft log can afford to keep."""
        return max(volume.room() + log_size - self._wanted, volume.reserve) // RETAINED_PART

    def maintain(self, stopping: Callable[[], bool]) -> None:
        """Survey the engines, and reclaim their garbage for as long as the room is short."""
        self._take_survey()
        while self._is_worth_reclaiming() and not stopping():
            self._reclaim()

    def _is_worth_reclaiming(self) -> bool:
        volume, garbage = self.measure(), self._survey.garbage
        if garbage and volume.room() < self._wanted <= volume.room() + volume.reclaimable:
            return True
        is_short = volume.room() < volume.reserve // SHORT_PART
        return is_short and garbage > volume.reserve // CHANGE_PART

    def reclaim_all(self) -> None:
        """Reclaim all garbage that is worth it. Requires: nothing adds to it."""
        self._take_survey()
        while self._reclaim():
            pass

    def _reclaim(self) -> bool:
        """Wait for a step of compaction in each engine with garbage. Return whether any helped."""
        has_helped = False
        for position, engine in enumerate(self._engines()):
            with suppress(DatabaseClosedError):  # a snapshot is replacing it
                has_helped |= self._reclaim_in(engine, position)
        self._take_survey()
        return has_helped

    def _reclaim_in(self, engine: Engine, position: int) -> bool:
        stats = engine.stats()
        garbage = stats["garbage_bytes"] - self._unreclaimable[position]
        if garbage <= 0:
            return False
        if reclaim_space(engine, False):
            return True
        is_urgent = self.measure().room(Tier.HEADROOM) < 0
        if is_urgent or stats["garbage_bytes"] > stats["live_bytes"] // THOROUGH_PART:
            if reclaim_space(engine, True):
                return True
        self._unreclaimable[position] = stats["garbage_bytes"]
        return False

    def _take_survey(self) -> None:
        applied = self._applied()
        try:
            all_stats: Sequence[dict[str, int]] = [each.stats() for each in self._engines()]
        except DatabaseClosedError:  # a snapshot is replacing the replica
            return
        garbage = [each["garbage_bytes"] for each in all_stats]
        self._unreclaimable = list(map(min, self._unreclaimable, garbage))
        journal, *replicated, _ = all_stats
        self._survey = _Survey(
            free=self._free(),
            used=sum(each["disk_usage"] for each in all_stats),
            replicated=sum(min(each["live_bytes"], each["disk_usage"]) for each in replicated),
            garbage=sum(garbage) - sum(self._unreclaimable),
            log=journal["live_bytes"],
            applied=applied,
        )
