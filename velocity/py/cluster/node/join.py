"""Joining an existing cluster: a member adds the node, which then catches up."""

from __future__ import annotations

from velocity._core.errors import ConfigError, QueryError, UnavailableError
from velocity._core.waiting import steady_clock
from velocity.py.api.connect import connect
from velocity.py.cluster.node.node import Node
from velocity.py.config.cluster import ClusterConfig

PROBE_TIMEOUT = 0.5  # seconds
# Seconds without progress until a join fails. Creating a snapshot can take long.
STALL_TIMEOUT = 60.0


def enter_cluster(node: Node, cluster: ClusterConfig, timeout: float) -> None:
    """Join the cluster, or check the `join` address of a node that is already a member."""
    if not node.joined:
        join(node, cluster, timeout)
    elif cluster.join is not None:
        check_same_cluster(node, cluster, timeout)


def join(node: Node, cluster: ClusterConfig, timeout: float) -> None:
    """Join the cluster and wait until the node has caught up. Raises UnavailableError."""
    address = str(cluster.join)
    try:
        with connect(
            address, tls=cluster.tls, timeout=timeout, insecure=cluster.insecure
        ) as member:
            node.add_addresses(member.cluster._ask("add", node.name, node.peers.info))
    except UnavailableError as error:
        node.joined = error.outcome == "unknown"
        raise
    node.joined = True
    _catch_up(node, timeout)


def check_same_cluster(node: Node, cluster: ClusterConfig, timeout: float) -> None:
    """Raise ConfigError if a node that has already joined has a `join` address in another cluster.

    The check is skipped if that member does not respond soon, since all nodes may be starting.
    """
    address, own = str(cluster.join), node.replica.members.cluster
    probe_timeout = min(timeout, PROBE_TIMEOUT)
    try:
        with connect(
            address, tls=cluster.tls, timeout=probe_timeout, insecure=cluster.insecure
        ) as member:
            theirs = member.cluster._ask("number")
    except (UnavailableError, QueryError):  # older releases do not support the request
        return
    if own and theirs and own != theirs:
        raise ConfigError(
            f"join address {address} belongs to a different cluster than the data directory of "
            f"node {node.name!r}. Use a new data directory to join that cluster, or the address "
            "of a member of this node's cluster"
        )


def _catch_up(node: Node, timeout: float) -> None:
    last_progress, progressed_at = None, steady_clock()
    while True:
        try:
            node.read_barrier(min(timeout, 1.0))
            return
        except UnavailableError as error:
            if node.failure:
                raise
            progress, now = node.progress(), steady_clock()
            if progress != last_progress:
                last_progress, progressed_at = progress, now
            connected = node.peers.any_alive() and node.transport.any_connected()
            if not connected and now - progressed_at > timeout:
                raise UnavailableError(
                    f"node {node.name!r} was added to the cluster but cannot catch "
                    f"up{node.transport.describe_errors()}. Check that it can reach the other "
                    f"nodes, and that they can reach it at {node.peers.info['address']}",
                    error.outcome,
                ) from None
            if now - progressed_at > STALL_TIMEOUT:
                raise
