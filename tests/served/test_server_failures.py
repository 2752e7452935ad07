"""Server shutdowns, client crashes and invalid requests.

Outcomes are accurate, and the server keeps serving.
"""

import contextlib
import os
import random
import socket
import struct
import threading

import pytest

import velocity
from support.cluster.cut_links import Links
from support.serving import Raw
from support.threads import running
from support.waiting import (
    DEADLINE,
    accept,
    eventually,
    join,
    receive,
    wait_until_closed,
    wait_until_set,
    waitpid,
)
from velocity import UnavailableError
from velocity._core.engine import FastPathHandler
from velocity.py.client import pool
from velocity.py.client.connection import RequestFailed
from velocity.py.embedded.collection import EmbeddedCollection
from velocity.py.rpc.dispatch import handle_call, handle_documents
from velocity.py.rpc.session import Session
from velocity.py.server import serving
from velocity.py.server.sockets import ListeningSocket
from velocity.py.server.welcome import welcome
from velocity.py.wire.addresses import address_of
from velocity.py.wire.frames import APPLY, CALL, ERROR, HELLO, MORE, RESULT, WELCOME, FramedSocket
from velocity.py.wire.handshake import STOP_NOTICE, check_hello, hello
from velocity.py.wire.values import encoded


def serve(db, path, **more):
    return serving.Server(db, [address_of(f"unix:{path}")], **more)


@pytest.fixture
def db():
    with velocity.open() as db:
        db.create_collection("users").put("a", {"n": 1})
        yield db


def test_client_reconnects_after_a_server_restart(db, tmp_path):
    """Calls that find the connection closed are retried on a new one.

    That includes writes, which never arrived. A watch resumes at its position, although the
    database has no log.
    """
    first = serve(db, tmp_path / "s")
    with velocity.connect(f"unix:{tmp_path}/s") as remote:
        users = remote["users"]
        watch = users.watch()
        first.close()
        second = serve(db, tmp_path / "s")
        assert users.put("a", {"n": 2}) == 2
        assert users["a"]["n"] == 2
        assert watch.next(60).document["n"] == 2
        second.close()


@pytest.fixture
def tcp(db):
    """A server with a long stall timeout, and a client's connection to it."""
    with serving.Server(db, [address_of("127.0.0.1:0")], stall_timeout=3600) as server:
        with Raw(*server.addresses) as raw:
            raw.greet()
            yield server, raw


def test_busy_client_does_not_block_shutdown(tcp):
    server, raw = tcp
    answers = []

    def send():
        with contextlib.suppress(OSError):
            while True:
                raw.send(1, CALL, encoded({"method": "list_collections"}))

    def receive_all():
        with contextlib.suppress(OSError, EOFError):
            while True:
                answers.append(raw.channel.receive())

    with running(send, receive_all):
        eventually(lambda: len(answers) > 10)
        server.close()


@pytest.mark.slow
def test_client_that_does_not_read_does_not_block_shutdown(db, tcp, monkeypatch):
    monkeypatch.setattr(serving, "GRACE", 0.1)
    server, raw = tcp
    db["users"].put("large", {"data": bytes(1 << 20)})
    call = encoded(
        {"method": "get", "collection": ["users", db["users"]._number], "args": ["large"]}
    )
    raw.socket.settimeout(0.5)
    with pytest.raises(TimeoutError):  # the server waits, too
        while True:
            raw.send(1, CALL, call)
    server.close()


@pytest.mark.slow
def test_slow_call_does_not_block_shutdown(db, tmp_path, monkeypatch):
    monkeypatch.setattr(serving, "GRACE", 0.1)
    begun, ended = threading.Event(), threading.Event()

    def count(users):
        begun.set()
        wait_until_set(ended)
        return len(users)

    monkeypatch.setattr(EmbeddedCollection, "count", count)
    with (
        velocity.serve(db, f"unix:{tmp_path}/s") as server,
        velocity.connect(f"unix:{tmp_path}/s") as remote,
    ):
        asking = threading.Thread(
            target=lambda: pytest.raises(UnavailableError, remote["users"].count)
        )
        remote._backend.pool.timeout = 0
        asking.start()
        wait_until_set(begun)
        server.close()
        ended.set()
        join(asking)


