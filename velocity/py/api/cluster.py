"""`db.cluster`: cluster status and membership, on a node or through a client."""

import secrets
import threading
from collections.abc import Callable
from typing import Any

from velocity._core.errors import ConfigError, DatabaseClosedError, UnavailableError, VelocityError
from velocity._core.loggers import logger
from velocity.py.config.cluster import Member
from velocity.py.records.position import Position
from velocity.py.records.replica_check import ReplicaCheck
from velocity.py.records.results import known_fields

POLL_INTERVAL = 0.1  # seconds between two polls of the members


class Cluster:
    """The status and membership of a cluster, as returned by `db.cluster`.

    Calls go to the queried node: the node in this process, or the one that the client is connected
    to.
    """

    def __init__(self, ask: Callable[..., Any]) -> None:
        self._ask = ask

    def members(self) -> list[Member]:
        """Return all nodes, as seen by the queried node."""
        return [Member._from_wire(each) for each in self._ask("members")]

    def leader(self) -> str | None:
        """Return the id of the leader, or None if no leader is known."""
        leader: str | None = self._ask("leader")
        return leader

    def lags(self) -> dict[str, float]:
        """Return the replication lag in seconds by node.

        The leader reports all other members, and any other node only itself.
        """
        lags: dict[str, float] = self._ask("lags")
        return lags

    def position(self) -> Position:
        """Return the position of the last entry that the queried node has. It needs no majority."""
        return Position(**known_fields(Position, self._ask("position")))

    def settings(self) -> dict[str, Any]:
        """Return the cluster's `replication_factor`, `quorum_size` and `default_consistency`.

        A setting that has its default is None.

        Raises:
            UnavailableError: A majority of the nodes is not available.
        """
        return dict(self._ask("settings"))

    def configure(self, /, **settings: Any) -> dict[str, Any]:
        """Change settings of the whole cluster, and return all of them.

        Args:
            **settings: New values of `replication_factor`, `quorum_size` or `default_consistency`.
                None restores the default.

        Raises:
            ConfigError: A name or value is invalid.
            UnavailableError: A majority of the nodes is not available.
        """
        return dict(self._ask("configure", settings))

    def settle(self, error: VelocityError | str) -> None:
        """Make the outcome of a failed write to quorum or strong collections final.

        Once this returns, the write has been applied or never will be, and a read shows which. The
        node that received the write need not be reachable.

        Args:
            error: The error that the write raised, or its `ticket`.

        Raises:
            UnavailableError: A majority of the nodes is not available. Repeat the call.
            ConfigError: The error has no ticket.
        """
        if getattr(error, "outcome", None) == "not-applied":
            return
        ticket = getattr(error, "ticket", error)
        if not isinstance(ticket, str):
            raise ConfigError("cannot settle a write without a ticket. Pass the error of a write")
        for attempt in dict.fromkeys(ticket.split()):
            self._ask("settle", attempt)

    def add_node(self, node_id: str, address: str) -> None:
        """Add a node to the cluster. Then start it with `ClusterConfig(join=...)`.

        Args:
            node_id: The id of the new node.
            address: The address on which it will listen.

        Raises:
            UnavailableError: A majority of the nodes is not available.
        """
        self._ask("add", node_id, {"address": address})

    def remove_node(self, node_id: str) -> None:
        """Remove a node permanently, whether or not it is running.

        Args:
            node_id: The id of the node. Only a node with an empty data directory can reuse it.

        Raises:
            NotFoundError: The node is not a member of the cluster.
            UnavailableError: A majority of the remaining nodes is not available.
        """
        self._ask("remove", node_id)

    def leave(self) -> None:
        """Remove the queried node from the cluster."""
        self._ask("leave")

    def transfer_leadership(self, node_id: str | None = None) -> str:
        """Make another voter the leader, and return its id.

        Args:
            node_id: The id of the new leader. By default, the voter that is most up to date.

        Raises:
            NotFoundError: The node is not a member of the cluster.
            ConfigError: The node is a learner or has diverged, or there is no other voter.
            UnavailableError: The node did not become the leader in time.
        """
        leader: str = self._ask("transfer", node_id)
        return leader

    def check(self) -> list[ReplicaCheck]:
        """Compare the quorum and strong collections of all members at one position of the log.

        Returns:
            One result for each member, ordered by node id.
        """
        return [ReplicaCheck(**known_fields(ReplicaCheck, each)) for each in self._ask("check")]

    def resync(self, node_id: str) -> None:
        """Rebuild a node's replicated collections from a snapshot of the leader.

        Returns when the node serves them again. If it is the leader, it first transfers leadership.

        Args:
            node_id: The id of the node.

        Raises:
            NotFoundError: The node is not a member of the cluster.
            ConfigError: The node is the only voter.
            UnavailableError: The node is unreachable, or there is no healthy leader.
        """
        ticket = secrets.randbits(62)
        while not self._ask("resync", node_id, ticket):  # each call waits for a short time
            pass

    def on_change(self, callback: Callable[[Member], object]) -> None:
        """Register a callback for membership changes.

        Args:
            callback: A function that is called with a `Member` whenever one joins, leaves, or
                changes its state, role, address or metadata. It runs on a dedicated thread.
        """
        known = {member.node_id: member for member in self.members()}
        arguments = self.members, known, callback
        threading.Thread(
            target=_poll_members, args=arguments, name="velocity-members", daemon=True
        ).start()


def _poll_members(
    get_members: Callable[[], list[Member]],
    known: dict[str, Member],
    callback: Callable[[Member], object],
) -> None:
    timer = threading.Event()
    while not timer.wait(POLL_INTERVAL):
        try:
            members = get_members()
        except UnavailableError:
            continue
        except DatabaseClosedError:
            return
        for member in members:
            if known.get(member.node_id) != member:
                known[member.node_id] = member
                try:
                    callback(member)
                except Exception:
                    logger.exception("the on_change callback failed for %s", member)
