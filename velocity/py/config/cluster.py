"""ClusterConfig and Member: the settings and the status of a cluster node."""

from __future__ import annotations

import importlib.util
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from velocity._core.errors import ConfigError
from velocity.py.config.tls import TLSConfig, tls_setting
from velocity.py.runtime.aliases import repr_without_aliases
from velocity.py.runtime.extras import missing_extra
from velocity.py.wire.addresses import address_of
from velocity.py.wire.values import encoded

_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]{0,62}", re.ASCII)
METADATA_MAX = 16 << 10  # bytes


@dataclass(frozen=True)
class ClusterConfig:
    """Settings that make a process one node of a cluster.

    Attributes:
        node_id: The name of the node. No other node may ever have used it.
        listen: The address on which it serves peers and clients.
        peers: The addresses of the other initial members, by name. All initial members must list
            the same nodes.
        join: The address of any member, for a node that joins an existing cluster.
        metadata: Values that are published to the other nodes.
        tls: The certificates. The common name of a node's certificate must be its node_id.
        insecure: Allows unencrypted connections on non-loopback addresses.
    """

    node_id: str
    listen: str
    peers: Mapping[str, str] = field(default_factory=dict)
    join: str | None = None
    metadata: Mapping[str, Any] = field(default_factory=dict)
    tls: TLSConfig | None = None
    insecure: bool = False

    def __post_init__(self) -> None:
        if importlib.util.find_spec("pysyncobj") is None:
            raise ConfigError(missing_extra("a cluster", "pysyncobj", "cluster"))
        if not isinstance(self.peers, Mapping):
            raise ConfigError(f"cluster: peers: names and addresses are wanted, not {self.peers!r}")
        for name in (self.node_id, *self.peers):
            checked_name(name)
        if self.node_id in self.peers:
            raise ConfigError(f"cluster: {self.node_id!r} is this node, and among its peers")
        addresses = [self.listen, *self.peers.values()]
        for address in [*addresses, *([] if self.join is None else [self.join])]:
            address_of(address).require_tls(tls_setting(self.tls), self.insecure)
            if addresses.count(address) > 1:
                raise ConfigError(f"cluster: two nodes have the address {address!r}")
        if self.join == self.listen:
            raise ConfigError(f"cluster: join: {self.join} is this node: name another one, or none")
        self._check_metadata()

    def _check_metadata(self) -> None:
        try:
            size = len(encoded({"metadata": dict(self.metadata)}))
        except (TypeError, ValueError) as error:
            raise ConfigError(f"cluster: metadata: {error}") from None
        if size > METADATA_MAX:
            raise ConfigError(f"cluster: metadata: takes {size:,} bytes, at most {METADATA_MAX:,}")

    @property
    def names(self) -> tuple[str, ...]:
        """The sorted names of the initial members, including this node."""
        return tuple(sorted((self.node_id, *self.peers)))


def checked_name(name: object) -> str:
    """Return `name`, or raise ConfigError if it is not a valid node name."""
    if not isinstance(name, str) or not _NAME.fullmatch(name):
        raise ConfigError(
            f"cluster: {name!r} is no name of a node: letters, digits, '.', '_' and '-', at most 63"
        )
    return name


def cluster_setting(cluster: Any) -> ClusterConfig:
    """Convert the `cluster` setting, which may be a mapping. Raises ConfigError if invalid."""
    if isinstance(cluster, ClusterConfig):
        return cluster
    if not isinstance(cluster, Mapping):
        raise ConfigError(f"cluster: {cluster!r} is not possible; allowed: a ClusterConfig")
    tls = cluster.get("tls")
    try:
        made = {**cluster, "tls": TLSConfig(**tls)} if isinstance(tls, Mapping) else cluster
        return ClusterConfig(**made)
    except TypeError as error:  # the message names the missing or unknown argument
        raise ConfigError(f"cluster: {str(error).partition('() ')[2]}") from None


@dataclass(frozen=True)
class Member:
    """The status of one cluster node.

    Attributes:
        node_id: The name of the node.
        address: The address on which it listens.
        state: "alive", "suspect", "dead" or "left".
        role: "leader", "voter" or "learner".
        metadata: The metadata from its ClusterConfig.
    """

    node_id: str
    address: str
    state: str
    role: str
    metadata: dict[str, Any]
    trouble: str = field(default="", compare=False)

    __repr__ = repr_without_aliases

    @property
    def error(self) -> str:
        """Why the queried node cannot reach this one, or an empty string."""
        return self.trouble
