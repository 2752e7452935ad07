"""The transport between nodes: one outgoing connection to each peer.

A message that cannot be sent is dropped. Raft tolerates that and retransmits.
"""

import threading
import time
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from typing import Any, cast

from velocity.py.client.connection import connected_to
from velocity.py.cluster.raft.messages import Kind, Message, pack
from velocity.py.config.access import Grant, may_be_node
from velocity.py.config.tls import TLSConfig, endpoint_of
from velocity.py.platform.sockets import set_send_timeout
from velocity.py.tls.errors import without_internals
from velocity.py.tls.holder import Holder
from velocity.py.wire.addresses import address_of
from velocity.py.wire.frames import FRAGMENT_SIZE, PEER, FramedSocket, FrameError, framed
from velocity.py.wire.values import decoded, encoded

QUEUED_MAX = 1000  # messages per peer; the oldest are dropped
RECONNECT_DELAY = 0.1  # seconds
KEEPALIVE_INTERVAL = 0.5  # seconds; a keepalive also carries the wall clock
IO_TIMEOUT = 5.0  # seconds that a peer may stall in the middle of a message
SEND_TIMEOUT = 3  # seconds after which unacknowledged data closes the connection
_DISCARDED = "discarded"  # the key that marks a queued message as not to be sent

Grants = Callable[[], Sequence[Grant] | None]  # returns those that are currently in use


class PeerRejectedError(FrameError):
    """A peer's handshake was rejected. `details` are sent to it, such as that it has `left`."""

    def __init__(self, reason: str, **details: Any) -> None:
        super().__init__(reason)
        self.details = {"left": False, **details}


class Transport:
    """The outgoing connections of one node.

    Args:
        hello: Returns this node's handshake for a peer.
        check_protocol: Raises PeerRejectedError if a peer's answer has other protocol versions.
        on_refused: Called with the answer of a peer that rejects this node.
        grants: A peer receives messages only while these allow it to be a node.
        holder: What the peers expect of this node's certificate.
    """

    def __init__(
        self,
        name: str,
        tls: TLSConfig | None,
        hello: Callable[[str], dict[str, Any]],
        check_protocol: Callable[[str, dict[str, Any]], None],
        on_refused: Callable[[dict[str, Any]], None],
        grants: Grants,
        holder: Holder | None = None,
    ) -> None:
        self._name, self._hello, self.grants = name, hello, grants
        self._check_protocol, self._on_refused = check_protocol, on_refused
        self.tls = None if tls is None else endpoint_of(tls, server=False, holder=holder)
        self._connections: dict[str, _PeerConnection] = {}
        self.accepted_by: set[str] = set()  # the peers that have ever accepted a handshake

    def set_peers(self, addresses: Mapping[str, Sequence[str]]) -> None:
        """Connect to exactly these peers. The addresses of each are tried in turn."""
        for peer, connection in list(self._connections.items()):
            if connection.address.text in addresses.get(peer, ()):
                connection.addresses = addresses[peer]
            else:
                self._connections.pop(peer).stop()
        for peer, its_addresses in addresses.items():
            if peer not in self._connections:
                self._connections[peer] = _PeerConnection(self, peer, its_addresses)

    def send(self, to: str, message: Message) -> None:
        connection = self._connections.get(to)
        if connection is not None:
            connection.send(message)

    def discard_queued(self, kind: str) -> None:
        """Drop the messages of this type that are waiting for a connection. Never blocks."""
        for connection in list(self._connections.values()):
            connection.discard_queued(kind)

    def error_for(self, peer: str) -> str | None:
        """Return why a peer is not connected, or None if it is."""
        connection = self._connections.get(peer)
        return "address unknown" if connection is None else connection.error

    def objects(self, peer: str) -> bool:
        """Whether the last attempt to connect to a peer was rejected, or none has ended yet."""
        connection = self._connections.get(peer)
        return connection is None or connection.objects

    def is_connected_to(self, address: str) -> bool:
        connections = list(self._connections.values())
        return any(each.error is None and each.address.text == address for each in connections)

    def describe_errors(self) -> str:
        """Describe all unreachable peers, as a suffix for an error message."""
        errors = {peer: connection.error for peer, connection in list(self._connections.items())}
        found = [
            f"no connection to {peer}: {error}" for peer, error in sorted(errors.items()) if error
        ]
        return f" ({'; '.join(found)})" if found else ""

    def any_connected(self) -> bool:
        return any(connection.error is None for connection in list(self._connections.values()))

    def close(self) -> None:
        connections = list(self._connections.values())
        for connection in connections:
            connection.stop()
        for connection in connections:
            connection.thread.join()

    def connect(self, connection: _PeerConnection) -> FramedSocket:
        """Connect and shake hands. Raises OSError or FrameError."""
        connected = connected_to(connection.address, IO_TIMEOUT)
        if connection.address.path is None:
            set_send_timeout(connected, SEND_TIMEOUT)
        if self.tls is not None:
            connected = self.tls.wrap_socket(connected, server_hostname=connection.address.host)
        channel = FramedSocket(connected)
        check_certificate(channel.peer_names(), connection.peer)
        check_granted(channel.peer_names(), self.grants())
        hello = {**self._hello(connection.peer), "from": self._name, "to": connection.peer}
        channel.send(0, PEER, encoded(hello))
        answer = decoded(channel.receive().payload)
        if answer.get("refused"):
            self._on_refused(answer)
            raise PeerRejectedError(answer["refused"])
        self.accepted_by.add(connection.peer)
        self._check_protocol(connection.peer, answer)
        return channel


