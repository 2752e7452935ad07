"""What a node knows of the others: where they are, how they are, and which of them it talks to."""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable
from typing import Any

from velocity.py.cluster.node.transport import Refusal
from velocity.py.cluster.raft.members import Members
from velocity.py.cluster.raft.versions import common, named, speaks
from velocity.py.config.cluster import ClusterConfig, Member

Message = dict[str, Any]

SUSPECT, DEAD = 1.5, 4.0  # seconds without a word
LOST = 15.0  # the same, while its machine still confirms what is sent
CLOCKS = 20  # times that a node has said last, one each half second


class Roster:
    """Any thread may ask. committed: the newest list of members that is sure to stay."""

    def __init__(
        self,
        cluster: ClusterConfig,
        directory: int,
        committed: Callable[[], Members],
        clock: Callable[[], float],
    ) -> None:
        self.name = cluster.node_id
        self.about: Message = {
            "address": cluster.listen,
            "metadata": dict(cluster.metadata),
            "directory": directory,
            "speaks": speaks(),
        }
        self._committed, self._clock = committed, clock
        self._began = clock()
        self._heard: dict[str, float] = {}  # when, by name
        self._clocks: dict[str, deque[int]] = {}  # ns that they were ahead
        self._directories: dict[str, int | None] = {}  # their numbers, before the list has them
        self._addresses = dict(cluster.peers)  # where nodes are, whatever the list says

    def hello(self) -> Message:
        """What this node says of itself when it connects to another."""
        members = self._committed()
        return {
            "about": self.about,
            "cluster": members.cluster,
            "names": [] if members.cluster else sorted(members.all),
        }

    def version_with(self, name: str, about: Message) -> int:
        """What this node speaks with another one. Raises Refusal when they have no version in
        common."""
        if not _is_range(about.get("speaks")):
            raise Refusal("a node says which versions it speaks")
        members = self._committed()
        written = members.version if members.all else None
        found = common(about, written)
        if found is None:
            oldest, newest = [written] * 2 if written else speaks()
            older = f"node {name!r}" if about["speaks"][1] < oldest else "the others first"
            raise Refusal(
                f"node {name!r} speaks {named(*about['speaks'])} of what nodes say to each other, "
                f"and the cluster of node {self.name!r} {named(oldest, newest)}: upgrade {older}"
            )
        return found

    def greet(self, newest: Members, hello: Message) -> int:
        """The version to speak with another node. Raises Refusal when this one does not listen to
        it."""
        members, name = self._committed(), str(hello.get("from"))
        if hello.get("to") != self.name:
            raise Refusal(f"this is node {self.name!r}, not {hello.get('to')!r}")
        about = hello.get("about")
        if not isinstance(about, dict) or not isinstance(about.get("address"), str):
            raise Refusal("a node says where it is")
        version = self.version_with(name, about)
        if not newest.all:  # this node is about to join
            return version
        if members.cluster and hello.get("cluster") not in (0, members.cluster):
            raise Refusal(f"node {self.name!r} is of another cluster")
        if name in members.left:
            raise Refusal(f"node {name!r} has left the cluster", left=True)
        knows = name in newest.all + members.all
        if not knows and (not members.cluster or hello.get("cluster") != members.cluster):
            raise Refusal(f"{name!r} is no node of this cluster: it has to join")
        names = sorted(members.all)
        if not members.cluster and hello.get("names") and hello["names"] != names:
            raise Refusal(
                f"node {self.name!r} names the nodes {', '.join(names)}: in a cluster that begins "
                "all must name the same"
            )
        known = {each.about.get(name, {}).get("directory") for each in (members, newest)}
        known |= {self._directories.get(name), None, about.get("directory")}
        if len(known) > 2:
            raise Refusal(
                f"node {name!r} has lost the directory that it confirmed writes with: remove it "
                "from the cluster, and let it join under another name"
            )
        self._addresses[name] = about["address"]
        self._directories[name] = about.get("directory")
        return version

    def hear(self, name: str, clock: int | None = None) -> None:
        """A message came. clock: the time of day that the node has said there."""
        self._heard[name] = self._clock()
        if clock is not None:
            said = self._clocks.setdefault(name, deque(maxlen=CLOCKS))
            said.append(clock - time.time_ns())

    def clocks(self) -> dict[str, float]:
        """Seconds that the clocks of the nodes that are there are ahead of the one here, by the
        message that came quickest."""
        now, said = self._clock(), list(self._clocks.items())
        return {name: max(a.copy()) / 1e9 for name, a in said if now - self._heard[name] < DEAD}

    def hears_any(self) -> bool:
        return any(self._clock() - heard < DEAD for heard in list(self._heard.values()))

    def addresses(self, members: Members) -> dict[str, str]:
        """Where the other nodes are. The list may be old: who has come since is known by its
        greeting, and to a node that joins by who took it in."""
        names = {*members.all, *self._addresses} - {self.name, *members.left}
        found = {name: self.address(name, members) for name in names}
        return {name: address for name, address in found.items() if address}

    def address(self, name: str, members: Members) -> str:
        listed = members.about.get(name, {}).get("address", "")
        return str(self._addresses.get(name) or listed)

    def learn(self, addresses: Message) -> None:
        self._addresses.update(addresses)

    def describe(
        self, members: Members, leader: str | None, trouble_with: Callable[[str], str | None]
    ) -> list[Member]:
        """The members, as this node sees them."""

        def member(name: str) -> Member:
            about = self.about if name == self.name else members.about.get(name, {})
            role = "leader" if name == leader else "voter" if name in members.voters else "learner"
            address = str(about.get("address") or self.address(name, members))
            trouble = None if name == self.name else trouble_with(name)
            state = self._state_of(name, trouble is None)
            return Member(
                name, address, state, role, dict(about.get("metadata", {})), trouble or ""
            )

        gone = [Member(name, "", "left", "learner", {}) for name in members.left]
        return sorted([*map(member, members.all), *gone], key=lambda each: each.node_id)

    def _state_of(self, name: str, connected: bool) -> str:
        silent = self._clock() - self._heard.get(name, self._began - SUSPECT)
        if name == self.name or silent < SUSPECT:
            return "alive"
        return "suspect" if silent < (LOST if connected else DEAD) else "dead"


def _is_range(said: Any) -> bool:
    return isinstance(said, list) and [type(each) for each in said] == [int, int]
