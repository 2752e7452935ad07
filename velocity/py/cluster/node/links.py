"""The connections on which a node receives the messages of its peers.

The server accepts them. Each then has a thread that reads it and drives Raft, because passing the
messages through the server's queue would add a thread switch to every step of a write.
"""

import threading
from collections.abc import Callable

from velocity._core.errors import VelocityError
from velocity.py.cluster.node.node import Node
from velocity.py.cluster.node.transport import PeerRejectedError, check_certificate, check_granted
from velocity.py.cluster.raft.messages import unpack
from velocity.py.cluster.raft.versions import SPEAKS
from velocity.py.runtime.threads import BackgroundThread, join_all
from velocity.py.tls.errors import without_internals
from velocity.py.wire.frames import PEER, FramedSocket, FrameError
from velocity.py.wire.values import decoded, encoded

CLOSE_TIMEOUT = 5.0  # seconds that closing waits for the threads


class IncomingLinks:
    """Thread-safe."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._lock = threading.Lock()  # guards the next two
        self._threads: dict[FramedSocket, BackgroundThread] = {}
        self._closed = False

    def add(
        self, link: FramedSocket, hello: bytes, names: list[str] | None, warn: Callable[[str], None]
    ) -> None:
        """Receive a peer's messages until it disconnects. See NodeHooks.link."""

        def run() -> None:
            try:
                self._receive(link, hello, names)
            except EOFError, ConnectionError:
                pass  # the peer has disconnected
            except (OSError, ValueError, VelocityError) as error:
                warn(without_internals(str(error)))
            finally:
                with self._lock:
                    del self._threads[link]
                link.close()

        with self._lock:
            if not self._closed:
                self._threads[link] = BackgroundThread("velocity-link", run)

    def close(self) -> None:
        with self._lock:
            self._closed, threads = True, list(self._threads.values())
            for link in self._threads:
                link.shut_down()
        join_all(threads, CLOSE_TIMEOUT)

    def _receive(self, link: FramedSocket, hello: bytes, names: list[str] | None) -> None:
        info = decoded(hello)
        peer = str(info.get("from"))
        try:
            check_granted(names, grants := self._node.grants())
            check_certificate(names, peer)
            self._node.accept_peer(info)
        except PeerRejectedError as rejection:
            link.send(0, PEER, encoded({"refused": str(rejection), **rejection.details}))
            raise FrameError(f"node {peer!r}: {rejection}") from None
        link.send(0, PEER, encoded({"refused": "", "speaks": SPEAKS}))
        while not self._closed:
            _, kind, payload = link.receive()
            if self._node.grants() is not grants:
                check_granted(names, grants := self._node.grants())
            if kind != PEER:
                raise FrameError(
                    f"protocol error: node {peer!r} must send PEER frames, got kind {kind}"
                )
            try:
                self._node.receive(info, unpack(payload))
            except ValueError as error:
                raise FrameError(f"invalid message from node {peer!r}: {error}") from None