class _PeerConnection:
    """Sends to one peer: directly if that does not block, otherwise from a dedicated thread."""

    def __init__(self, transport: Transport, peer: str, addresses: Sequence[str]) -> None:
        self._transport, self.peer, self.addresses = transport, peer, addresses
        self.address = address_of(addresses[0])  # the current one
        self.objects = True  # as in Transport.objects
        self.error: str | None = "no response yet"
        self._queue: deque[Message] = deque(maxlen=QUEUED_MAX)
        self._send_lock = threading.Lock()  # guards the following attributes
        self._channel: FramedSocket | None = None
        self._grants = transport.grants()  # against which it was last checked
        self._unsent = b""  # the remainder of a partially sent message
        self._wakeup = threading.Event()
        self._stopped = False
        self.thread = threading.Thread(target=self._run, name=f"velocity-to-{peer}", daemon=True)
        self._wakeup.set()
        self.thread.start()

    def send(self, message: Message) -> None:
        if self._send_lock.acquire(blocking=False):
            try:
                if not self._queue and self._send_now(message):
                    return
                self._queue.append(message)
            finally:
                self._send_lock.release()
        else:
            self._queue.append(message)
        self._wakeup.set()

    def discard_queued(self, kind: str) -> None:
        for message in self._queue.copy():
            if message["type"] == kind:
                # Only the sending thread removes messages.
                cast("dict[str, Any]", message)[_DISCARDED] = True

    def stop(self) -> None:
        self._stopped = True
        self._wakeup.set()

    def _send_now(self, message: Message) -> bool:
        """Send without blocking. Returns False if that is not possible."""
        if self._channel is None or self._unsent or self._stopped:
            return False
        payload = pack(message)
        if len(payload) > FRAGMENT_SIZE:
            return False
        try:
            self._unsent = self._channel.write_now(framed(0, PEER, payload))
        except OSError as error:
            self._disconnect(error)
            return False
        if self._unsent:
            self._wakeup.set()
        return True

    def _run(self) -> None:
        last_keepalive = 0.0
        while not self._stopped:
            self._wakeup.wait(KEEPALIVE_INTERVAL if self.error is None else RECONNECT_DELAY)
            self._wakeup.clear()
            if self.error or time.monotonic() - last_keepalive >= KEEPALIVE_INTERVAL:
                self._queue.append({"type": Kind.KEEPALIVE, "time": time.time_ns()})
                last_keepalive = time.monotonic()
            with self._send_lock:
                self._send_all()
        with self._send_lock:
            if self._channel is not None:
                self._channel.close()
                self._channel = None

    def _send_all(self) -> None:
        """Send the queued messages. On an error, drop them."""
        while (self._queue or self._unsent) and not self._stopped:
            try:
                if self._channel is None:
                    self._channel = self._transport.connect(self)
                if (grants := self._transport.grants()) is not self._grants:
                    check_granted(self._channel.peer_names(), grants)
                    self._grants = grants
                self.error, self.objects = None, False
                if self._unsent:
                    self._channel.socket.sendall(self._unsent)
                    self._unsent = b""
                elif _DISCARDED not in (message := self._queue.popleft()):
                    self._channel.send(0, PEER, pack(message))
            except (OSError, EOFError, FrameError, ValueError) as error:
                if self._channel is None:
                    self.objects = isinstance(error, PeerRejectedError)
                    self._try_next_address()
                self._disconnect(error)
                self._queue.clear()
                return

    def _try_next_address(self) -> None:
        addresses, current = self.addresses, self.address.text
        position = addresses.index(current) + 1 if current in addresses else 0
        self.address = address_of(addresses[position % len(addresses)])

    def _disconnect(self, error: Exception) -> None:
        self.error = without_internals(getattr(error, "strerror", None) or str(error))
        if self._channel is not None:
            self._channel.close()
        self._channel, self._unsent = None, b""


def check_granted(names: list[str] | None, grants: Sequence[Grant] | None) -> None:
    """Raise PeerRejectedError unless the holder of a certificate may replicate."""
    if grants is not None and not may_be_node(grants, names or []):
        raise PeerRejectedError(
            "permission denied: a node's certificate requires the role 'admin' on the entire "
            f"database, which is not granted to {', '.join(names or ['this certificate']):.80}"
        )


def check_certificate(names: list[str] | None, peer: str) -> None:
    """Raise PeerRejectedError if the peer has a certificate, and it is for other names."""
    if names is not None and peer not in names:
        raise PeerRejectedError(
            f"the common name in the certificate of node {peer!r} must be its node id, got "
            f"{', '.join(map(repr, names)) or 'no name'}. A certificate without a common name must "
            "have the node id as a DNS subject alternative name"
        )
