"""ClusterConfig and Member: the settings and the status of a cluster node."""

import importlib.util
import re
from collections.abc import Mapping, Sequence
from dataclasses import MISSING, dataclass, field, fields
from typing import Any

from velocity._core.errors import ConfigError
from velocity._core.foreign import has_native
from velocity._core.suggestions import similar
from velocity.py.config.tls import TLSConfig, tls_setting
from velocity.py.records.results import known_fields
from velocity.py.runtime.extras import missing_extra
from velocity.py.tls.holder import Holder, node_at
from velocity.py.wire.addresses import address_of
from velocity.py.wire.values import encoded

_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]{0,62}", re.ASCII)
METADATA_MAX = 16 << 10  # bytes
ELECTION_TIMEOUT_MIN, ELECTION_TIMEOUT_MAX = 0.2, 60  # seconds


@dataclass(frozen=True)
class ClusterConfig:
    """Settings that make a process one node of a cluster. Requires the `cluster` extra.

    Each setting is also a read-only attribute.

    Args:
        node_id: The id of this node: 1 to 63 ASCII letters, digits, `.`, `_` or `-`, starting with
            a letter or digit. No other member may have it.
        listen: The address, `HOST:PORT`, on which this node serves peers and clients.
        peers: The addresses of the other initial members, by node id. All initial members must list
            the same nodes. Default: no peers.
        join: The addresses of one or more members, as a list or separated by commas. This node's
            own may be among them. A node with `join` never creates a cluster. Default: `None`.
        metadata: Values that the other nodes see as `Member.metadata`, at most 16 KiB when encoded.
            Default: empty.
        tls: Certificates for mutual TLS, required on non-loopback addresses. The common name of a
            node's certificate must be its `node_id`. Default: `None`.
        insecure: Allow non-loopback addresses without encryption and authentication. Default:
            `False`.
        advertise: The address at which the other nodes reach this one. Default: `None`, which means
            `listen`.
        election_timeout: The seconds without a leader after which an election may start, from 0.2
            to 60. The other timeouts of Raft scale with it. Default: `None`, which means 0.6.

    Raises:
        ConfigError: A setting is invalid, or the `cluster` extra is not installed.
    """

    node_id: str
    listen: str
    peers: Mapping[str, str] = field(default_factory=dict)
    join: str | Sequence[str] | None = None
    metadata: Mapping[str, Any] = field(default_factory=dict)
    tls: TLSConfig | None = None
    insecure: bool = False
    advertise: str | None = None
    election_timeout: float | None = None

    def __post_init__(self) -> None:
        if importlib.util.find_spec("pysyncobj") is None:
            raise ConfigError(missing_extra("a cluster", "pysyncobj", "cluster"))
        if not isinstance(self.peers, Mapping):
            raise ConfigError(
                f"cluster: peers must be a dict of node ids to addresses, got {self.peers!r:.80}"
            )
        for name in (self.node_id, *self.peers):
            checked_name(name)
        if self.node_id in self.peers:
            raise ConfigError(f"cluster: peers must not include this node ({self.node_id!r})")
        self._check_addresses()
        self._check_metadata()
        seconds = self.election_timeout
        if seconds is not None and not (
            type(seconds) in (int, float)
            and ELECTION_TIMEOUT_MIN <= seconds <= ELECTION_TIMEOUT_MAX
        ):
            raise ConfigError(
                f"cluster: election_timeout must be {ELECTION_TIMEOUT_MIN} to "
                f"{ELECTION_TIMEOUT_MAX} seconds, got {seconds!r:.80}"
            )

    def _check_addresses(self) -> None:
        if self.join is not None and not (self.join and isinstance(self.join, (str, list, tuple))):
            raise ConfigError(
                f"cluster: join must be an address or a list of addresses, got {self.join!r:.80}"
            )
        addresses = [self.listen, *self.peers.values()]
        if self.address != self.listen:
            addresses.append(self.address)
        for address in [*addresses, *self.seeds]:
            address_of(address).require_tls(tls_setting(self.tls), self.insecure)
            if addresses.count(address) > 1:
                raise ConfigError(f"cluster: two nodes have the same address {address!r}")
        if self.advertise is not None and address_of(self.advertise).is_wildcard:
            raise ConfigError(
                "cluster: advertise must be an address at which other nodes reach this one, got "
                f"the wildcard address {self.advertise}"
            )
        if self.join is not None and not self.seeds:
            raise ConfigError(
                f"cluster: join must be the address of another node, got this node's own "
                f"({self.address}). Omit join to start a new cluster"
            )

    def _check_metadata(self) -> None:
        try:
            size = len(encoded({"metadata": dict(self.metadata)}))
        except (TypeError, ValueError) as error:
            raise ConfigError(f"cluster: invalid metadata: {error}") from None
        if has_native(self.metadata):
            raise ConfigError("cluster: metadata must have no decimals, dates or naive datetimes")
        if size > METADATA_MAX:
            raise ConfigError(
                f"cluster: metadata must be at most {METADATA_MAX:,} bytes encoded, got {size:,}"
            )

    @property
    def address(self) -> str:
        """The address that this node gives to the others: `advertise`, or else `listen`."""
        return self.listen if self.advertise is None else self.advertise

    @property
    def seeds(self) -> tuple[str, ...]:
        """The addresses in `join`, without this node's own."""
        found: list[str] = []
        for each in [self.join] if isinstance(self.join, str) else self.join or ():
            found += map(str.strip, each.split(",")) if isinstance(each, str) else [each]
        return tuple(each for each in found if each not in (self.listen, self.address))

    @property
    def names(self) -> tuple[str, ...]:
        """The sorted node ids of the initial members, including this node."""
        return tuple(sorted((self.node_id, *self.peers)))


