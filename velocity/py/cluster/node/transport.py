"""Connections between nodes: each sends over one of its own to each other node.

What cannot be sent is lost: the consensus expects that, and sends again what matters.
"""

from __future__ import annotations

import logging
import socket
import threading
import time
from collections import deque
from collections.abc import Callable, Mapping
from typing import Any

from velocity.py.client.connection import connected_to
from velocity.py.cluster.raft.messages import Message
from velocity.py.cluster.raft.versions import SPOKEN, speaks
from velocity.py.config.tls import TLSConfig
from velocity.py.wire.addresses import address_of
from velocity.py.wire.frames import PEER, PIECE, Channel, FrameError, framed
from velocity.py.wire.values import decoded, encoded

logger = logging.getLogger("velocity")

QUEUED_MAX = 1000  # messages that wait for a connection; the oldest go
PAUSE = 0.1  # seconds after a connection that failed
SILENCE = 0.5  # seconds until a node says again that it is there, and its time
PATIENCE = 5.0  # seconds that a node may stand still in the middle of a message
UNHEARD = 3000  # milliseconds until what nobody confirms ends a connection

Receive = Callable[[str, Message], None]


class Refusal(FrameError):
    """A node does not talk to another. left: because that one has left the cluster."""

    def __init__(self, why: str, left: bool = False) -> None:
        super().__init__(why)
        self.left = left


class Links:
    def __init__(
        self,
        name: str,
        tls: TLSConfig | None,
        hello: Callable[[], Message],
        agree: Callable[[str, Message], int],
        left: Callable[[], None],
    ) -> None:
        """hello: what this node says of itself. agree: gives the version to speak with another, or
        raises a Refusal. left: called when the others have removed this node."""
        self._name, self._hello, self._agree, self._left = name, hello, agree, left
        self._tls = None if tls is None else tls.for_client()
        self._links: dict[str, _Link] = {}

    def meet(self, addresses: Mapping[str, str]) -> None:
        """Have connections to these nodes and to no others."""
        for peer, link in list(self._links.items()):
            if addresses.get(peer) != link.address.text:
                self._links.pop(peer).end()
        for peer, address in addresses.items():
            if peer not in self._links:
                self._links[peer] = _Link(self, peer, address)

    def post(self, to: str, message: Message) -> None:
        link = self._links.get(to)
        if link is not None:
            link.post(message)

    def trouble(self, peer: str) -> str | None:
        """Why there is no connection to a node; None: there is one."""
        link = self._links.get(peer)
        return "its address is not known" if link is None else link.trouble

    def troubles(self) -> str:
        """Of all nodes that cannot be reached, for an error's text."""
        troubles = {peer: link.trouble for peer, link in list(self._links.items())}
        found = [f"{peer}: {trouble}" for peer, trouble in sorted(troubles.items()) if trouble]
        return f" ({'; '.join(found)})" if found else ""

    def reach_any(self) -> bool:
        return any(link.trouble is None for link in list(self._links.values()))

    def close(self) -> None:
        links = list(self._links.values())
        for link in links:
            link.end()
        for link in links:
            link.thread.join()

    def connect(self, link: _Link) -> tuple[Channel, int]:
        """A connection, and the version that is spoken there. Raises OSError or FrameError."""
        connected = connected_to(link.address, PATIENCE)
        if hasattr(socket, "TCP_USER_TIMEOUT") and link.address.path is None:
            connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, UNHEARD)
        if self._tls is not None:
            connected = self._tls.wrap_socket(connected, server_hostname=link.address.host)
        channel = Channel(connected)
        _check_certificate(channel, link.peer)
        channel.send(0, PEER, encoded({**self._hello(), "from": self._name, "to": link.peer}))
        answer = decoded(channel.receive().payload)
        if answer.get("refused"):
            if answer["left"]:
                self._left()
            raise FrameError(answer["refused"])
        return channel, self._agree(link.peer, answer)