def test_iterator_arguments_are_resent_to_the_next_server(db, tmp_path):
    """The client finds the connection closed only after it has consumed the iterators."""
    address = f"unix:{tmp_path}/s"
    first = velocity.serve(db, address)
    with velocity.connect(address) as remote:
        users = remote["users"]
        for call, result in (
            (lambda: users.put_many((f"b{n}", {"n": n}) for n in range(3)), 3),
            (lambda: [each["n"] for each in users.get_many(iter(["b0", "b2"]))], [0, 2]),
            (lambda: users.delete_many(ids=iter(["b0", "b2"])), 2),
        ):
            assert users["a"]["n"] == 1
            first.close()
            first = velocity.serve(db, address)
            assert call() == result
        first.close()


def test_client_fails_over_to_the_next_address(db, tmp_path):
    servers = {name: serve(db, tmp_path / name) for name in "ab"}
    with velocity.connect(
        f"unix:{tmp_path}/none", f"unix:{tmp_path}/a", f"unix:{tmp_path}/b"
    ) as remote:
        assert len(remote["users"]) == 1
        servers["a"].close()
        assert remote["users"].put("b", {}) == 1
        servers["b"].close()
        remote._backend.pool.timeout = 0
        with pytest.raises(UnavailableError, match="cannot connect to a server") as gone:
            remote["users"].put("c", {})
        assert gone.value.outcome == "not-applied"


def test_server_that_stops_during_the_handshake_is_skipped(db, tmp_path):
    def refuse(listener):
        with accept(listener) as connected:
            channel = FramedSocket(connected)
            channel.receive()
            channel.send(0, ERROR, STOP_NOTICE)

    first, second = ListeningSocket(address_of(f"unix:{tmp_path}/a")), serve(db, tmp_path / "b")
    with first.socket as listener, contextlib.closing(second):
        listener.setblocking(True)
        stopping = threading.Thread(target=refuse, args=(listener,))
        stopping.start()
        with velocity.connect(f"unix:{tmp_path}/a", f"unix:{tmp_path}/b") as remote:
            assert remote["users"].put("b", {}) == 1
        join(stopping)


def stop_accepting(thread, stopping, path):
    """A last connection wakes the thread, since macOS cannot shut down a listener."""
    stopping.set()
    with socket.socket(socket.AF_UNIX) as last:
        last.connect(str(path))
    join(thread)


class Unreliable:
    """A server that applies the first write it gets, and disconnects without a reply."""

    def __init__(self, db, path):
        self.listener = ListeningSocket(address_of(f"unix:{path}")).socket
        self.db, self.calls, self.path, self.stopping = db, 0, path, threading.Event()
        self.thread = threading.Thread(target=self.run)
        self.thread.start()

    def run(self):
        answers = FastPathHandler(self.db._backend.engine)
        while not self.stopping.is_set():
            connection = accept(self.listener)
            with (
                contextlib.closing(FramedSocket(connection)) as channel,
                contextlib.suppress(EOFError, OSError),
            ):
                request, _, payload = channel.receive()
                check_hello(payload)
                channel.send(request, WELCOME, welcome(self.db))
                while True:
                    request, kind, payload = channel.receive()
                    if kind == APPLY:
                        reply = handle_documents(answers, kind, payload)
                    else:
                        reply = handle_call(self.db, payload, Session())
                    if kind == APPLY or b"count" in payload:
                        self.calls += 1
                        if self.calls % 2:
                            break
                    channel.send(request, *reply)

    def close(self):
        stop_accepting(self.thread, self.stopping, self.path)
        self.listener.close()


def test_write_without_a_reply_may_have_been_applied(db, tmp_path):
    server = Unreliable(db, tmp_path / "s")
    with velocity.connect(f"unix:{tmp_path}/s") as remote:
        users = remote["users"]
        with pytest.raises(
            UnavailableError, match="check whether the request was applied before you retry"
        ) as lost:
            users.put("b", {})
        assert lost.value.outcome == "unknown"
        assert "b" in db["users"]
        server.calls = 0
        assert users.count({"n": 1}) == 1  # a read is retried
        assert server.calls == 2
    server.close()


