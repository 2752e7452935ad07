"""Raft's timeouts."""


class Timing:
    """Timeouts and intervals, in seconds."""

    heartbeat = 0.05
    commit_delay = 0.01  # how long a new commit index may stay unannounced if no peer awaits it
    election_timeout = 0.6  # the minimum; also how long votes are refused after a heartbeat
    election_timeout_max = 1.2
    lease_ratio = 0.8  # lease as a fraction of election_timeout; the rest allows for clock drift
    quorum_timeout = 1.5  # a leader steps down after this long without a majority
    failure_timeout = 5.0  # a voter that is silent this long is replaced by a learner
    report_interval = 0.5  # between two reports of a node's checksums
    dispute_timeout = 4.0  # how long a follower that differs from the leader waits for a majority