def holder_of(cluster: ClusterConfig) -> Holder:
    """Return what the other nodes expect of this node's certificate."""
    return node_at(address_of(cluster.address).host, cluster.node_id)


def checked_name(name: object) -> str:
    """Return `name`, or raise ConfigError if it is not a valid node id."""
    if not isinstance(name, str) or not _NAME.fullmatch(name):
        raise ConfigError(
            "cluster: a node id must be 1 to 63 ASCII letters, digits, '.', '_' or '-', and start "
            f"with a letter or digit, got {name!r:.80}"
        )
    return name


def cluster_setting(cluster: Any) -> ClusterConfig:
    """Convert the `cluster` setting, which may be a mapping. Raises ConfigError if invalid."""
    if isinstance(cluster, ClusterConfig):
        return cluster
    if not isinstance(cluster, Mapping):
        raise ConfigError(f"cluster must be a ClusterConfig or a dict, got {cluster!r:.80}")
    tls = cluster.get("tls")
    if isinstance(tls, Mapping):
        cluster = {**cluster, "tls": _from_mapping(TLSConfig, tls, "TLS setting")}
    return _from_mapping(ClusterConfig, cluster, "setting")


def _from_mapping[Settings: (ClusterConfig, TLSConfig)](
    kind: type[Settings], settings: Mapping[str, Any], noun: str
) -> Settings:
    """Return `kind(**settings)`. Raises ConfigError if a setting is unknown or missing."""
    known = {each.name: each for each in fields(kind)}
    for name in settings:
        if name not in known:
            raise ConfigError(
                f"cluster: unknown {noun} {name!r:.80}", suggestions=similar(name, known)
            )
    for name, each in known.items():
        if name not in settings and each.default is MISSING and each.default_factory is MISSING:
            raise ConfigError(f"cluster: missing required {noun} {name!r}")
    return kind(**settings)


@dataclass(frozen=True)
class Member:
    """The status of one cluster node, as returned by `db.cluster.members()`.

    Attributes:
        node_id: The id of the node.
        address: The address at which the other nodes reach it.
        state: `"alive"`, `"suspect"`, `"dead"` or `"left"`.
        role: `"leader"`, `"voter"` or `"learner"`.
        metadata: The metadata from its `ClusterConfig`.
        error: The reason why the queried node cannot reach it, or an empty string.
        protocol: The cluster's protocol version. None until it has had a leader, for a node that
            has left, and if the queried node runs an older release.
    """

    node_id: str
    address: str
    state: str
    role: str
    metadata: dict[str, Any]
    error: str = field(default="", compare=False)
    protocol: int | None = field(default=None, compare=False)

    def _to_wire(self) -> dict[str, Any]:
        sent = dict(vars(self))
        sent["trouble"] = sent.pop("error")
        return sent

    @classmethod
    def _from_wire(cls, sent: Mapping[str, Any]) -> Member:
        return cls(**known_fields(cls, sent), error=sent["trouble"])
