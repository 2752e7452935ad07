"""The client's retry policy, without I/O: whether a failed request is resent, and where.

A write is resent only with proof that it had no effect (docs/internals/wire-protocol.md lists the
proofs). A connection reports a Failure, RetryPolicy chooses an Action, and recovery.py takes it.
"""

from enum import Enum, auto


class Failure(Enum):
    """All that is known about a request without a usable reply."""

    NOT_EXECUTED = auto()  # not sent completely, or so proven by a stop notice or a request mark
    DISCONNECTED = auto()  # sent, and then the connection was lost
    UNRESPONSIVE = auto()  # sent to a server that then failed a probe, and may still execute it
    OUTAGE_NOT_APPLIED = auto()  # a node replied that it cannot serve, and has not applied it
    OUTAGE_UNKNOWN = auto()  # the same, but the cluster may apply it


class Action(Enum):
    """The next step of a call after a failure."""

    RESEND = auto()  # on any connection
    CHECK_MARK = auto()  # continue as NOT_EXECUTED if the request mark proves that, or else raise
    FAIL_OVER = auto()  # resend to another node that reaches a majority, or else raise
    RAISE = auto()  # report the failure
    TIME_OUT = auto()  # report that no attempt had an effect


class Sharing(Enum):
    """How requests share a connection."""

    EXCLUSIVE = auto()  # one at a time
    PIPELINED = auto()  # several at a time
    MULTIPLEXED = auto()  # the same, after an announcement to a node


def notice_is_proof(sharing: Sharing, is_stop_notice: bool) -> bool:
    """Whether a message with id 0 proves that no request without a reply was executed.

    It can precede replies on a multiplexed connection, and if it reports an error in one of several
    requests.
    """
    return sharing is Sharing.EXCLUSIVE or (sharing is Sharing.PIPELINED and is_stop_notice)


class RetryPolicy:
    """The decisions for one call, which changes nothing if it `reads`.

    Attributes:
        resend_end: The deadline for resending. It counts from the first lost connection, because a
            reply may take any time.
        failover_end: The deadline for finding another node. It counts from `start`, or else from
            the first outage, so that an outage of all nodes does not take one timeout for each.
    """

    def __init__(self, reads: bool, timeout: float, addresses: int, start: float | None) -> None:
        self._reads, self._timeout, self._other_servers = reads, timeout, addresses - 1
        self.resend_end: float | None = None
        self.failover_end = None if start is None else start + timeout

    def decide(self, failure: Failure, now: float, has_mark: bool = False) -> Action:
        """Return the next step. `has_mark` means that the connection has a request mark."""
        if failure is Failure.UNRESPONSIVE:
            if not (self._reads and self._other_servers):
                return Action.RAISE
            self._other_servers -= 1
            self.resend_end = None  # the probe has taken a full timeout
            return Action.RESEND
        if failure is Failure.DISCONNECTED and not self._reads:
            return Action.CHECK_MARK if has_mark else Action.RAISE
        if failure is Failure.OUTAGE_UNKNOWN and not self._reads:
            return Action.RAISE
        if failure in (Failure.OUTAGE_NOT_APPLIED, Failure.OUTAGE_UNKNOWN):
            if self.failover_end is None:
                self.failover_end = now + self._timeout
            return Action.FAIL_OVER
        if self.resend_end is None:
            self.resend_end = now + self._timeout
        return Action.RESEND if now <= self.resend_end else Action.TIME_OUT
