"""The members of a cluster, as an entry of the replicated log has them."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from velocity.py.cluster.raft.versions import max_version_of
from velocity.py.wire.values import decoded, encoded

MEMBERS = b"\x11"  # first byte of such an entry
REPLICA_META = ".replica"  # the collection where a node keeps how far the log is applied
EVENTUAL_META = ".node"  # the collection of what a node knows of its eventual documents
CLOCKS_PREFIX = ".notes."  # begins the names of those with the clocks of eventual documents
REMOVED_MAX = 1000  # names that are remembered, the newest


def is_internal(name: str) -> bool:
    """Whether a collection is of what a node notes for itself."""
    return name in (REPLICA_META, EVENTUAL_META) or name.startswith(CLOCKS_PREFIX)


class Members(NamedTuple):
    """The names of a cluster's nodes, in the order in which they came. Learners have everything and
    no vote. left: names that are not given again. about: what nodes say of themselves: address,
    metadata, the number of the directory, and versions.speaks. cluster: the cluster's own number;
    0: none yet. version: in which entries are written: all members read it."""

    voters: tuple[str, ...] = ()
    learners: tuple[str, ...] = ()
    left: tuple[str, ...] = ()
    info: Mapping[str, Any] = {}
    cluster: int = 0
    version: int = 1

    @property
    def all(self) -> tuple[str, ...]:
        return self.voters + self.learners

    def to_dict(self) -> dict[str, Any]:
        """As data, for `of`."""
        return {
            "voters": list(self.voters),
            "learners": list(self.learners),
            "left": list(self.left),
            "about": dict(self.info),
            "cluster": self.cluster,
            "version": self.version,
        }

    @staticmethod
    def from_dict(data: Mapping[str, Any]) -> Members:
        voters, learners, left = (tuple(data[name]) for name in ("voters", "learners", "left"))
        return Members(voters, learners, left, data["about"], data["cluster"], data["version"])

    def with_info(self, name: str, info: Mapping[str, Any]) -> Members:
        """With what a node says of itself."""
        return self._replace(info={**self.info, name: {**self.info.get(name, {}), **info}})

    def upgraded(self) -> Members:
        """With the newest version that all members read. It never goes back, for the log has it."""
        newest = min(max_version_of(self.info.get(name, {})) for name in self.all)
        return self._replace(version=max(newest, self.version))

    def without(self, *names: str) -> Members:
        voters, learners = (tuple(n for n in each if n not in names) for each in self[:2])
        return self._replace(voters=voters, learners=learners)

    def with_removed(self, name: str) -> Members:
        info = {each: value for each, value in self.info.items() if each != name}
        left = (*self.left, name)[-REMOVED_MAX:]
        return self.without(name)._replace(left=left, info=info)


def pack_members(members: Members) -> bytes:
    return MEMBERS + encoded(members.to_dict())


def unpack_members(command: bytes) -> Members:
    return Members.from_dict(decoded(command[1:]))
