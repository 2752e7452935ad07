"""Entering a cluster: a member adds the node, which then catches up.

A node that finds out later that it has to join, or whose peers have moved, continues in the
background.
"""

from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from typing import Any

from velocity._core.errors import (
    ConfigError,
    DatabaseClosedError,
    UnavailableError,
    VelocityError,
)
from velocity._core.loggers import logger
from velocity._core.waiting import steady_clock
from velocity.py.api.database import VelocityDB
from velocity.py.api.schemes import ConnectOptions
from velocity.py.client.remote import open_remote
from velocity.py.cluster.node.log_store import RECOVERED
from velocity.py.cluster.node.node import Node
from velocity.py.config.cluster import ClusterConfig
from velocity.py.wire.addresses import address_of

JOIN_ADVICE = (
    "A new cluster needs `velocity cluster init` on one node, and one that has lost its majority "
    "for good needs `velocity cluster recover`"
)
PROBE_TIMEOUT = 0.5  # seconds
LISTEN_TIME = 0.25  # seconds for which a new first node waits for members of an existing cluster
SEARCH_INTERVAL = 0.5  # seconds between two attempts in the background
REQUEST_TIMEOUT = 3.0  # seconds for a request to join that is made in the background
JOIN_TIMEOUTS = 12  # a join is retried for this many times `timeout`
# Seconds without progress until a join fails. Creating a snapshot can take long.
STALL_TIMEOUT = 60.0


def enter_cluster(node: Node, cluster: ClusterConfig, timeout: float) -> None:
    """Join the cluster, or check the `join` addresses of a node that is already a member."""
    must_join = bool(cluster.seeds) and node.identity.joining
    if must_join:
        _check_reachable(cluster)
        _join(node, cluster, timeout)
    elif node.identity.origin != RECOVERED:  # whose former peers may still be running
        _check_same_cluster(node, cluster, timeout)
    node.start_thread("search", partial(_search, node, cluster))
    if must_join:
        _catch_up(node, timeout)
    else:
        _await_peers(node, timeout)


def _ask(node: Node, cluster: ClusterConfig, address: str, timeout: float, *request: Any) -> Any:
    """Make a request as a client, with the certificate in use. The files may be unusable."""
    options = ConnectOptions(cluster.tls, timeout, insecure=cluster.insecure)
    with VelocityDB(backend=open_remote([address], options, node.transport.tls)) as member:
        return member.cluster._ask(*request)


def _check_reachable(cluster: ClusterConfig) -> None:
    remote = not all(address_of(each).is_local for each in cluster.seeds)
    if remote and address_of(cluster.address).is_wildcard:
        raise ConfigError(
            f"cluster: other nodes cannot connect to the wildcard address {cluster.listen}. Set "
            "advertise (--advertise) to an address at which they reach this node"
        )


def _join(node: Node, cluster: ClusterConfig, timeout: float) -> None:
    """Have this node added, retrying while no member can do that. Raises UnavailableError."""
    deadline, reported = steady_clock() + JOIN_TIMEOUTS * timeout, False
    while True:
        try:
            return _request_add(node, cluster, cluster.seeds, timeout)
        except UnavailableError as error:
            problem = (
                f"node {node.name!r} cannot join its cluster. {JOIN_ADVICE}. The last attempt, at "
                f"{cluster.seeds[-1]}, failed with: {error}"
            )
            if steady_clock() > deadline:
                raise UnavailableError(problem, error.outcome) from None
            if not reported:
                logger.warning("%s", problem)
                reported = True
        node.pause()


def _request_add(
    node: Node, cluster: ClusterConfig, addresses: Sequence[str], timeout: float
) -> None:
    """Ask one member after the other to add this node. Raises the last UnavailableError."""
    for number, address in enumerate(addresses, 1):
        try:
            if len(addresses) > 1:  # skip a dead member quickly
                _ask(node, cluster, address, min(timeout, 2 * PROBE_TIMEOUT), "leader")
            node.add_addresses(
                _ask(node, cluster, address, timeout, "add", node.name, node.peers.info)
            )
        except UnavailableError as error:
            node.joined |= error.outcome == "unknown"
            if number == len(addresses):
                raise
        else:
            node.joined = True
            return


def _check_same_cluster(node: Node, cluster: ClusterConfig, timeout: float) -> None:
    """Raise ConfigError if the members at the `join` addresses all belong to other clusters.

    Those that do not respond soon are skipped, since all nodes may be starting.
    """
    own, foreign = node.replica.members.cluster, []
    for address in cluster.seeds if own else ():
        with suppress(UnavailableError):
            theirs = _ask(node, cluster, address, min(timeout, PROBE_TIMEOUT), "number")
            if theirs == own:
                return
            if theirs:
                foreign.append(address)
    if foreign:
        raise ConfigError(
            f"join address {foreign[0]} belongs to a different cluster than the data directory of "
            f"node {node.name!r}. Use a new data directory to join that cluster, or the address "
            "of a member of this node's cluster"
        )


def _await_peers(node: Node, timeout: float) -> None:
    """Give the peers of a new node time to object, and then the node time to join again."""
    others = set(node.members.all) - {node.name}
    deadline = steady_clock() + LISTEN_TIME
    with suppress(DatabaseClosedError):  # the node reports its failure in every call
        while node.identity.is_new_founder and steady_clock() < deadline:
            if others and not any(map(node.transport.objects, others)):
                return
            node.pause()
        deadline = steady_clock() + min(timeout, 2 * REQUEST_TIMEOUT)
        while node.identity.joining and steady_clock() < deadline:
            node.pause()


def _search(node: Node, cluster: ClusterConfig) -> None:
    """Until the node stops, join if that is due, and look for members that have moved."""
    while not node.wait_for_stop(SEARCH_INTERVAL):
        if node.left:
            return
        if node.identity.joining:
            known = [each[0] for each in node.peers.addresses(node.members).values()]
            addresses = list(dict.fromkeys([*cluster.seeds, *known]))
            try:
                _request_add(node, cluster, addresses, REQUEST_TIMEOUT)
            except ConfigError as error:
                node.fail(error)
            except VelocityError:
                pass  # the node's health check reports that it is waiting
        if node.transport.describe_errors():
            _identify_seeds(node, cluster)


def _identify_seeds(node: Node, cluster: ClusterConfig) -> None:
    """Find out which members are at the `join` addresses."""
    for address in cluster.seeds:
        if node.wait_for_stop(0) or node.transport.is_connected_to(address):
            continue
        with suppress(VelocityError):
            name, theirs = _ask(node, cluster, address, PROBE_TIMEOUT, "identify")
            if node.identity.joining or theirs == node.members.cluster:
                node.add_addresses({name: address}, configured=True)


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
        node.pause()
