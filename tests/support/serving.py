"""Low-level clients of a served database, which send exactly the bytes that a test specifies."""

import os
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from support.processes.children import TESTS
from support.processes.programs import Program
from support.queues import HOUR
from support.waiting import DEADLINE, receive
from velocity._core.engine import AGAIN, MAILBOX_PAYLOAD_MAX, WAITING, FastPathCall, RemoteNames
from velocity.py.api.collection import Collection
from velocity.py.api.database import VelocityDB
from velocity.py.api.queue.store import call_fields
from velocity.py.client.pool import Connection
from velocity.py.client.server_info import ServerInfo
from velocity.py.server.serving import Server
from velocity.py.wire.addresses import address_of, reachable
from velocity.py.wire.errors import error_of
from velocity.py.wire.frames import CALL, ERROR, HELLO, WELCOME, FramedSocket
from velocity.py.wire.handshake import hello
from velocity.py.wire.values import decoded, encoded

CALLS = 200  # made by the child process of count_while_busy
BUSY = 100_000_000  # numbers that the parent adds up during those calls


class Raw:
    """A connection that sends any bytes."""

    def __init__(self, address: str) -> None:
        where = address_of(address)
        self.socket = socket.socket(where.family, socket.SOCK_STREAM)
        self.socket.settimeout(DEADLINE)
        if where.path is None:
            self.socket.connect((where.host, where.port))
        else:
            with reachable(where.path) as path:
                self.socket.connect(path)
        self.channel = FramedSocket(self.socket)

    def __enter__(self) -> Raw:
        return self

    def __exit__(self, *_: object) -> None:
        self.socket.close()

    def greet(self) -> None:
        self.channel.send(0, HELLO, hello(bytes(16)))
        assert self.channel.receive().kind == WELCOME

    def send(self, request: int, kind: int, payload: bytes) -> None:
        self.channel.send(request, kind, payload)

    def read_all(self) -> bytes:
        """Read until the server closes the connection."""
        data = b""
        try:
            while more := receive(self.socket):
                data += more
        except ConnectionResetError:
            pass
        return data


class Caller(Raw):
    """Makes fast-path calls. It has each collection method that the server's core handles."""

    def __init__(self, address: str, collection: Collection | tuple[str, int]) -> None:
        super().__init__(address)
        self.address = address
        name = (
            collection if isinstance(collection, tuple) else (collection.name, collection._number)
        )
        self.names = RemoteNames(*name)
        self.greet()

    def __getattr__(self, verb: str) -> Any:
        begin = getattr(self.names, verb)
        return lambda *arguments, **named: self.run(begin(*arguments, **named))

    def run(self, call: FastPathCall) -> Any:
        result = AGAIN
        while result is AGAIN:
            self.send(7, call.kind, call.payload)
            result = self.receive(call)
        return result

    def receive(self, call: FastPathCall) -> Any:
        request, kind, payload = self.channel.receive()
        assert request == 7
        if kind == ERROR:
            raise error_of(decoded(payload))
        assert kind == call.kind
        return call.answer(payload)


class MailCaller(Caller):
    """Makes fast-path calls through a mailbox, which is memory shared with the server."""

    def __init__(self, address: str, collection: Collection | tuple[str, int]) -> None:
        if sys.platform != "linux":
            import pytest  # the tests' children import this module, and must start quickly

            pytest.skip("only Linux has mailboxes")
        super().__init__(address, collection)
        self.connection = Connection(self.socket, address, int)
        self.connection.server_info = ServerInfo(mailboxes=True)
        self.mailbox = self.connection.find_mailbox()
        assert self.mailbox is not None

    def run(self, call: FastPathCall) -> Any:
        while len(call.payload) <= MAILBOX_PAYLOAD_MAX:
            answer = self.ask(call.kind, call.payload)
            result = self.receive(call) if answer is WAITING else call.answer(answer)
            if result is not AGAIN:
                return result
        return super().run(call)

    def ask(self, kind: int, payload: bytes) -> Any:
        return self.mailbox.exchange(7, kind, payload, int)


def send_wait(raw: Raw, request: int, queue, topics=(), seconds=HOUR) -> None:
    """Request a wait for the jobs of a queue."""
    arguments = [list(topics), round(seconds * 1e9)]
    raw.send(request, CALL, encoded({**call_fields("wait", queue.jobs), "args": arguments}))


@contextmanager
def core_server(db: VelocityDB, directory: os.PathLike[str], stall_timeout: float) -> Iterator[str]:
    """Yield the address of a server with this stall timeout."""
    with Server(
        db, [address_of(f"unix:{directory}/impatient.sock")], None, stall_timeout
    ) as server:
        yield server.addresses[0]


def count_while_busy(address: str, collection: Collection) -> tuple[float, float]:
    """Hold the GIL while another process makes calls, from before its first call.

    Return the times at which the calls finished and at which the GIL was released.
    """
    code = f"from support.serving import call_on_request; call_on_request({address!r}, {collection._number})"
    path = os.pathsep.join([str(TESTS), str(TESTS.parent)])
    with Program(
        [sys.executable, "-c", code],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        env={**os.environ, "PYTHONPATH": path},
        text=True,
    ) as child:
        assert child.stdin and child.stdout
        assert child.stdout.readline() == "ready\n"
        child.stdin.write("go\n")
        child.stdin.flush()
        sum(range(BUSY))
        until = time.monotonic()
        return float(child.stdout.readline()), until


def call_on_request(address: str, number: int) -> None:
    with Caller(address, ("users", number)) as caller:
        caller.get("a")
        print("ready", flush=True)
        sys.stdin.readline()
        for n in range(CALLS):
            caller.put("a", {"n": n})
            assert caller.get("a")["n"] == n
        print(time.monotonic(), flush=True)
