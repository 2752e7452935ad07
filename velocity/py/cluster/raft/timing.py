"""Raft's timeouts."""

import math

HEARTBEAT_MAX = 0.1  # seconds; often enough for a follower with the shortest election timeout
_SCALED = "election_timeout_max", "quorum_timeout", "failure_timeout"


class Timing:
    """Timeouts and intervals, in seconds."""

    heartbeat = 0.05
    commit_delay = 0.01  # how long a follower's listeners may wait for a new commit index
    batch_delay = 0.03  # how long a follower that the majority does not need may get no entries
    election_timeout = 0.6  # the minimum; also how long votes are refused after a heartbeat
    election_timeout_max = 1.2
    lease_ratio = 0.8  # lease as a fraction of election_timeout; the rest allows for clock drift
    quorum_timeout = 1.5  # a leader steps down after this long without a majority
    failure_timeout = 5.0  # a voter that is silent this long is replaced by a learner
    report_interval = 0.5  # between two reports of a node's checksums
    dispute_timeout = 4.0  # how long a follower that differs from the leader waits for a majority
    fragment_size = 32 << 10  # bytes of data that a link carries well within the election timeout
    # For nodes with different election timeouts: the longest one on which a lease may be based, and
    # the one that is assumed for a leader that has not announced its own.
    lease_timeout_max = math.inf
    assumed_timeout = 0.0


def timing_for(election_timeout: float | None) -> type[Timing]:
    """Return the timeouts that scale with an election timeout, or the defaults."""
    if election_timeout is None:
        return Timing
    default = Timing.election_timeout
    factor = election_timeout / default
    values = {name: factor * getattr(Timing, name) for name in _SCALED}
    values.update(
        election_timeout=election_timeout,
        heartbeat=min(factor * Timing.heartbeat, HEARTBEAT_MAX),
        dispute_timeout=max(factor, 1) * Timing.dispute_timeout,
        lease_timeout_max=default,
        assumed_timeout=default,
    )
    return type("ScaledTiming", (Timing,), values)