class _Link:
    """Sends to one node: at once if that needs no waiting, else from a thread of its own."""

    def __init__(self, links: Links, peer: str, address: str) -> None:
        self._links, self.peer, self.address = links, peer, address_of(address)
        self.trouble: str | None = "it has not answered yet"
        self._queue: deque[Message] = deque(maxlen=QUEUED_MAX)
        self._sending = threading.Lock()  # guards what follows
        self._channel: Channel | None = None
        self._version = 0  # that is spoken there
        self._rest = b""  # of a message that went in part
        self._bell = threading.Event()
        self._ended = False
        self.thread = threading.Thread(target=self._run, name=f"velocity-to-{peer}", daemon=True)
        self.thread.start()

    def post(self, message: Message) -> None:
        if self._sending.acquire(blocking=False):
            try:
                if not self._queue and self._send_now(message):
                    return
                self._queue.append(message)
            finally:
                self._sending.release()
        else:
            self._queue.append(message)
        self._bell.set()

    def end(self) -> None:
        self._ended = True
        self._bell.set()

    def _send_now(self, message: Message) -> bool:
        """False: it has to wait for something."""
        if self._channel is None or not self._channel.plain or self._rest or self._ended:
            return False
        payload = SPOKEN[self._version].pack(message)
        if len(payload) > PIECE:
            return False
        try:
            self._rest = self._channel.write_now(framed(0, PEER, payload))
        except OSError as error:
            self._break(error)
            return False
        if self._rest:
            self._bell.set()
        return True

    def _run(self) -> None:
        told = 0.0
        while not self._ended:
            self._bell.wait(SILENCE)
            self._bell.clear()
            if time.monotonic() - told >= SILENCE:
                self._queue.append({"type": "alive", "time": time.time_ns()})
                told = time.monotonic()
            with self._sending:
                whole = self._send_all()
            if not whole:
                self._bell.wait(PAUSE)
        with self._sending:
            if self._channel is not None:
                self._channel.close()
                self._channel = None

    def _send_all(self) -> bool:
        """False: it did not go, and is lost."""
        while (self._queue or self._rest) and not self._ended:
            try:
                if self._channel is None:
                    self._channel, self._version = self._links.connect(self)
                self.trouble = None
                if self._rest:
                    self._channel.socket.sendall(self._rest)
                    self._rest = b""
                else:
                    payload = SPOKEN[self._version].pack(self._queue.popleft())
                    self._channel.send(0, PEER, payload)
            except (OSError, EOFError, FrameError, ValueError) as error:
                self._break(error)
                self._queue.clear()
                return False
        return True

    def _break(self, error: Exception) -> None:
        self.trouble = getattr(error, "strerror", None) or str(error)
        if self._channel is not None:
            self._channel.close()
        self._channel, self._rest = None, b""


def serve_peer(
    channel: Channel,
    hello: bytes,
    greet: Callable[[Message], int],
    receive: Receive,
) -> None:
    """Take what another node sends, until it ends. hello: its first message. greet: gives the
    version to speak, or raises a Refusal. Raises FrameError for what is no node."""
    about: dict[str, Any] = decoded(hello)
    peer = str(about.get("from"))
    try:
        _check_certificate(channel, peer)
        version = greet(about)
    except Refusal as refusal:
        channel.send(0, PEER, encoded({"refused": str(refusal), "left": refusal.left}))
        raise FrameError(f"node {peer!r}: {refusal}") from None
    channel.send(0, PEER, encoded({"refused": "", "speaks": speaks()}))
    while True:
        _, kind, payload = channel.receive()
        if kind != PEER:
            raise FrameError(f"a node sends no frame of kind {kind}")
        try:
            receive(peer, SPOKEN[version].unpack(payload))
        except ValueError as error:
            raise FrameError(str(error)) from None


def _check_certificate(channel: Channel, peer: str) -> None:
    """A node shows one of its own name. Raises Refusal."""
    certificate: dict[str, Any] = getattr(channel.socket, "getpeercert", dict)()
    subject = [pair for part in certificate.get("subject", ()) for pair in part]
    names = [value for key, value in subject if key == "commonName"]
    if names and peer not in names:
        raise Refusal(f"the certificate of {names[0]!r} does not speak for node {peer!r}")
