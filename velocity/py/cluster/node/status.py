"""What a node knows about itself and its cluster, and why it cannot serve."""

from collections.abc import Mapping
from typing import Any

from velocity._core.errors import (
    DatabaseClosedError,
    UnavailableError,
)
from velocity.py.cluster.node.clock import ClusterClock
from velocity.py.cluster.node.driver import Driver
from velocity.py.cluster.node.identity import Identity
from velocity.py.cluster.node.leaderless import Leaderless
from velocity.py.cluster.node.peers import Peers
from velocity.py.cluster.node.proposals import ProposalQueue
from velocity.py.cluster.node.readers import ReadQueue
from velocity.py.cluster.node.transport import Transport
from velocity.py.cluster.raft.checksums import Checksums
from velocity.py.cluster.raft.members import Members
from velocity.py.cluster.state.machine import DocumentStateMachine
from velocity.py.cluster.state.replica import Replica
from velocity.py.wire.errors import OUTCOME_TEXT


class NodeFailedError(UnavailableError, DatabaseClosedError):
    """The node has stopped after a local failure, such as a full disk. Others may continue."""


class NodeStatus(Driver):
    """The parts of a Node, and the answers that any thread can get from them without waiting."""

    name: str
    left: bool  # this node has been removed from the cluster
    failure: str | None  # the reason for a stop that was not requested
    state: DocumentStateMachine
    replica: Replica
    identity: Identity
    peers: Peers
    transport: Transport
    checksums: Checksums
    writes: ProposalQueue
    reads: ReadQueue
    _clock: ClusterClock
    _leaderless: Leaderless

    @property
    def leader(self) -> str | None:
        """The leader, or None if there is none or it has not accepted this node yet."""
        if self.failure or self.identity.joining or self.identity.restored:
            return None
        leader = self._consensus.election.leader()
        return leader if leader == self.name or leader in self.transport.accepted_by else None

    @property
    def term(self) -> int:
        """The current Raft term."""
        return int(self._consensus.term)

    @property
    def members(self) -> Members:
        """The latest configuration, which may not be committed yet."""
        return self._consensus.log.latest_members()[1]

    def now(self) -> int:
        """Return the cluster's time in ns since 1970."""
        return self._clock.now()

    def lags(self) -> dict[str, float]:
        """Return the lag in seconds of every other member on the leader, else of this node."""
        return self._consensus.membership.lags()

    def lag(self) -> float:
        """Return the replication lag of this node in seconds."""
        return self._consensus.lag.seconds()

    def progress(self) -> Any:
        """Return a value that changes whenever an entry is applied or a snapshot chunk arrives."""
        return self.replica.applied, self._consensus.snapshots.chunks_stored

    def reports(self) -> dict[str, Mapping[str, Any]]:
        """Return the checksum reports of this node and of the peers that are sending them."""
        return {**self.checksums.recent(), self.name: self.checksums.report()}

    @property
    def divergence(self) -> str | None:
        """Why the replica cannot be trusted, and the remedy."""
        divergence = self._consensus.divergence
        if not divergence.state:
            return None
        return (
            f"node {self.name!r} has diverged from its cluster and does not serve replicated "
            f"data: {divergence.reason}. Rebuild it with `velocity cluster resync {self.name}`"
        )

    @property
    def _serving(self) -> bool:
        identity = self.identity
        return not (self._consensus.divergence.stopped or identity.joining or identity.restored)

    def check_serving(self) -> None:
        """Raise UnavailableError if this node must not serve replicated data."""
        if self.left or not self._serving:
            raise self.unavailable("not-applied")

    def _check_running(self) -> None:
        if self._stopped is not None:
            raise DatabaseClosedError(self._stopped)

    def unavailable(self, outcome: str) -> UnavailableError:
        """Return the error for a call that the cluster could not complete."""
        kind = NodeFailedError if self.failure else UnavailableError
        error = kind(self.describe_outage(), outcome, effect=OUTCOME_TEXT[outcome])
        is_early = self._leaderless.is_confirmed and not (self.left or self.failure)
        return error.amend(ticket=self.writes.ticket(), _is_early=is_early)

    def describe_outage(self) -> str:
        """Return why this node cannot complete calls, and the remedy."""
        if self.failure:
            return self.failure
        if self.left:
            return f"node {self.name!r} has left its cluster. Connect to a current member"
        if divergence := self.divergence:
            return divergence
        if waiting := self.identity.describe_wait():
            return f"{waiting}{self.transport.describe_errors()}. Use another node"
        if not self._serving:
            return f"node {self.name!r} is being rebuilt from a snapshot. Use another node"
        leader, voters = self.leader, ", ".join(self.members.voters) or "not known yet"
        reason = f"no reply from the leader {leader!r}" if leader else "the cluster has no leader"
        return (
            f"node {self.name!r}: {reason}{self.transport.describe_errors()}. A majority of the "
            f"voters ({voters}) must be running and able to reach each other"
        )
