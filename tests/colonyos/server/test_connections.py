"""The life of a connection, with and without TLS: pipelining, backpressure, upgrades, closing."""

import logging
import random
import socket
import ssl
import threading
from contextlib import ExitStack, contextmanager, suppress
from functools import partial, partialmethod
from http.client import parse_headers

import pytest
import uvloop
from websocket import ABNF

from bench.colonyos.client import Identity, result_of
from support.certificates import Authority
from support.colonyos.raw_http import H2C, chunked, head, post
from support.colonyos.sites import COLONY, Site, spec
from support.colonyos.waits import LONG, waiting_site
from support.waiting import DEADLINE, eventually, wait_until_set
from velocity.colonyos import WAITING, FunctionSpec, Process
from velocity.py.colonyos.server.application import serving
from velocity.py.colonyos.server.listener import BoundSocket
from velocity.py.colonyos.server.settings import ServerSettings
from velocity.py.colonyos.server.thread import in_thread
from velocity.py.tls.certificates import HTTPSCertificate

VERSION = Identity("01" * 32).envelope("version")
HANDSHAKE = head(
    "Connection: keep-alive, Upgrade",
    "Upgrade: websocket",
    "Sec-WebSocket-Version: 13",
    f"Sec-WebSocket-Key: {'A' * 22}==",
    line="GET /pubsub",
)


class Peer:
    def __init__(self, stack, port, trust=None):
        plain = stack.enter_context(socket.create_connection(("127.0.0.1", port), DEADLINE))
        wrapped = trust.wrap_socket(plain, server_hostname="127.0.0.1") if trust else plain
        self.socket = stack.enter_context(wrapped)
        self.input = stack.enter_context(self.socket.makefile("rb"))

    def send(self, data):
        self.socket.sendall(data)
        return self

    def status(self, has_body=True):
        version, status, _ = self.input.readline().split(b" ", 2)
        assert version == b"HTTP/1.1"
        self.headers = parse_headers(self.input)
        self.body = self.input.read(int(self.headers.get("Content-Length", 0)) * has_body)
        return int(status)

    def frame(self):
        first, size = self.input.read(2)
        size = int.from_bytes(self.input.read(2), "big") if size == 126 else size
        return first & 15, self.input.read(size)


def frame(opcode, data=b"", fin=1):
    return ABNF.create_frame(data, opcode, fin).format()


@pytest.fixture
def stack(caplog):
    with ExitStack() as stack:
        yield stack
    records = caplog.get_records("call") + caplog.records
    assert [each.getMessage() for each in records if each.levelno >= logging.WARNING] == []


@pytest.fixture(params=["plain", "tls"])
def dial(request, adapter, tmp_path, stack):
    """Connects to a server, which shuts down while its clients are still connected."""
    tls = trust = None
    if request.param == "tls":
        pytest.importorskip("cryptography")
        files = Authority(tmp_path / "tls", "api").tls("api")
        tls = HTTPSCertificate(files.cert, files.key, "API").context
        trust = ssl.create_default_context(cafile=files.ca)
    settings = ServerSettings(request_max=1 << 20, shutdown_timeout=1)
    with in_thread(serving(adapter, settings, BoundSocket("127.0.0.1", 0, tls))) as port:
        yield partial(Peer, stack, port, trust)


@contextmanager
def held_loop(site):
    held, released = threading.Event(), threading.Event()
    site.context.workers._loop.call_soon_threadsafe(lambda: (held.set(), wait_until_set(released)))
    wait_until_set(held)
    try:
        yield
    finally:
        released.set()


def test_pipelined_requests_are_answered_in_order(dial):
    statuses = {
        post(VERSION): 200,
        post(VERSION.ljust(100_000), *H2C): 200,
        chunked(b"{"): 400,
        head(line="GET http://h/%68ealth?a"): 200,
        head(line="GET /pubsub"): 400,
        head(line="HEAD /api"): 405,
        head(line="GET /"): 404,
        head(line="OPTIONS *"): 204,
    }
    requests = random.Random(1).choices(list(statuses), k=60)
    peer = dial().send(b"".join(requests) + b"\0")
    for each in requests:
        assert peer.status(has_body=not each.startswith(b"HEAD")) == statuses[each]
    assert (peer.status(), peer.input.read()) == (400, b"")


def test_continue_follows_the_earlier_responses(dial):
    upload = head(f"Content-Length: {len(VERSION)}", "Expect: 100-continue")
    peer = dial().send(head(line="GET /health") + upload)
    assert [peer.status(), peer.status(), peer.send(VERSION).status()] == [200, 100, 200]


def test_a_connection_is_kept_only_if_the_client_expects_it(dial):
    peer = dial().send(b"GET /health HTTP/1.0\r\nConnection: Keep-Alive\r\n\r\n")
    assert (peer.status(), peer.headers["Connection"]) == (200, "keep-alive")
    assert peer.send(b"GET /health HTTP/1.0\r\n\r\n").status() == 200
    assert peer.input.read() == b""
    peer = dial().send(post(VERSION, "Connection: close") + post(VERSION))
    assert (peer.status(), peer.headers["Connection"], peer.input.read()) == (200, "close", b"")


@pytest.fixture
def large_query(adapter, stack):
    """The body of a request whose reply exceeds the kernel's buffers."""
    process = Process.create(FunctionSpec.from_dict(spec(args=["a" * (8 << 20)])))
    user = Site(adapter, 0, stack).user
    adapter.add_process(process)
    return user.envelope("getprocess", processid=process.processid)


