"""Estimates how much data a node may have in flight to a peer.

An acknowledgement takes the link's *round trip*, which an empty message takes too, plus the time
that the link is *busy* with data. Only the latter says something about bandwidth, and only data
beyond the product of bandwidth and round trip waits in the network's buffers.
"""

import math
from collections import deque
from typing import NamedTuple

from velocity.py.cluster.raft.timing import Timing

DELAY_RATIO = 0.2  # of the election timeout; how long fragments may delay another message
LONG_ROUND_TRIP = 0.01  # seconds; the bandwidth of such a link is measured before it is needed
JITTER_RATIO = 1.25  # a round trip that grows by less is still that of the same route
RESOLUTION = 0.001  # seconds; a shorter busy time cannot be measured
SAMPLE_HEARTBEATS = 4  # the round trip is the shortest one within this many heartbeat intervals
RESAMPLE_TIMEOUTS = 4  # it is sampled at least once in this many election timeouts
FIRST_WINDOW_MAX = 2 << 20  # bytes after a pause, during which the link may have become slow
WINDOW_MAX = 16 << 20  # bytes; its fragments fit into the transport's queue


class _Sample(NamedTuple):
    at: float
    round_trip: float


class _Delivery(NamedTuple):
    at: float  # of its acknowledgement
    size: int
    busy: float  # seconds


class LinkEstimate:
    """What this node has measured of its link to one peer. Times are on the steady clock."""

    def __init__(self, timing: type[Timing]) -> None:
        self._timing = timing
        self.round_trip = 0.0  # until it is known, all delay counts as busy time
        self.sampled_at = -math.inf  # when the round trip was last sampled, or a sample requested
        self.loaded_at = -math.inf  # when data last arrived, at either end
        self._samples: deque[_Sample] = deque()  # the recent ones that no later one is below
        self._deliveries: deque[_Delivery] = deque()  # the recent ones
        self._delivered, self._busy = 0, 0.0  # their sums
        self._bandwidth = 0.0  # bytes per second
        self._measured_with = 0.0  # the shortest round trip since that was measured

    def add_round_trip(self, now: float, seconds: float) -> None:
        """Record the round trip of a message that has waited behind no fragment."""
        samples, oldest = self._samples, now - SAMPLE_HEARTBEATS * self._timing.heartbeat
        while samples and samples[-1].round_trip >= seconds:
            samples.pop()
        samples.append(_Sample(now, max(seconds, 0.0)))
        while samples[0].at < oldest:
            samples.popleft()
        self.set_round_trip(samples[0].round_trip)
        self.sampled_at = now

    def set_round_trip(self, seconds: float) -> None:
        self.round_trip, self._measured_with = seconds, min(self._measured_with, seconds)

    def add_delivery(self, now: float, sent_at: float, size: int) -> None:
        """Record that a fragment has been acknowledged."""
        previous = self._deliveries[-1].at if self._deliveries else -math.inf
        busy = max(now - max(sent_at + self.round_trip, previous), 0.0)
        self._deliveries.append(_Delivery(now, size, busy))
        self._delivered += size
        self._busy += busy
        self._forget_deliveries(now)
        self._bandwidth = self._delivered / max(self._busy, RESOLUTION)
        self._measured_with = self.round_trip

    def lacks_round_trip(self, now: float) -> bool:
        """Whether the last sample is so old that the route may have changed."""
        return now - self.sampled_at > RESAMPLE_TIMEOUTS * self._timing.election_timeout

    def lacks_bandwidth(self) -> bool:
        """Whether the link is long, and has not been measured at about this length."""
        return self.round_trip > LONG_ROUND_TRIP + JITTER_RATIO * self._measured_with

    def window(self, now: float) -> int:
        """Return the bytes that may be in flight.

        What the link has just delivered is safe to send again. The bandwidth is less certain, so
        it counts only in proportion to the round trip that it saves.
        """
        self._forget_deliveries(now)
        round_trip = self._measured_with
        capacity = int(self._bandwidth * (round_trip + min(round_trip, self._queueing_max)))
        if not self._deliveries:
            capacity = min(capacity, FIRST_WINDOW_MAX) if round_trip > LONG_ROUND_TRIP else 0
        delivered = self._delivered
        if self.round_trip:  # acknowledgements that were held up arrive faster than the data did
            delivered = min(delivered, int(self._bandwidth * self._recent))
        return min(self._timing.fragment_size + max(delivered, capacity), WINDOW_MAX)

    @property
    def _queueing_max(self) -> float:
        return self._timing.election_timeout * DELAY_RATIO

    @property
    def _recent(self) -> float:
        """The seconds for which a delivery counts."""
        return self.round_trip + self._queueing_max

    def _forget_deliveries(self, now: float) -> None:
        oldest = now - self._recent
        while self._deliveries and self._deliveries[0].at < oldest:
            delivery = self._deliveries.popleft()
            self._delivered -= delivery.size
            self._busy -= delivery.busy
