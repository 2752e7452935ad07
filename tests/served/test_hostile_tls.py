"""TLS clients that fragment, corrupt, stall or vanish, on the core's filter and on the relay."""

import contextlib
import gc
import os
import random
import socket
import ssl
import threading

import pytest

import velocity
from support.certificates import HOST, Authority
from support.serving import Raw
from support.threads import running
from support.waiting import DEADLINE, eventually, receive
from velocity import Grant, PermissionDeniedError
from velocity._core.engine import RemoteNames
from velocity.py.server.serving import Server
from velocity.py.tls.filter import PythonFilter
from velocity.py.tls.socket import TLSSocket
from velocity.py.wire.addresses import address_of
from velocity.py.wire.frames import HELLO, MAILBOX, PEER, FramedSocket, framed
from velocity.py.wire.handshake import hello, is_stop_notice

pytestmark = [pytest.mark.usefixtures("tls_mode"), pytest.mark.unsampled]

LARGE = random.Random(1).randbytes(300_000)


class Secured(Raw):
    """A client on the `ssl` module. `socket` carries the records, and `channel` the frames."""

    def __init__(self, address, context):
        super().__init__(address)
        self.filter = PythonFilter(context, HOST)
        self.plain, self.channel = self.channel, FramedSocket(TLSSocket(self.socket, self.filter))

    def greet(self):
        self.channel.socket.handshake()
        super().greet()

    def records_of(self, call, request=3):
        return self.filter.encrypt(framed(request, call.kind, call.payload))


class Site(contextlib.ExitStack):
    def __init__(self, authority, stall_timeout=DEADLINE, **settings):
        super().__init__()
        self.tls = authority.tls("n1")
        self.context = self.tls.for_client()
        db = self.enter_context(velocity.open(**settings))
        self.items = db.create_collection("items")
        self.items.put("large", {"data": LARGE})
        self.calls = RemoteNames("items", self.items._number)
        server = Server(db, [address_of(f"{HOST}:0")], self.tls, stall_timeout)
        self.server, self.address = self.enter_context(server), server.addresses[0]

    def open(self):
        return self.enter_context(Secured(self.address, self.context))

    def greeted(self):
        (client := self.open()).greet()
        return client

    def check_serving(self, tls=None):
        with velocity.connect(self.address, tls=tls or self.tls, timeout=DEADLINE) as db:
            assert db["items"]["large"]["data"] == LARGE


@pytest.fixture(scope="module")
def authority(tmp_path_factory):
    return Authority(tmp_path_factory.mktemp("tls"), "n1")


@pytest.fixture
def site(authority):
    with Site(authority) as site:
        yield site
        site.check_serving()


def test_the_mode_selects_the_filter_or_the_relay(site, tls_mode):
    before = set(threading.enumerate())
    site.greeted()
    relayed = any(each.name == "velocity-relay" for each in set(threading.enumerate()) - before)
    assert relayed == (tls_mode == "relay")


def test_frames_and_records_may_be_split_anywhere(site):
    client, rng = site.greeted(), random.Random(2)
    client.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def pieces(data):
        while data:
            size = rng.choice([1, 1, 4, 5, 6, 12, 100, 3000])
            yield data[:size]
            data = data[size:]

    calls = [site.calls.put(str(n), {}) for n in range(300)]
    frames = b"".join(framed(3 + n, call.kind, call.payload) for n, call in enumerate(calls))
    for piece in pieces(b"".join(map(client.filter.encrypt, pieces(frames)))):
        client.socket.sendall(piece)
    assert sorted(client.channel.receive().request for _ in calls) == list(range(3, 303))
    assert len(site.items) == 301


def test_records_that_arrive_together_are_answered_despite_backpressure(site):
    """The replies exceed all buffers, and no further input wakes the server."""
    client, call = site.greeted(), site.calls.get("large")
    client.socket.sendall(b"".join(client.records_of(call, 3 + n) for n in range(60)))
    site.check_serving()
    assert all(LARGE in client.channel.receive().payload for _ in range(60))


def test_replies_of_several_frames_stay_intact_among_others(site):
    client, vanishing, counts = site.greeted(), site.greeted(), [1, 120, 2, 60, 1]
    calls = [site.calls.get_many(["large"] * count) for count in counts]
    for each in (client, vanishing):
        each.socket.sendall(b"".join(each.records_of(call, 3 + n) for n, call in enumerate(calls)))
    eventually(lambda: len(vanishing.channel.receive().payload) > 60 * len(LARGE), every=0)
    vanishing.socket.close()
    replies = dict(client.channel.receive()[::2] for _ in calls)
    assert [replies[3 + n].count(LARGE) for n in range(len(calls))] == counts


def test_requests_may_arrive_with_the_end_of_the_handshake(site):
    client, call = site.open(), site.calls.put("early", {})
    client.filter.decrypt(b"")
    while not client.filter.established:
        client.socket.sendall(client.filter.encrypt(b""))
        client.filter.decrypt(receive(client.socket))
    client.channel.write(framed(0, HELLO, hello(bytes(16))) + framed(3, call.kind, call.payload))
    assert [client.channel.receive().request for _ in range(2)] == [0, 3]
    assert "early" in site.items


