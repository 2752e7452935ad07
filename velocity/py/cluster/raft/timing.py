"""How long the nodes of a cluster wait for one another."""


class Timing:
    """Seconds."""

    heartbeat = 0.05
    soon = 0.01  # until others are told what is committed, if nobody waits for it
    patience = 0.6  # no vote so soon after hearing a leader
    patience_max = 1.2  # the latest candidacy
    lease = 0.8  # share of patience that a leader trusts; clocks may differ by the rest
    lonely = 1.5  # a leader without a majority gives up
    gone = 5.0  # a voter that is silent so long loses its seat to a learner
