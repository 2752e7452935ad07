"""A node that comes later: a member takes it in, and it gets all that the others have."""

from __future__ import annotations

from velocity._core.errors import ConfigError, QueryError, UnavailableError
from velocity._core.waiting import steady_clock as clock
from velocity.py.client.connect import connect
from velocity.py.cluster.node.node import Node
from velocity.py.config.cluster import ClusterConfig

SOON = 0.5  # seconds
STILL = 60.0  # seconds without a step, after which a node gives up: a snapshot takes time to begin


def join(node: Node, cluster: ClusterConfig, timeout: float) -> None:
    """Return when the node has everything. Raises UnavailableError."""
    address = str(cluster.join)
    try:
        with connect(
            address, tls=cluster.tls, timeout=timeout, insecure=cluster.insecure
        ) as member:
            node.learn(member.cluster._ask("add", node.name, node.roster.about))
    except UnavailableError as error:
        node.taken_in = error.outcome == "unknown"
        raise
    node.taken_in = True
    _get_all(node, timeout)


def refuse_another(node: Node, cluster: ClusterConfig, timeout: float) -> None:
    """Raise ConfigError when a node that has joined before names a member of another cluster now.
    One that does not answer soon says nothing: all may be starting."""
    address, own = str(cluster.join), node.replica.members.cluster
    soon = min(timeout, SOON)
    try:
        with connect(address, tls=cluster.tls, timeout=soon, insecure=cluster.insecure) as member:
            theirs = member.cluster._ask("number")
    except (UnavailableError, QueryError):  # an older release does not know the question
        return
    if own and theirs and own != theirs:
        raise ConfigError(
            f"cluster: join: {address} is of another cluster than this node's directory: use a new "
            "directory to join that one, or name a member of this node's own"
        )


def _get_all(node: Node, timeout: float) -> None:
    had, moved = None, clock()
    while True:
        try:
            node.barrier(min(timeout, 1.0))
            return
        except UnavailableError as error:
            if node.failure:
                raise
            has, now = node.progress(), clock()
            if has != had:
                had, moved = has, now
            talks = node.roster.hears_any() and node.links.reach_any()
            if not talks and now - moved > timeout:
                raise UnavailableError(
                    f"node {node.name!r} is in the cluster, but does not get what the others have: "
                    f"they must reach it at {node.roster.about['address']}, and it them"
                    f"{node.links.troubles()}",
                    error.outcome,
                ) from None
            if now - moved > STILL:
                raise
