"""How a node admits its peers, receives their messages and follows changes of the membership."""

import contextlib
import threading
import time
from typing import Any

from velocity._core.engine import unthrottled
from velocity._core.errors import (
    ConfigError,
    DatabaseClosedError,
    VelocityError,
)
from velocity._core.loggers import logger
from velocity._core.waiting import steady_clock
from velocity.py.cluster.node.calls import NodeCalls
from velocity.py.cluster.node.log_store import EngineLogStore
from velocity.py.cluster.node.transport import PeerRejectedError
from velocity.py.cluster.raft.consensus import STEP_KINDS
from velocity.py.cluster.raft.members import Members
from velocity.py.cluster.raft.messages import Kind, Message
from velocity.py.wire.frames import FrameError


class NodePeering(NodeCalls):
    """The methods of Node that the connections to other nodes call."""

    _log_store: EngineLogStore
    _members_changed: threading.Condition
    _known_members: tuple[Members, Members] | None  # latest and committed

    def accept_peer(self, hello: dict[str, Any]) -> None:
        """Check a peer's handshake, and record its info. Raises PeerRejectedError."""
        self.peers.check_hello(hello)
        with self._drive_lock:
            try:
                if self._stopped is None:
                    unthrottled(self._admit, hello)
            except PeerRejectedError:
                raise
            except ConfigError as error:
                self.fail(error)
            except (OSError, VelocityError) as error:  # from the disk
                self._on_error(error)
        if self._stopped is not None:
            raise PeerRejectedError(self._stopped)
        self._clock.record(hello["from"], hello["time"], hello["cluster_time"])
        self._update_clock()

    def _admit(self, hello: dict[str, Any]) -> None:
        name = hello["from"]
        self.identity.on_dialed(hello)
        self.peers.check_member(self.members, hello, self.identity.joining)
        self.identity.check_peer(name, hello)
        self.peers.record_handshake(hello)
        self._consensus.membership.node_info[name] = hello["about"]
        self._consensus.forget_progress(name)
        self._enqueue(self._update_peers)

    def _hello(self, peer: str) -> dict[str, Any]:
        times = {"time": time.time_ns(), "cluster_time": self._clock.agreed_time()}
        return {**self.peers.hello(peer), **self.identity.hello(), **times}

    def fail(self, error: ConfigError) -> None:
        """Stop the node because it cannot be a member of its cluster."""
        if self._stopped is None:
            self.failure = f"node {self.name!r} has stopped: {error}"
            logger.error("%s", self.failure)
            self._stop(self.failure)

    def _update_clock(self) -> None:
        self._clock.update(self.members.voters)
        with contextlib.suppress(DatabaseClosedError):
            self.state.set_clock(self.now())

    def receive(self, hello: dict[str, Any], message: Message) -> None:
        """Handle a message on the connection that began with `hello`."""
        peer = hello["from"]
        if not self.peers.is_current(hello):
            # The peer reconnects, and learns the reason in the handshake.
            raise FrameError(f"node {peer!r} has reconnected, was replaced or has left the cluster")
        wall = message.get("time")
        self.peers.record_message(peer, wall)
        if wall is not None:  # a plain keepalive
            self._clock.record(peer, wall)
        elif self._stopped is None:
            self._inbox.append((self._deliver, (hello, message, steady_clock())))
            if not self._can_wait(message):
                self._drive(wait=False, full_tick=message["type"] not in STEP_KINDS)

    def _deliver(self, hello: dict[str, Any], message: Message, arrived_at: float) -> None:
        if self.peers.is_current(hello):  # which may have changed while the message was queued
            self._consensus.receive(hello["from"], message, arrived_at)

    def _can_wait(self, message: Message) -> bool:
        """Whether a message is a report, or acknowledges only committed entries."""
        return message["type"] == Kind.KEEPALIVE or bool(
            message["type"] == Kind.APPEND_RESPONSE
            and message["success"]
            and message["next_node_idx"] <= self._consensus.commit_index + 1
            and not (self._consensus.read_index.rounds or self._consensus.ack_wait.pending)
        )

    def add_addresses(self, addresses: dict[str, str], configured: bool = False) -> None:
        """Record addresses of members: from another member, or `configured` on this node."""
        self.peers.add_addresses(addresses, configured)
        self._enqueue(self._update_peers)

    def _update_peers(self) -> None:
        """Connect to the current members, and wake the threads that wait for a change."""
        self._known_members = self.members, self.replica.members
        if not self.identity.joining:
            self.peers.drop_outdated(self.members)
        self.transport.set_peers({} if self.left else self.peers.addresses(self.members))
        with self._members_changed:
            self._members_changed.notify_all()

    def _on_refused(self, answer: dict[str, Any]) -> None:
        """Handle a peer's refusal, which may report the removal of this node from the cluster."""
        if self.left or not self.identity.on_refused(answer):
            return
        logger.warning(
            "node %s has left its cluster and no longer serves replicated collections", self.name
        )
        self._consensus.read_index.revoke_lease()
        self._log_store.save(left=True)
        self.left = True
        self._update_peers()
        self._fail_pending()