@pytest.mark.slow
def test_client_fails_over_from_an_unresponsive_server(db, tmp_path, monkeypatch):
    """Reads are retried on the next server. A write may still be applied."""
    monkeypatch.setattr(pool, "SILENCE", 3600)  # a shorter timeout does not wait for it
    monkeypatch.setattr(pool, "ATTEMPT_MIN", 3)  # for the handshake with the healthy server
    with contextlib.closing(Links(tmp_path)) as links:
        for name in ("client", "a", "b"):
            links.add(name)
        servers = [serve(db, tmp_path / name / name) for name in "ab"]
        with velocity.connect(
            *(f"unix:{tmp_path}/client/{name}" for name in "ab"), timeout=0.1
        ) as remote:
            users = remote["users"]
            links.cut(("client", "a"))
            assert users.count() == 1
            assert users.put("a", {}) == 2
            links.heal()
            links.cut(("client", "b"))
            with pytest.raises(UnavailableError) as lost:
                users.put("b", {})
            assert lost.value.outcome == "unknown"
            assert users.put("a", {}) == 3
            links.heal()
        for server in servers:
            server.close()


def test_a_fork_has_its_own_connection(db, tmp_path):
    server = serve(db, tmp_path / "s")
    with velocity.connect(f"unix:{tmp_path}/s") as remote:
        users = remote["users"]
        assert len(users) == 1
        if (pid := os.fork()) == 0:
            for n in range(100):
                users.put(f"child{n}", {})
            os._exit(len(users) < 101)
        for n in range(100):
            users.put(f"parent{n}", {})
        assert waitpid(pid)[1] == 0
        assert len(users) == 201
    server.close()


def test_crashed_client_leaves_no_connection_or_transaction(db, tmp_path):
    server = serve(db, tmp_path / "s")
    if (pid := os.fork()) == 0:
        remote = velocity.connect(f"unix:{tmp_path}/s")
        remote["users"].watch()
        tx = remote.transaction()
        tx.put("users", "never", {})
        os.kill(os.getpid(), 9)
    waitpid(pid)
    eventually(lambda: not server.clients and not server._clients.all())
    assert len(db["users"]) == 1
    server.close()


def frame(kind=HELLO, payload=b"", request=1, flags=0, size=None):
    return (
        struct.pack("<IIBBH", 8 + len(payload) if size is None else size, request, kind, flags, 0)
        + payload
    )


def deep(levels):
    value = b"\x01"
    for _ in range(levels):
        value = b"\x12" + struct.pack("<I", len(value) + 1) + b"\x01" + value
    return b"\x01\x00\x06method" + value


RANDOM = random.Random(5)
HANDSHAKE = frame(HELLO, hello(bytes(16)))
GARBAGE = {
    "http": b"GET / HTTP/1.1\r\nHost: x\r\n\r\n",
    "random": RANDOM.randbytes(5000),
    "zeros": bytes(100),
    "huge": frame(size=0xFFFFFFFF),
    "too small": frame(size=3),
    "a large hello": frame(HELLO, bytes(5000)),
    "an endless hello": frame(HELLO, bytes(200_000), flags=MORE),
    "no hello": frame(CALL, encoded({"method": "stats"})),
    "another protocol": frame(HELLO, struct.pack("<8sHH16s", b"VELWIRE1", 7, 9, bytes(16))),
    "an unknown kind": HANDSHAKE + frame(200),
    "flags": HANDSHAKE + frame(CALL, flags=128),
    "interleaved fragments": HANDSHAKE
    + frame(CALL, b"x", flags=MORE)
    + frame(CALL, b"y", request=2),
}


@pytest.mark.parametrize("what", GARBAGE)
def test_garbage_is_rejected_and_the_server_keeps_serving(what, db, tmp_path, caplog):
    server = serve(db, tmp_path / "s")
    with socket.socket(socket.AF_UNIX) as client:
        client.connect(str(tmp_path / "s"))
        with contextlib.suppress(ConnectionError):
            client.sendall(GARBAGE[what])
            wait_until_closed(client)
    eventually(lambda: "connection closed: " in caplog.text)
    with velocity.connect(f"unix:{tmp_path}/s") as remote:
        assert len(remote["users"]) == 1
    server.close()