def test_a_changed_or_truncated_record_has_no_effect(site):
    call = site.calls.put("forged", {})
    for at in range(0, len(call.payload) + 34, 3):
        for truncates in (False, True):
            with site.greeted() as client:
                records = bytearray(client.records_of(call))
                records[at] ^= 1
                client.socket.sendall(records[:at] if truncates else records)
                if truncates or at == 3:  # the size has grown, so the server waits for more
                    client.socket.shutdown(socket.SHUT_WR)
                client.read_all()
    assert "forged" not in site.items


def test_a_replayed_record_ends_only_its_own_connection(site, caplog):
    """OpenSSL's error queue belongs to the thread, which all connections share."""
    client, other, call = site.greeted(), site.greeted(), site.calls.put("a", {})
    client.socket.sendall(records := client.records_of(call))
    client.channel.receive()
    client.socket.sendall(records)
    client.read_all()
    eventually(lambda: "connection closed" in caplog.text)
    other.socket.sendall(other.records_of(call) + other.records_of(call)[:10])
    assert call.answer(other.channel.receive().payload) == 2


def test_plaintext_is_never_accepted_or_sent(site):
    call = site.calls.put("plain", {})
    for client in (site.open(), site.greeted()):
        client.socket.sendall(
            framed(0, HELLO, hello(bytes(16))) + framed(3, call.kind, call.payload)
        )
        assert client.read_all()[:1] in (b"", b"\x15", b"\x17")  # at most an alert
    assert "plain" not in site.items


def test_a_stopping_server_sends_nothing_before_the_handshake(authority):
    with Site(authority) as site:
        client = site.open()
        eventually(lambda: site.server.clients == 1)
        site.server.close()
        assert client.read_all() == b""


def test_a_client_that_keeps_pipelining_gets_its_replies_and_the_stop_notice(authority):
    with Site(authority) as site:
        client, call = site.greeted(), site.calls.get("large")
        client.socket.sendall(b"".join(client.records_of(call) for _ in range(30)))
        client.channel.receive()
        with running(site.server.close), client:
            while not is_stop_notice(reply := client.channel.receive()):
                assert LARGE in reply.payload
                client.socket.sendall(client.records_of(call))


def test_mutated_handshakes_release_their_descriptors(site):
    gc.collect()
    rng, before = random.Random(3), len(os.listdir("/dev/fd"))
    for _ in range(100):
        with site.open() as client, contextlib.suppress(OSError):
            client.filter.decrypt(b"")
            first = bytearray(client.filter.encrypt(b""))
            first[rng.randrange(len(first))] = rng.randrange(256)
            client.socket.sendall(first[: rng.choice([len(first), rng.randrange(len(first))])])
            if rng.random() < 0.7:
                client.socket.shutdown(socket.SHUT_WR)
                client.read_all()
    site.check_serving()
    eventually(lambda: len(os.listdir("/dev/fd")) <= before)


@pytest.mark.parametrize("fault", ["no certificate", "TLS 1.2"])
def test_weaker_handshakes_are_rejected(site, fault):
    if fault == "TLS 1.2":
        site.context.minimum_version = site.context.maximum_version = ssl.TLSVersion.TLSv1_2
    else:
        site.context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        site.context.load_verify_locations(site.tls.ca)
    with pytest.raises(ssl.SSLError, match="certificate required|protocol version"):
        site.greeted()


def test_no_session_can_be_resumed(site):
    """No ticket precedes the first reply. Reading `session` instead would leak it in CPython."""
    client = site.open()
    client.channel.socket.handshake()
    client.send(0, HELLO, hello(bytes(16)))
    records = receive(client.socket)
    assert client.filter.decrypt(records[: 5 + int.from_bytes(records[3:5], "big")])


def test_close_notify_ends_the_connection_without_a_warning(site, caplog):
    client = site.greeted()
    with pytest.raises(ssl.SSLWantReadError):
        client.filter._tls.unwrap()
    client.socket.sendall(client.filter.encrypt(b""))
    assert client.read_all() == b""
    site.check_serving()
    assert "connection closed" not in caplog.text


def test_a_client_gets_no_mailbox_and_cannot_pose_as_a_node(site):
    client, node = site.greeted(), site.open()
    client.send(3, MAILBOX, b"")
    assert client.channel.receive() == (3, MAILBOX, b"")
    node.channel.socket.handshake()
    node.send(0, PEER, b"")
    assert b"invalid request" in node.channel.receive().payload


@pytest.mark.slow
def test_a_client_that_stalls_gets_only_complete_replies_and_is_disconnected(authority):
    with Site(authority, stall_timeout=2) as site:
        client, call = site.greeted(), site.calls.get("large")
        client.socket.sendall(b"".join(client.records_of(call) for _ in range(500)))
        eventually(lambda: site.server.clients == 0)
        with pytest.raises((EOFError, ConnectionError)):
            for _ in range(500):
                assert LARGE in client.channel.receive().payload


@pytest.mark.parametrize(
    ("name", "options", "admitted"),
    [
        ("josé", {}, True),
        ("other", {"common_name": False, "dns_names": ["first", "app"]}, True),
        ("other", {"dns_names": ["app"]}, False),
        ("app", {"common_name": False}, False),
        ("other", {"common_name": False, "dns_names": ["app\0.example"]}, False),
    ],
)
def test_the_names_of_a_certificate(authority, name, options, admitted):
    with Site(authority, access=[Grant("read-only", ["app", "josé"])]) as site:
        with contextlib.nullcontext() if admitted else pytest.raises(PermissionDeniedError):
            site.check_serving(authority.sign(name, **options))
