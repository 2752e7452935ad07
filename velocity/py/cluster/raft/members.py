"""The cluster configuration, and its encoding as a log entry."""

from collections.abc import Mapping
from typing import Any, NamedTuple

from velocity.py.cluster.raft.placeholders import pack_settings, unpack_settings
from velocity.py.cluster.raft.versions import NEWEST, VERSION
from velocity.py.wire.values import decoded, encoded

CONFIGURATION = b"\x11"  # type byte of a configuration entry
REPLICA_META = ".replica"  # internal collection with the applied index and the sessions
EVENTUAL_META = ".node"  # internal collection with the state of eventual replication
APPLIED = "at"  # the document in each of the two with the applied index: the marker
MEMBERS = "members"  # the document with the configuration as of that index
CLOCKS_PREFIX = ".notes."  # prefix of the collections of clock records
REMOVED_MAX = 1000  # the number of most recently removed names that are remembered


def is_internal(name: str) -> bool:
    """Whether `name` is one of a node's internal collections."""
    return name in (REPLICA_META, EVENTUAL_META) or name.startswith(CLOCKS_PREFIX)


class Members(NamedTuple):
    """A cluster configuration. Names are in the order in which the nodes joined.

    Attributes:
        voters: The members that vote.
        learners: The members that replicate the log without voting.
        left: The names of removed nodes. Only a new directory can reuse one.
        info: Each node's address, metadata, directory ID, protocol versions and own settings.
        cluster: The cluster ID, or 0 until the first leader has chosen one.
        version: The protocol version of the entries that follow. In a founder's first
            configuration it is 1 in every release, because a founder that starts late must apply
            the log as the others did.
        settings: The cluster's settings (settings.py). Empty until the leader has recorded them.
        agreed: For each setting, the last own value that all members had in common.
    """

    voters: tuple[str, ...] = ()
    learners: tuple[str, ...] = ()
    left: tuple[str, ...] = ()
    info: Mapping[str, Any] = {}
    cluster: int = 0
    version: int = 1
    settings: Mapping[str, Any] = {}
    agreed: Mapping[str, Any] = {}

    @property
    def all(self) -> tuple[str, ...]:
        return self.voters + self.learners

    @property
    def is_established(self) -> bool:
        """Whether a leader has recorded the cluster ID and a supported protocol version."""
        return bool(self.cluster) and self.version >= VERSION

    def to_dict(self) -> dict[str, Any]:
        """Return the stored form, which `from_dict` reads."""
        return {
            "voters": list(self.voters),
            "learners": list(self.learners),
            "left": list(self.left),
            "about": dict(self.info),
            "cluster": self.cluster,
            "version": self.version,
            **(pack_settings(self.settings) if self.settings else {}),
            **({"agreed": dict(self.agreed)} if self.agreed else {}),
        }

    @staticmethod
    def from_dict(data: Mapping[str, Any]) -> Members:
        voters, learners, left = (tuple(data[name]) for name in ("voters", "learners", "left"))
        rest = data["about"], data["cluster"], data["version"], unpack_settings(data)
        return Members(voters, learners, left, *rest, data.get("agreed", {}))

    def directory_of(self, name: str) -> int | None:
        """Return the ID of a member's data directory, or None if it has not reported one."""
        found: int | None = self.info.get(name, {}).get("directory")
        return found

    def admitted(self, name: str) -> int:
        """Return the index of the entry in which a member's directory replaced another, or 0."""
        return int(self.info.get(name, {}).get("admitted", 0))

    def with_replaced(self, name: str, info: Mapping[str, Any], index: int) -> Members:
        """Return a copy in which a current or former member is a learner with a new directory."""
        rest = self.without(name)
        return rest._replace(
            learners=(*rest.learners, name),
            left=tuple(each for each in self.left if each != name),
            info={**self.info, name: {**info, "admitted": index}},
        )

    def with_info(self, name: str, info: Mapping[str, Any]) -> Members:
        """Return a copy in which `info` is merged into that of node `name`."""
        return self._replace(info={**self.info, name: {**self.info.get(name, {}), **info}})

    def with_common_version(self) -> Members:
        """Return a copy with the newest protocol version that all members have reported."""
        common = min(self.info.get(name, {}).get("speaks", [VERSION])[-1] for name in self.all)
        return self._replace(version=max(self.version, VERSION, min(common, NEWEST)))

    def without(self, *names: str) -> Members:
        voters, learners = (tuple(n for n in each if n not in names) for each in self[:2])
        return self._replace(voters=voters, learners=learners)

    def with_removed(self, name: str) -> Members:
        info = {each: value for each, value in self.info.items() if each != name}
        left = (*self.left, name)[-REMOVED_MAX:]
        return self.without(name)._replace(left=left, info=info)


def pack_members(members: Members) -> bytes:
    return CONFIGURATION + encoded(members.to_dict())


def unpack_members(command: bytes) -> Members:
    return Members.from_dict(decoded(command[1:]))
