"""How long the nodes of a cluster wait for one another."""


class Timing:
    """Seconds."""

    heartbeat = 0.05
    commit_delay = 0.01  # until others are told what is committed, if nobody waits for it
    election_timeout = 0.6  # no vote so soon after hearing a leader
    election_timeout_max = 1.2  # the latest candidacy
    lease_ratio = 0.8  # share of patience that a leader trusts; clocks may differ by the rest
    quorum_timeout = 1.5  # a leader without a majority gives up
    failure_timeout = 5.0  # a voter that is silent so long loses its seat to a learner
