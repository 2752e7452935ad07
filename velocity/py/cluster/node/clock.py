"""The cluster's time: the wall clock on which a majority of the voters agrees.

All clocks are kept as offsets from the local steady clock, so a step of one wall clock, including
the local one, changes only its own offset.
"""

import threading
import time
from collections.abc import Callable, Sequence

from velocity._core.waiting import steady_clock

TOLERANCE = 10**9  # ns by which two clocks that agree may differ
SAMPLE_LIFETIME = 4.0  # seconds
# Seconds for which a majority must agree on a step of the time. A peer's sample may be outdated for
# one keepalive interval, and a single wrong clock must not form a majority with it.
STEP_DELAY = 2.0


class ClusterClock:
    """Thread-safe.

    Args:
        last_stamp: Returns the time of the newest log entry, or 0.
        wall: The local wall clock, in ns.
        steady: A monotonic clock, in seconds.
    """

    def __init__(
        self,
        name: str,
        last_stamp: Callable[[], int],
        wall: Callable[[], int] = lambda: time.time_ns(),
        steady: Callable[[], float] = steady_clock,
    ) -> None:
        self._name, self._last_stamp, self._wall, self._steady = name, last_stamp, wall, steady
        self._lock = threading.Lock()
        self._samples: dict[str, tuple[float, int]] = {}  # by peer: time of arrival and offset
        self._agreed: int | None = None  # the last offset that had a majority
        self._step_since: float | None = None  # a majority has differed from it since then
        self._offset, self._is_own = self._offset_of(wall()), True

    def _offset_of(self, wall: int) -> int:
        return wall - int(self._steady() * 1e9)

    def now(self) -> int:
        """Return the cluster's time in ns since 1970."""
        estimate, wall = int(self._steady() * 1e9) + self._offset, self._wall()
        return wall if self._is_own and abs(wall - estimate) <= TOLERANCE else estimate

    def agreed_time(self) -> int | None:
        """Return the cluster's time if it derives from a majority, otherwise None."""
        return None if self._agreed is None else self.now()

    def record(self, peer: str, wall: int, agreed_time: int | None = None) -> None:
        """Record a peer's wall clock, and its `agreed_time` if it has sent that."""
        with self._lock:
            self._samples[peer] = self._steady(), self._offset_of(wall)
            if self._agreed is None and agreed_time is not None:
                self._agreed = self._offset_of(agreed_time)

    def update(self, voters: Sequence[str]) -> None:
        """Choose the clock to follow. The local one is preferred if it agrees with that choice."""
        with self._lock:
            now, own = self._steady(), self._offset_of(self._wall())
            live = {
                name: each
                for name, (at, each) in self._samples.items()
                if now - at < SAMPLE_LIFETIME
            }
            live[self._name] = own
            offsets = sorted(live[name] for name in voters if name in live)
            self._follow_majority(offsets, len(voters), now)
            chosen = self._agreed if self._agreed is not None else self._safest(offsets or [own])
            self._is_own = abs(own - chosen) <= TOLERANCE
            self._offset = own if self._is_own else chosen

    def _follow_majority(self, offsets: list[int], voters: int, now: float) -> None:
        size = voters // 2 + 1
        groups = zip(offsets, offsets[size - 1 :])
        agreeing = [(high - low, high) for low, high in groups if high - low <= TOLERANCE]
        if not agreeing:
            self._step_since = None
            return
        _, offset = min(agreeing)  # the latest clock of the closest group: delays lower samples
        if voters > 1 and self._agreed is not None and abs(offset - self._agreed) > TOLERANCE:
            if self._step_since is None:
                self._step_since = now
            if now - self._step_since < STEP_DELAY:
                return
        self._agreed, self._step_since = offset, None

    def _safest(self, offsets: list[int]) -> int:
        """Return the earliest clock that is not behind the log: it expires nothing too soon."""
        floor = self._offset_of(self._last_stamp()) - TOLERANCE
        return next((offset for offset in offsets if offset >= floor), offsets[-1])
