"""A node's view of its peers: addresses, liveness, clock offsets and handshake checks."""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable
from typing import Any

from velocity.py.cluster.node.transport import PeerRejectedError
from velocity.py.cluster.raft.log import REPLACE_NODE
from velocity.py.cluster.raft.members import Members
from velocity.py.cluster.raft.versions import common_version, describe_range, supported_versions
from velocity.py.config.cluster import ClusterConfig, Member

Message = dict[str, Any]

SUSPECT_AFTER, DEAD_AFTER = 1.5, 4.0  # seconds without a message
DEAD_AFTER_CONNECTED = 15.0  # the same, while the peer's host still acknowledges TCP segments
CLOCK_SAMPLES = 20  # per peer; keepalives bring two per second


class Peers:
    """The peers of one node.

    Thread-safe. `committed` returns the latest committed configuration.
    """

    def __init__(
        self,
        cluster: ClusterConfig,
        directory: int,
        committed: Callable[[], Members],
        clock: Callable[[], float],
    ) -> None:
        self.name = cluster.node_id
        self.info: Message = {
            "address": cluster.listen,
            "metadata": dict(cluster.metadata),
            "directory": directory,
            "speaks": supported_versions(),
        }
        self._committed, self._clock = committed, clock
        self._started = clock()
        self._last_heard: dict[str, float] = {}  # time of the last message from each peer
        self._clock_samples: dict[str, deque[int]] = {}  # peer clock minus local clock, in ns
        self._directories: dict[str, int | None] = {}  # IDs, until the configuration has them
        self._addresses = dict(cluster.peers)  # take precedence over the configuration

    def hello(self) -> Message:
        """Return the handshake that this node sends when it connects to a peer."""
        members = self._committed()
        return {
            "about": self.info,
            "cluster": members.cluster,
            "names": [] if members.cluster else sorted(members.all),
        }

    def negotiate_version(self, name: str, info: Message) -> int:
        """Return the protocol version to use with a peer.

        Raises PeerRejectedError if they have none in common.
        """
        if not _is_range(info.get("speaks")):
            raise PeerRejectedError(
                f"invalid handshake: node {name!r} did not report its protocol versions"
            )
        members = self._committed()
        log_version = members.version if members.all else None
        found = common_version(info, log_version)
        if found is None:
            oldest, newest = [log_version] * 2 if log_version else supported_versions()
            older = f"node {name!r}" if info["speaks"][1] < oldest else "the other nodes first"
            raise PeerRejectedError(
                f"node {name!r} supports cluster protocol {describe_range(*info['speaks'])}, but "
                f"the cluster of node {self.name!r} requires {describe_range(oldest, newest)}. "
                f"Upgrade {older}"
            )
        return found

    def accept_peer(self, newest: Members, hello: Message) -> int:
        """Check a peer's handshake, and return the protocol version to use.

        Raises PeerRejectedError if the peer must not connect.
        """
        members, name = self._committed(), str(hello.get("from"))
        if hello.get("to") != self.name:
            raise PeerRejectedError(
                f"expected node {hello.get('to')!r} at this address, but found node {self.name!r}. "
                f"Check the peer addresses of node {name!r}"
            )
        info = hello.get("about")
        if not isinstance(info, dict) or not isinstance(info.get("address"), str):
            raise PeerRejectedError(f"invalid handshake: node {name!r} did not report its address")
        version = self.negotiate_version(name, info)
        if not newest.all:  # this node is about to join
            return version
        if members.cluster and hello.get("cluster") not in (0, members.cluster):
            raise PeerRejectedError(
                f"nodes {self.name!r} and {name!r} belong to different clusters. Check their "
                "addresses and data directories"
            )
        if name in members.left:
            raise PeerRejectedError(f"node {name!r} has left the cluster", left=True)
        is_member = name in newest.all + members.all
        if not is_member and (not members.cluster or hello.get("cluster") != members.cluster):
            raise PeerRejectedError(
                f"node {name!r} is not a member of the cluster of node {self.name!r}. Start it "
                "with a join address and a new data directory"
            )
        names = sorted(members.all)
        if not members.cluster and hello.get("names") and hello["names"] != names:
            raise PeerRejectedError(
                f"nodes {self.name!r} and {name!r} list different initial members: {self.name!r} "
                f"lists {', '.join(names)}. All initial members must list the same nodes"
            )
        known = {each.info.get(name, {}).get("directory") for each in (members, newest)}
        known |= {self._directories.get(name), None, info.get("directory")}
        if len(known) > 2:
            raise PeerRejectedError(
                f"node {name!r} no longer has the data directory with the writes that it "
                f"acknowledged. {REPLACE_NODE}"
            )
        self._addresses[name] = info["address"]
        self._directories[name] = info.get("directory")
        return version

    def record_message(self, name: str, clock: int | None = None) -> None:
        """Record that a message arrived. `clock` is the sender's wall clock, if it was included."""
        self._last_heard[name] = self._clock()
        if clock is not None:
            samples = self._clock_samples.setdefault(name, deque(maxlen=CLOCK_SAMPLES))
            samples.append(clock - time.time_ns())

    def clock_offsets(self) -> dict[str, float]:
        """Return how many seconds each live peer's clock is ahead of the local one.

        The estimate uses the sample with the lowest delay.
        """
        now, samples = self._clock(), list(self._clock_samples.items())
        return {
            name: max(a.copy()) / 1e9
            for name, a in samples
            if now - self._last_heard[name] < DEAD_AFTER
        }

    def any_alive(self) -> bool:
        return any(self._clock() - heard < DEAD_AFTER for heard in list(self._last_heard.values()))

    def may_be_running(self, name: str) -> bool:
        """Whether a peer has not been silent for long, or this node has only just started."""
        return self._clock() - self._last_heard.get(name, self._started) < SUSPECT_AFTER

    def addresses(self, members: Members) -> dict[str, str]:
        """Return the addresses of the other nodes.

        The configuration may be stale, so this includes nodes known from their handshakes and, on a
        joining node, from the member that added it.
        """
        names = {*members.all, *self._addresses} - {self.name, *members.left}
        found = {name: self.address(name, members) for name in names}
        return {name: address for name, address in found.items() if address}

    def address(self, name: str, members: Members) -> str:
        listed = members.info.get(name, {}).get("address", "")
        return str(self._addresses.get(name) or listed)

    def add_addresses(self, addresses: Message) -> None:
        self._addresses.update(addresses)

    def describe(
        self, members: Members, leader: str | None, error_for: Callable[[str], str | None]
    ) -> list[Member]:
        """Return the status of all members, as seen by this node."""

        def member(name: str) -> Member:
            info = self.info if name == self.name else members.info.get(name, {})
            role = "leader" if name == leader else "voter" if name in members.voters else "learner"
            address = str(info.get("address") or self.address(name, members))
            error = None if name == self.name else error_for(name)
            state = self._state_of(name, error is None)
            return Member(name, address, state, role, dict(info.get("metadata", {})), error or "")

        removed = [Member(name, "", "left", "learner", {}) for name in members.left]
        return sorted([*map(member, members.all), *removed], key=lambda each: each.node_id)

    def _state_of(self, name: str, connected: bool) -> str:
        silence = self._clock() - self._last_heard.get(name, self._started - SUSPECT_AFTER)
        if name == self.name or silence < SUSPECT_AFTER:
            return "alive"
        return (
            "suspect" if silence < (DEAD_AFTER_CONNECTED if connected else DEAD_AFTER) else "dead"
        )


def _is_range(value: Any) -> bool:
    return isinstance(value, list) and [type(each) for each in value] == [int, int]
