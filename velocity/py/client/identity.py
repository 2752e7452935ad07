"""Keeps a client with one cluster, whichever of its addresses it uses.

A node whose cluster is still forming reports no cluster ID. It is taken for a member of any
cluster.
"""

from collections.abc import Sequence
from itertools import combinations
from typing import NamedTuple

from velocity._core.errors import ConfigError
from velocity.py.client.connection import Connection


class Identity(NamedTuple):
    """What a server reports about itself in WELCOME. `cluster` is 0 if it has no ID."""

    address: str
    is_node: bool
    cluster: int

    def __str__(self) -> str:
        if not self.is_node:
            return "a standalone server"
        return f"a node of cluster {self.cluster}" if self.cluster else "a cluster node"

    def excludes(self, other: Identity) -> bool:
        """Whether a client of this server must not continue with the other one."""
        if self.cluster and other.cluster:
            return self.cluster != other.cluster
        return self.is_node and not other.is_node


def identity_of(connection: Connection) -> Identity:
    return Identity(connection.text, connection.server_info.is_node, connection.server_info.cluster)


class ForeignServerError(Exception):
    """A server does not belong to the client's cluster."""

    remedy = (
        "Remove that address, or have its node rejoin the cluster. If the cluster was replaced, "
        "connect again"
    )


class ClusterCheck:
    """Remembers the cluster of a client's connections."""

    def __init__(self) -> None:
        self.known: Identity | None = None  # None before the first connection

    def admit(self, connection: Connection) -> None:
        """Close the connection and raise ForeignServerError if it leads to another cluster."""
        known, found = self.known, identity_of(connection)
        if known is not None and known.excludes(found):
            connection.close()
            raise ForeignServerError(
                f"the server is {found}, but this client was connected to {known} at "
                f"{known.address}"
            )
        if known is None or not known.cluster:
            self.known = found

    def admit_all(self, connections: Sequence[Connection]) -> None:
        """Close a new client's connections and raise ConfigError unless they share a cluster."""
        for one, other in combinations(map(identity_of, connections), 2):
            if one.excludes(other) or other.excludes(one):
                for connection in connections:
                    connection.close()
                raise ConfigError(
                    f"all addresses must belong to one cluster, but {one.address} is {one} and "
                    f"{other.address} is {other}. Remove the wrong address, or have its node "
                    "rejoin the cluster"
                )
        for connection in connections:
            self.admit(connection)
