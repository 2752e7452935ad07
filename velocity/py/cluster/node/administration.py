"""An operator's requests to a node: membership changes, resyncs and comparisons of replicas."""

import contextlib
import math
import threading
from collections.abc import Iterator
from typing import Any

from velocity._core.waiting import steady_clock
from velocity.py.cluster.node.proposals import RETRY_INTERVAL
from velocity.py.cluster.node.status import NodeStatus
from velocity.py.cluster.raft.members import Members
from velocity.py.rpc.deadline import bounded


class NodeAdministration(NodeStatus):
    """The methods of Node that pass such a request to Raft."""

    _members_changed: threading.Condition

    def change_membership(
        self, action: str, name: str, info: dict[str, Any], timeout: float
    ) -> None:
        """Add, replace or remove a member, and wait until the change is applied.

        Raises UnavailableError.
        """
        deadline = steady_clock() + bounded(timeout)

        def is_applied(members: Members) -> bool:
            if action == "replace":
                return bool(members.directory_of(name) == info["directory"])
            return (name in members.all) == (action == "add")

        while not is_applied(self.replica.members):
            if action == "remove" and name == self.name and self.left:
                return
            self._check_running()
            if steady_clock() > deadline:
                raise self.unavailable("unknown")
            self.request_change(action, name, info, deadline)
            self.pause()

    def request_change(
        self, action: str, name: str, info: dict[str, Any], deadline: float = math.inf
    ) -> None:
        """As Membership.request_change."""
        self._enqueue(self._consensus.membership.request_change, action, name, info, deadline)

    def pause(self) -> None:
        """Wait briefly before a request is repeated. Raises DatabaseClosedError."""
        self._check_running()
        with self._members_changed:
            self._members_changed.wait(RETRY_INTERVAL / 5)

    def request_resync(self, name: str, ticket: int) -> None:
        """As Divergence.request_resync."""
        self._enqueue(self._consensus.divergence.request_resync, name, ticket)

    @contextlib.contextmanager
    def comparing(self) -> Iterator[int]:
        """Request the members' checksums at the newest committed position, and yield it."""
        reports = self.checksums.recent().values()
        own = 0 if self._consensus.divergence.forked else self._consensus.commit_index
        index = max([own, *(each["wanted"][0] for each in reports if not each["state"])])
        self.checksums.wanted.append(index)
        self._enqueue(self.checksums.report_soon)
        try:
            yield index
        finally:
            self.checksums.wanted.remove(index)
