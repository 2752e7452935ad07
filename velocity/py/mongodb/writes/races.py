"""Race: the attempts of a call that competes with other clients for the first match."""

from __future__ import annotations

import math
import random
import time

from velocity._core.limits import remaining
from velocity.py.api.attempts import Attempts

PAUSE_FACTOR, PAUSE_MAX = 16, 1.0  # the latter in seconds


class Race:
    """Only one of several simultaneous attempts can win, and the others slow it down. So a loser
    pauses in proportion to the time that it has lost."""

    def __init__(self, call: str) -> None:
        self._attempts, self._lost = Attempts(call), 0.0
        self._began: float | None = None

    def begin(self) -> bool:
        """Prepare the next attempt. Raises ConflictError after the last."""
        if self._began is not None:
            self._lost += time.monotonic() - self._began
            longest = min(PAUSE_FACTOR * self._lost, PAUSE_MAX, (remaining() or math.inf) / 2)
            time.sleep(random.SystemRandom().uniform(0, max(0, longest)))
        self._attempts.begin()
        self._began = time.monotonic()
        return True
