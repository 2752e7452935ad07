"""A node's view of its peers: addresses, liveness, clock offsets and handshake checks."""

import time
from collections import deque
from collections.abc import Callable
from typing import Any

from velocity._core.errors import ConfigError
from velocity.py.cluster.node.transport import PeerRejectedError
from velocity.py.cluster.raft.members import Members
from velocity.py.cluster.raft.placeholders import Settings, pack_settings
from velocity.py.cluster.raft.settings import is_valid
from velocity.py.cluster.raft.versions import NEWEST, SPEAKS, VERSION
from velocity.py.config.cluster import ClusterConfig, Member
from velocity.py.wire.addresses import address_of

Message = dict[str, Any]

SUSPECT_AFTER, DEAD_AFTER = 1.5, 4.0  # seconds without a message
DEAD_AFTER_CONNECTED = 15.0  # the same, while the peer's host still acknowledges TCP segments
CLOCK_SAMPLES = 20  # per peer; keepalives bring two per second


class Peers:
    """The peers of one node.

    Thread-safe. `committed` returns the latest committed configuration, and `applied` the index of
    the last applied entry.
    """

    def __init__(
        self,
        cluster: ClusterConfig,
        settings: Settings,
        directory: int,
        committed: Callable[[], Members],
        applied: Callable[[], int],
        clock: Callable[[], float],
    ) -> None:
        self.name = cluster.node_id
        self.info: Message = {
            "address": cluster.address,
            "advertised": cluster.advertise is not None,
            "metadata": dict(cluster.metadata),
            "directory": directory,
            "speaks": SPEAKS,
            **pack_settings(settings),
        }
        self._committed, self._applied, self._clock = committed, applied, clock
        self._started = clock()
        self._last_heard: dict[str, float] = {}  # time of the last message from each peer
        self._clock_samples: dict[str, deque[int]] = {}  # peer clock minus local clock, in ns
        self._handshakes: dict[str, Message] = {}  # of each peer's current connection
        self._configured = dict(cluster.peers)  # addresses from `peers` and `join`
        self._reported: dict[str, str] = {}  # addresses from other members

    def hello(self, peer: str = "") -> Message:
        """Return the handshake that this node sends when it connects to a peer."""
        members = self._committed()
        heard = {name: self._addresses_of(name, members) for name in list(self._handshakes)}
        return {
            "about": self.info,
            "cluster": members.cluster,
            "names": [] if members.cluster else sorted(members.all),
            "knows": members.directory_of(peer),
            "addresses": {name: found[0] for name, found in heard.items() if found},
        }

    def check_protocol(self, name: str, info: Message) -> None:
        """Raise PeerRejectedError unless a peer speaks this node's protocol version."""
        if not _is_range(info.get("speaks")):
            raise PeerRejectedError(
                f"invalid handshake: node {name!r} did not report its protocol versions"
            )
        oldest, newest = info["speaks"]
        if newest < VERSION:
            raise PeerRejectedError(
                f"node {name!r} runs a release before 0.4.0, which node {self.name!r} does not "
                "support. Stop all nodes, upgrade them, and start them again"
            )
        if newest < (version := self._committed().version):
            raise PeerRejectedError(
                f"node {name!r} runs an earlier release, but the cluster of node {self.name!r} "
                f"has reached protocol version {version}. Upgrade node {name!r}"
            )
        if oldest > NEWEST:
            raise PeerRejectedError(
                f"node {name!r} requires cluster protocol version {oldest}, but node {self.name!r} "
                f"supports none above {NEWEST}. Upgrade node {self.name!r}"
            )

    def check_hello(self, hello: Message) -> None:
        """Raise PeerRejectedError unless a handshake is valid and meant for this node."""
        name = str(hello.get("from"))
        if hello.get("to") != self.name:
            raise PeerRejectedError(
                f"expected node {hello.get('to')!r} at this address, but found node {self.name!r}. "
                f"Check the peer addresses of node {name!r}"
            )
        info = hello.get("about")
        if not isinstance(info, dict) or not _is_address(info.get("address")):
            raise PeerRejectedError(f"invalid handshake: node {name!r} did not report its address")
        self.check_protocol(name, info)
        if not is_valid(info.get("settings")):
            raise PeerRejectedError(f"invalid handshake: node {name!r} reported invalid settings")
        if not _has_history(hello):
            raise PeerRejectedError(f"invalid handshake: node {name!r} did not describe its log")
        if not _has_times(hello):
            raise PeerRejectedError(f"invalid handshake: node {name!r} did not report its time")

    def check_member(self, newest: Members, hello: Message, joining: bool) -> None:
        """Raise PeerRejectedError unless a handshake is that of a member of this node's cluster.

        A node that is `joining` has no configuration, or an outdated one.
        """
        members, name = self._committed(), hello["from"]
        if members.cluster and hello.get("cluster") not in (0, members.cluster):
            raise PeerRejectedError(
                f"nodes {self.name!r} and {name!r} belong to different clusters. Check their "
                "addresses and data directories"
            )
        if joining:
            return
        self._check_directory(newest, hello)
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
        before = self._handshakes.get(name, hello)
        moved = before["about"]["address"] != hello["about"]["address"]
        if moved and self.silence(name) < SUSPECT_AFTER:
            raise PeerRejectedError(
                f"node {name!r} is already running at {before['about']['address']}"
            )

    def _check_directory(self, newest: Members, hello: Message) -> None:
        """Raise PeerRejectedError if a peer has been removed, or has another directory."""
        members, name = self._committed(), hello["from"]
        if hello["admitted"] > members.admitted(name):
            if name not in members.left or hello["admitted"] > self._applied():
                return  # it was admitted in an entry that this node has not applied
        if name in members.left:
            raise PeerRejectedError(f"node {name!r} has left the cluster", left=True)
        if newest.admitted(name) < members.admitted(name):
            newest = members  # after a snapshot or a crash, the log can end before the replica
        known = {members.directory_of(name), newest.directory_of(name)} - {None}
        directory = hello["about"].get("directory")
        known = known or {self._handshakes.get(name, hello)["about"].get("directory")}
        if known != {directory}:
            raise PeerRejectedError(
                f"node {name!r} no longer has the data directory with the writes that it "
                "acknowledged, so it must join again",
                replaced=members.admitted(name),
            )

    def record_handshake(self, hello: Message) -> None:
        """Make an accepted connection the only one on which the peer's messages count.

        The peer also introduces the members that it has heard from, in case they have moved.
        """
        self._handshakes[hello["from"]] = hello
        if isinstance(addresses := hello.get("addresses"), dict):
            for name in self._committed().all:
                if _is_address(addresses.get(name)):
                    self._reported[name] = addresses[name]

    def is_current(self, hello: Message) -> bool:
        """Whether the connection with this handshake is still accepted."""
        return self._handshakes.get(hello["from"]) is hello

    def drop_outdated(self, newest: Members) -> None:
        """Stop accepting the connections of peers that have been removed or replaced."""
        for name, hello in list(self._handshakes.items()):
            try:
                self._check_directory(newest, hello)
            except PeerRejectedError:
                del self._handshakes[name]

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

    def silence(self, name: str) -> float:
        """Return the seconds since a peer's last message, or since this node started."""
        return self._clock() - self._last_heard.get(name, self._started)

    def may_be_running(self, name: str) -> bool:
        """Whether a peer has not been silent for long, or this node has only just started."""
        return self.silence(name) < SUSPECT_AFTER

    def addresses(self, members: Members) -> dict[str, list[str]]:
        """Return the addresses of the other nodes, the preferred one first.

        The configuration may be stale, so this includes nodes known from their handshakes and, on a
        joining node, from the member that added it.
        """
        names = {*members.all, *self._reported} - set(members.left)
        names = (names | set(self._handshakes)) - {self.name}
        found = {name: self._addresses_of(name, members) for name in names}
        return {name: addresses for name, addresses in found.items() if addresses}

    def _addresses_of(self, name: str, members: Members) -> list[str]:
        info = self._handshakes.get(name, {}).get("about") or members.info.get(name, {})
        own, others = info.get("address"), [self._configured.get(name), self._reported.get(name)]
        ordered = [own, *others] if info.get("advertised") else [others[0], own, others[1]]
        found = [str(each) for each in dict.fromkeys(ordered) if each]
        return [each for each in found if not address_of(each).is_wildcard] or found

    def add_addresses(self, addresses: Message, configured: bool) -> None:
        (self._configured if configured else self._reported).update(addresses)

    def describe(
        self, members: Members, leader: str | None, error_for: Callable[[str], str | None]
    ) -> list[Member]:
        """Return the status of all members, as seen by this node."""
        protocol = members.version if members.cluster else None

        def member(name: str) -> Member:
            info = self.info if name == self.name else members.info.get(name, {})
            role = "leader" if name == leader else "voter" if name in members.voters else "learner"
            address = str(info.get("address", ""))
            if name != self.name and (not address or address_of(address).is_wildcard):
                address = next(iter(self._addresses_of(name, members)), "")
            error = None if name == self.name else error_for(name)
            state = self._state_of(name, error is None)
            metadata = dict(info.get("metadata", {}))
            return Member(name, address, state, role, metadata, error or "", protocol)

        removed = [Member(name, "", "left", "learner", {}) for name in members.left]
        return sorted([*map(member, members.all), *removed], key=lambda each: each.node_id)

    def _state_of(self, name: str, connected: bool) -> str:
        silence = self._clock() - self._last_heard.get(name, self._started - SUSPECT_AFTER)
        if name == self.name or silence < SUSPECT_AFTER:
            return "alive"
        return (
            "suspect" if silence < (DEAD_AFTER_CONNECTED if connected else DEAD_AFTER) else "dead"
        )


def _is_address(value: Any) -> bool:
    try:
        return bool(address_of(value))
    except ConfigError:
        return False


def _has_history(hello: Message) -> bool:
    """Whether a handshake has valid values for the fields of `Identity.hello`."""
    runs = hello.get("runs")
    if not (isinstance(runs, list) and runs and _is_range(hello.get("last"))):
        return False
    numbers = [*runs, hello.get("term"), hello.get("admitted"), hello["about"].get("directory")]
    return type(hello.get("restored")) is bool and all(type(each) is int for each in numbers)


def _has_times(hello: Message) -> bool:
    agreed = hello.get("cluster_time", "")
    return type(hello.get("time")) is int and (agreed is None or type(agreed) is int)


def _is_range(value: Any) -> bool:
    return isinstance(value, list) and [type(each) for each in value] == [int, int]
