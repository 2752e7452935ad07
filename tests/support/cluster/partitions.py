"""Nodes on TCP ports whose links can be cut in each direction separately.

Each node advertises the port of a relay, which finds the sender in a peer's handshake.
"""

import contextlib
import itertools
import socket
import socketserver
import threading

from support.cluster.deployment import Deployment
from support.waiting import DEADLINE, wait_until_set
from velocity.py.platform.sockets import shut_down
from velocity.py.wire.frames import PEER, FramedSocket, framed
from velocity.py.wire.values import decoded

BUFFER_SIZE = 1 << 16


def _chunks(source):
    return iter(lambda: source.recv(BUFFER_SIZE), b"")  # no deadline: it ends with either process


def _forward(chunks, sink, passes=None):
    with contextlib.suppress(OSError):
        for chunk in chunks:
            if passes:
                wait_until_set(passes)
            sink.sendall(chunk)
    shut_down(sink.shutdown)  # ends the other direction, too


class Relay(socketserver.ThreadingTCPServer):
    """`passes` has an event for each peer, which is set while its data passes."""

    daemon_threads, request_queue_size = True, 128

    def __init__(self, target, peers):
        super().__init__(("127.0.0.1", 0), None)
        self.address, self._target = f"127.0.0.1:{self.server_address[1]}", target.split(":")
        self.passes = {peer: threading.Event() for peer in peers}
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def finish_request(self, here, _):
        with (
            contextlib.suppress(OSError, EOFError),
            socket.create_connection(self._target, DEADLINE) as there,
        ):
            for each in here, there:
                each.settimeout(None)
                each.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            threading.Thread(target=_forward, args=(_chunks(there), here), daemon=True).start()
            first = FramedSocket(here.dup()).receive()  # nothing follows until it is answered
            passes = self.passes[decoded(first.payload)["from"]] if first.kind == PEER else None
            _forward(itertools.chain([framed(*first)], _chunks(here)), there, passes)


class Balancer(socketserver.ThreadingTCPServer):
    """Forwards each connection to the next address of the iterator `targets`."""

    daemon_threads, request_queue_size = True, 128

    def __init__(self, targets):
        super().__init__(("127.0.0.1", 0), None)
        self.address, self.targets = f"127.0.0.1:{self.server_address[1]}", targets
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *error):
        self.shutdown()
        self.server_close()

    def finish_request(self, here, _):
        with socket.create_connection(next(self.targets).split(":"), DEADLINE) as there:
            there.settimeout(None)
            threading.Thread(target=_forward, args=(_chunks(there), here), daemon=True).start()
            _forward(_chunks(here), there)


class PartitionedDeployment(Deployment):
    """Clients reach every node during a partition."""

    def __init__(self, directory):
        super().__init__(directory)
        self._relays = {name: Relay(at, self.addresses) for name, at in self.addresses.items()}
        self.heal()

    def __exit__(self, *error):
        super().__exit__(*error)
        self.heal()
        for relay in self._relays.values():
            relay.shutdown()
            relay.server_close()

    def start(self, *names):
        for name in names or self.addresses:
            flags = [
                f"--advertise={relay.address}" if peer == name else f"--peer={peer}={relay.address}"
                for peer, relay in self._relays.items()
            ]
            super().start(name, membership=flags)

    def cut(self, *pairs):
        """Hold back the data of each (sender, receiver) pair."""
        for sender, receiver in pairs:
            self._relays[receiver].passes[sender].clear()

    def heal(self):
        for relay in self._relays.values():
            for passes in relay.passes.values():
                passes.set()