ABOUT = encoded({"instance": bytes(16), "calls_only": False, "storage_mode": "hybrid"})
HANDSHAKE_REPLIES = {
    "another protocol": (
        frame(WELCOME, struct.pack("<HH", 9, 0) + ABOUT),
        "uses wire protocol version 9, but the client requires version 1",
    ),
    "cut off": (frame(WELCOME, struct.pack("<HH", 1, 0) + ABOUT[:-2]), "not a VelocityDB server"),
    "no server info": (
        frame(WELCOME, struct.pack("<HH", 1, 0) + encoded({})),
        "not a VelocityDB server",
    ),
    "a malformed error": (frame(ERROR, b"\xff"), "not a VelocityDB server"),
    "http": (b"HTTP/1.1 400 Bad Request\r\n\r\n", "invalid frame header"),
}


@pytest.mark.parametrize("what", HANDSHAKE_REPLIES)
def test_invalid_handshake_reply_is_reported(what, tmp_path):
    reply, message = HANDSHAKE_REPLIES[what]
    stopping = threading.Event()

    def greet():
        while not stopping.is_set():
            with accept(listener) as client, contextlib.suppress(OSError):
                receive(client)
                client.sendall(reply)

    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(tmp_path / "s"))
        listener.listen()
        thread = threading.Thread(target=greet)
        thread.start()
        try:
            eventually(lambda: message in connect_error(f"unix:{tmp_path}/s"))
        finally:
            stop_accepting(thread, stopping, tmp_path / "s")


def connect_error(address):
    """Return the error of one connection attempt. On a busy machine it may be a timeout."""
    with pytest.raises(UnavailableError) as refused:
        velocity.connect(address, timeout=0)
    return str(refused.value)


CALLS = {
    "nothing": b"",
    "random": RANDOM.randbytes(300),
    "deep": deep(5000),
    "cut off": encoded({"method": "stats"})[:-3],
    "invalid UTF-8": encoded({"method": "stats"}).replace(b"stats", b"st\xfcts"),
    "a private method": encoded({"method": "_check_open"}),
    "an attribute": encoded({"method": "__class__"}),
    "no method": encoded({"args": []}),
    "an invalid collection": encoded({"method": "get", "collection": 5, "args": ["a"]}),
    "invalid operations": encoded({"method": "_apply", "args": [[[1, 2], 5]]}),
    "a class of its own": b"\x01\x00\x06method\x13\x0f\x01\x00\x01\x01\x11\x09\x02"
    + b"\x46record"
    + b"\x40",
}


@pytest.mark.parametrize("what", CALLS)
def test_invalid_call_gets_an_error_and_keeps_the_connection(what, db, tmp_path):
    server = serve(db, tmp_path / "s")
    connection = socket.socket(socket.AF_UNIX)
    connection.settimeout(DEADLINE)
    connection.connect(str(tmp_path / "s"))
    with contextlib.closing(FramedSocket(connection)) as channel:
        channel.send(0, HELLO, hello(bytes(16)))
        assert channel.receive().kind == WELCOME
        channel.send(1, CALL, CALLS[what])
        assert channel.receive().kind != RESULT
        channel.send(2, CALL, encoded({"method": "list_collections"}))
        assert channel.receive()[:2] == (2, RESULT)
    server.close()


def test_silent_client_is_disconnected_and_others_are_served(db, tmp_path):
    server = serve(db, tmp_path / "s", stall_timeout=0.2)
    with velocity.connect(f"unix:{tmp_path}/s") as remote:
        for begun in (b"", HANDSHAKE[:5], HANDSHAKE + frame(CALL, bytes(100))[:50]):
            with socket.socket(socket.AF_UNIX) as client:
                client.connect(str(tmp_path / "s"))
                client.sendall(begun)
                assert len(remote["users"]) == 1
                wait_until_closed(client)
        assert len(remote["users"]) == 1  # a client that is idle between calls stays connected
        eventually(lambda: server.clients == 1)
    server.close()


def test_a_probe_fails_once_the_server_is_gone(db, tmp_path):
    server = serve(db, tmp_path / "s")
    with velocity.connect(f"unix:{tmp_path}/s", timeout=DEADLINE) as remote:
        connection = remote._backend.pool._idle[-1]
        connection.check_alive()
        remote._backend.pool.timeout = 0
        server.close()
        with pytest.raises(RequestFailed):
            connection.check_alive()
