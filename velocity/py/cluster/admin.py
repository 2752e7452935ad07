"""Administrative operations on a node, for `db.cluster` and for clients."""

from collections.abc import Callable
from dataclasses import asdict
from typing import Any

from velocity._core.errors import ConfigError, NotFoundError, QueryError, UnavailableError
from velocity._core.waiting import steady_clock
from velocity.py.cluster import replicas
from velocity.py.cluster.node.lifecycle import ManagedNode
from velocity.py.cluster.node.peers import SUSPECT_AFTER
from velocity.py.cluster.node.settings import changed, check_recordable
from velocity.py.cluster.node.transport import PeerRejectedError
from velocity.py.cluster.raft.placeholders import Settings, unpack_settings
from velocity.py.cluster.raft.settings import is_valid, settings_of
from velocity.py.cluster.state.fences import FENCE
from velocity.py.config.cluster import checked_name
from velocity.py.rpc.deadline import bounded
from velocity.py.wire.addresses import address_of
from velocity.py.wire.tickets import parse_ticket
from velocity.py.wire.values import encoded


class ClusterAdmin:
    def __init__(self, node: ManagedNode, timeout: float) -> None:
        self._node, self._timeout = node, timeout
        self._operations: dict[str, Callable[..., Any]] = {
            "members": self.members,
            "leader": lambda: node.leader,
            "lags": node.lags,
            "position": lambda: asdict(node.log_position()),
            "settings": self.settings,
            "configure": self.configure,
            "settle": self.settle,
            "add": self.add,
            "remove": self.remove,
            "leave": self.leave,
            "transfer": self.transfer_leadership,
            "check": self.check,
            "resync": self.resync,
            "number": lambda: node.replica.members.cluster,  # the cluster ID
            "identify": lambda: [node.name, node.members.cluster],
        }

    def __call__(self, operation: str, *args: Any) -> Any:
        if operation not in self._operations:
            raise QueryError(
                f"node {self._node.name!r} does not support the cluster operation "
                f"{operation[:80]!r}. Upgrade the node if it is older than the client"
            )
        return self._operations[operation](*args)

    def members(self) -> list[dict[str, Any]]:
        node = self._node
        found = node.peers.describe(node.members, node.leader, node.transport.error_for)
        return [member._to_wire() for member in found]

    def settings(self) -> Settings:
        node = self._node
        node.read_barrier(self._timeout)
        return dict(settings_of(node.replica.members) or unpack_settings(node.peers.info))

    def configure(self, changes: dict[str, Any]) -> Settings:
        """Change the cluster's settings, and return all of them once that is applied."""
        node, deadline = self._node, steady_clock() + bounded(self._timeout)
        wanted = changed(self.settings(), changes)
        changes = {name: wanted[name] for name in changes}
        check_recordable(node.members, changes)
        if (changes.get("quorum_size") or 0) > len(node.members.all):
            raise ConfigError(
                f"quorum_size must be at most the number of members ({len(node.members.all)}), got "
                f"{changes['quorum_size']}"
            )
        while not changes.items() <= (settings := node.replica.members.settings).items():
            if steady_clock() > deadline:
                raise node.unavailable("unknown")
            node.request_change("configure", "", changes, deadline)
            node.pause()
        return dict(settings)

    def settle(self, ticket: str) -> None:
        """Commit a fence. No write of this ticket can follow it in the log and take effect."""
        node, deadline = self._node, steady_clock() + bounded(self._timeout)
        fence = encoded({"method": FENCE, "args": list(parse_ticket(ticket))})
        node.read_barrier(self._timeout)
        node.write(fence, max(0.0, deadline - steady_clock()))

    def add(self, name: str, info: dict[str, Any]) -> dict[str, Any]:
        """Add a node as a learner, and return the addresses of all members.

        A node with a new directory takes the place of a silent or removed one with its name.
        """
        address = info["address"]
        address_of(address)
        if "speaks" in info:  # absent if the node has not started yet
            try:
                self._node.peers.check_protocol(name, info)
            except PeerRejectedError as rejection:
                raise ConfigError(str(rejection)) from None
        checked_name(name)
        if "settings" in info and not is_valid(info["settings"]):
            raise ConfigError(f"cannot add node {name!r}: it reported invalid settings")
        self._node.read_barrier(self._timeout)
        members, directory = self._node.replica.members, info.get("directory")
        known = members.directory_of(name)
        if directory is not None and (name in members.left or known not in (None, directory)):
            self._check_replaceable(name, address)
            self._node.change_membership("replace", name, info, self._timeout)
        elif directory is None or known is None:
            self._check(name, address)
            self._node.change_membership("add", name, info, self._timeout)
            self._check(name, address)  # a concurrent request may have taken the name or address
        return {member["node_id"]: member["address"] for member in self.members()}

    def _check_replaceable(self, name: str, address: str) -> None:
        """Wait until the member `name` has fallen silent. Raises ConfigError if it is running."""
        node, began = self._node, steady_clock()
        while name in node.members.all and (name == node.name or node.peers.may_be_running(name)):
            if name == node.name or steady_clock() > began + SUSPECT_AFTER:
                current = next(each for each in self.members() if each["node_id"] == name)
                raise _taken(name, address, current)
            node.pause()
        for member in self.members():
            other = member["node_id"]
            if other != name and member["address"] == address and member["state"] == "alive":
                raise _taken(name, address, member)

    def _check(self, name: str, address: str) -> None:
        """Raise ConfigError if the name or address is taken.

        This does not wait for other nodes, so that a timeout cannot report failure for a node that
        was added.
        """
        if name in self._node.replica.members.left:
            raise ConfigError(
                f"node {name!r} has left the cluster. Start it with a join address and an empty "
                "data directory, or choose a new node id"
            )
        for member in self.members():
            if (member["node_id"] == name) != (member["address"] == address):
                raise _taken(name, address, member)

    def remove(self, name: str) -> None:
        self._node.read_barrier(self._timeout)
        members = self._node.replica.members
        if name in members.left:
            return
        _check_member(name, members.all)
        if members.voters == (name,):
            raise ConfigError(f"cannot remove node {name!r}: it is the only voter of the cluster")
        self._node.change_membership("remove", name, {}, self._timeout)

    def leave(self) -> None:
        self.remove(self._node.name)

    def transfer_leadership(self, name: str | None) -> str:
        """Make `name` the leader, or any other healthy voter. Return the new leader."""
        node = self._node
        self._check_successor(name)
        deadline, former = steady_clock() + bounded(self._timeout), None
        while steady_clock() < deadline:
            leader = node.leader
            former = former or leader
            if leader is not None:
                if leader == name or (name is None and leader != former):
                    return leader
                node.request_change("lead", name or "", {"from": former}, deadline)
            node.pause()
        successor = "no other voter became" if name is None else f"node {name!r} did not become"
        raise UnavailableError(
            f"{successor} the leader in time{node.transport.describe_errors()}. The new leader and "
            "a majority of the voters must be running",
            "unknown",
        )

    def _check_successor(self, name: str | None) -> None:
        members = self._node.members
        if name is None:
            if len(members.voters) == 1:
                raise ConfigError("cannot transfer leadership: the cluster has only one voter")
            return
        _check_member(name, members.all)
        if name not in members.voters:
            raise ConfigError(
                f"the new leader must be a voter, got the learner {name!r}. Current voters: "
                f"{', '.join(members.voters)}"
            )
        if self._node.reports().get(name, {}).get("state"):
            raise ConfigError(f"node {name!r} has diverged and cannot lead. Resync it first")

    def check(self) -> list[dict[str, Any]]:
        return [asdict(each) for each in replicas.check(self._node, bounded(self._timeout))]

    def resync(self, name: str, ticket: int) -> bool:
        _check_member(name, self._node.members.all)
        if type(ticket) is not int or not 0 <= ticket < 1 << 63:
            raise QueryError(f"a resync ticket must be a 63-bit integer, got {ticket!r:.80}")
        return replicas.resync(self._node, name, ticket, bounded(self._timeout))


def _taken(name: str, address: str, member: dict[str, Any]) -> ConfigError:
    return ConfigError(
        f"cannot add node {name!r} at {address}: node {member['node_id']!r} is already a member at "
        f"{member['address']}. Each node must have its own id and address. If that member is gone "
        f"for good, run `velocity cluster remove {member['node_id']}` first"
    )


def _check_member(name: str, members: tuple[str, ...]) -> None:
    if name not in members:
        raise NotFoundError(
            f"node {name!r} is not a member of the cluster. Current members: {', '.join(members)}"
        )