def test_a_large_reply_ends_only_a_tls_connection(dial, large_query):
    peer = dial().send(post(large_query))
    assert peer.status() == 200
    assert result_of(peer.body)["state"] == WAITING
    if isinstance(peer.socket, ssl.SSLSocket):
        assert (peer.headers["Connection"], peer.input.read()) == ("close", b"")
    else:
        assert peer.send(post(VERSION)).status() == 200


@pytest.mark.parametrize("dial", ["tls"], indirect=True)
def test_the_last_reply_outlasts_the_default_timeout_of_tls(dial, large_query, monkeypatch):
    hasty = partialmethod(uvloop.Loop.connect_accepted_socket, ssl_shutdown_timeout=1e-6)
    monkeypatch.setattr(uvloop.Loop, "connect_accepted_socket", hasty)
    slow = dial().send(post(large_query, "Connection: close"))
    assert slow.status(has_body=False) == 200
    assert dial().send(post(VERSION)).status() == 200  # the loop has run its timers
    assert len(slow.input.read()) == int(slow.headers["Content-Length"])


@pytest.mark.parametrize("encode", [post, chunked])
def test_a_client_can_finish_a_rejected_upload_and_read_the_reason(dial, encode):
    assert dial().send(encode(bytes(16 << 20))).status() == 413


@pytest.mark.slow
@pytest.mark.parametrize("is_websocket", [False, True])
def test_a_client_that_does_not_read_is_not_read_either(dial, is_websocket):
    peer = dial().send(HANDSHAKE * is_websocket)
    unit = frame(ABNF.OPCODE_PING, bytes(125)) if is_websocket else head("A: " + "a" * 90)
    peer.socket.settimeout(0.5)
    with pytest.raises(TimeoutError):
        for _ in range(1000):
            peer.send(unit * 1000)
    assert dial().send(post(VERSION)).status() == 200


def test_a_pipelining_client_takes_turns_with_others(adapter, stack, caplog):
    caplog.set_level(logging.INFO, "velocity.colonyos")
    with waiting_site(adapter, verbose=True) as site:
        greedy, other = Peer(stack, site.port), Peer(stack, site.port)
        with held_loop(site):
            greedy.send(head(line="GET /greedy") * 200)
            other.send(head(line="GET /other"))
        assert other.status() == 404
    assert any("/other" in line for line in caplog.messages[:10])


@pytest.mark.parametrize("is_waiting", [False, True])
def test_nothing_is_assigned_to_a_client_that_has_left(adapter, stack, is_waiting):
    with waiting_site(adapter) as site:
        poll = post(site.executor.envelope("assignprocess", colonyname=COLONY, timeout=LONG))
        leaving, user = Peer(stack, site.port), Peer(stack, site.port)
        if is_waiting:
            leaving.send(poll)
            site.settle(1)
        with held_loop(site):
            user.send(post(site.user.envelope("submitfuncspec", spec=spec())))
            leaving.send(poll).socket.shutdown(socket.SHUT_WR)
        assert (user.status(), leaving.input.read()) == (200, b"")
        assert site.assign(timeout=LONG)["processid"] == result_of(user.body)["processid"]


def test_a_message_may_follow_the_handshake_at_once_and_in_fragments(adapter, stack):
    with waiting_site(adapter) as site:
        id = site.submit()
        body = site.user.envelope("subscribeprocess", processid=id, state=WAITING, timeout=LONG)
        first, last = frame(ABNF.OPCODE_TEXT, body[:9], 0), frame(ABNF.OPCODE_CONT, body[9:])
        peer = Peer(stack, site.port).send(HANDSHAKE + first + frame(ABNF.OPCODE_PING, b"a") + last)
        assert (peer.status(), peer.frame()) == (101, (ABNF.OPCODE_PONG, b"a"))
        assert result_of(peer.frame()[1])["processid"] == id
        assert peer.send(frame(ABNF.OPCODE_CLOSE)).frame() == (ABNF.OPCODE_CLOSE, b"")
        assert peer.input.read() == b""
        eventually(lambda: not len(site.context.subscribers))


def test_a_handshake_requires_a_known_version(dial):
    peers = [dial().send(HANDSHAKE.replace(b"13", version)) for version in (b"8", b"14")]
    assert [peer.status() for peer in peers] == [101, 400]
    peers[0].send(frame(ABNF.OPCODE_CLOSE))


def test_the_fragments_of_a_message_share_its_limit(dial):
    fragments = frame(ABNF.OPCODE_TEXT, fin=0) + frame(ABNF.OPCODE_CONT, bytes(1000), 0) * 1000
    peer = dial().send(HANDSHAKE + fragments)
    assert (peer.status(), peer.frame()[1][:2]) == (101, (1009).to_bytes(2, "big"))


def test_damaged_frames_do_not_disturb_the_server(dial):
    chance = random.Random(1)
    for _ in range(40):
        data = b""
        for _ in range(3):
            first = chance.choice([0, 1, 0x80, 0x81, 0x82, 0x83, 0x88, 0x89, 0x8A, 0xC1])
            data += bytes([first, chance.choice([4, 0x84, 0x84, 0x84, 0xFF])]) + chance.randbytes(8)
        peer = dial().send(HANDSHAKE + data)
        assert peer.status() == 101
        with suppress(OSError):
            peer.socket.shutdown(socket.SHUT_WR)
            peer.input.read()
    assert dial().send(post(VERSION)).status() == 200
