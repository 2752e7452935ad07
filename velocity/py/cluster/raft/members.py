"""The members of a cluster, as an entry of the replicated log has them."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from velocity.py.cluster.raft.versions import newest_of
from velocity.py.wire.values import decoded, encoded

MEMBERS = b"\x11"  # first byte of such an entry
OWN = ".replica"  # the collection where a node keeps how far the log is applied
NODE = ".node"  # the collection of what a node knows of its eventual documents
NOTES = ".notes."  # begins the names of those with the clocks of eventual documents
LEFT_MAX = 1000  # names that are remembered, the newest


def is_own(name: str) -> bool:
    """Whether a collection is of what a node notes for itself."""
    return name in (OWN, NODE) or name.startswith(NOTES)


class Members(NamedTuple):
    """The names of a cluster's nodes, in the order in which they came. Learners have everything and
    no vote. left: names that are not given again. about: what nodes say of themselves: address,
    metadata, the number of the directory, and versions.speaks. cluster: the cluster's own number;
    0: none yet. version: in which entries are written: all members read it."""

    voters: tuple[str, ...] = ()
    learners: tuple[str, ...] = ()
    left: tuple[str, ...] = ()
    about: Mapping[str, Any] = {}
    cluster: int = 0
    version: int = 1

    @property
    def all(self) -> tuple[str, ...]:
        return self.voters + self.learners

    def plain(self) -> dict[str, Any]:
        """As data, for `of`."""
        return {
            "voters": list(self.voters),
            "learners": list(self.learners),
            "left": list(self.left),
            "about": dict(self.about),
            "cluster": self.cluster,
            "version": self.version,
        }

    @staticmethod
    def of(data: Mapping[str, Any]) -> Members:
        voters, learners, left = (tuple(data[name]) for name in ("voters", "learners", "left"))
        return Members(voters, learners, left, data["about"], data["cluster"], data["version"])

    def told(self, name: str, about: Mapping[str, Any]) -> Members:
        """With what a node says of itself."""
        return self._replace(about={**self.about, name: {**self.about.get(name, {}), **about}})

    def upgraded(self) -> Members:
        """With the newest version that all members read. It never goes back, for the log has it."""
        newest = min(newest_of(self.about.get(name, {})) for name in self.all)
        return self._replace(version=max(newest, self.version))

    def without(self, *names: str) -> Members:
        voters, learners = (tuple(n for n in each if n not in names) for each in self[:2])
        return self._replace(voters=voters, learners=learners)

    def after_leaving(self, name: str) -> Members:
        about = {each: said for each, said in self.about.items() if each != name}
        left = (*self.left, name)[-LEFT_MAX:]
        return self.without(name)._replace(left=left, about=about)


def pack_members(members: Members) -> bytes:
    return MEMBERS + encoded(members.plain())


def unpack_members(command: bytes) -> Members:
    return Members.of(decoded(command[1:]))
