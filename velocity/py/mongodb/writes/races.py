"""Race: the attempts of a call that competes with other clients for the first match.

If rivals take the matches, each conflict is progress, and locks would only slow all of them down.
So a race takes the lock early only if the same document keeps changing.
"""

import math
import random
import time
from typing import Literal

from velocity._core.limits import remaining
from velocity.py.api.collection import Collection
from velocity.py.api.writes.attempts import OPTIMISTIC_MAX, Attempts

UNLOCKED_MAX = 20  # attempts on different documents
PAUSE_FACTOR, PAUSE_MAX = 16, 1.0  # the latter in seconds


class LostError(Exception):
    """A match was written between the search and the write. The argument is its id."""


class Race(Attempts):
    __slots__ = ("_conflicts",)

    _unlocked_max = UNLOCKED_MAX

    def __init__(self, call: str, collection: Collection, lease: float | None = None) -> None:
        super().__init__(call, [collection], lease=lease)
        self._conflicts: list[str] = []

    @property
    def is_late(self) -> bool:
        """Whether so many attempts have failed that the next should lock several matches."""
        return self._count > UNLOCKED_MAX

    def note_conflict(self, id: str) -> None:
        self._conflicts.append(id)
        if self._conflicts.count(id) == OPTIMISTIC_MAX:
            self.escalate()


class PausingRace(Race):
    """Only one of several simultaneous attempts can win, and the others slow it down. So until it
    has the lock, a loser pauses in proportion to the time that it has lost."""

    __slots__ = ("_began", "_lost")

    def __init__(self, call: str, collection: Collection) -> None:
        super().__init__(call, collection)
        self._lost = 0.0
        self._began: float | None = None

    def begin(self) -> Literal[True]:
        super().begin()
        if self._began is not None and not self.locked:
            self._lost += time.monotonic() - self._began
            longest = min(PAUSE_FACTOR * self._lost, PAUSE_MAX, (remaining() or math.inf) / 2)
            time.sleep(random.SystemRandom().uniform(0, max(0, longest)))
        self._began = time.monotonic()
        return True
