"""The HTTP layer: paths, CORS, malformed requests, and the bounds on bodies and connections."""

import gzip
import logging
import random
import socket
from base64 import b64encode
from contextlib import ExitStack, closing, suppress
from http.client import HTTPResponse

import pytest

from bench.colonyos.client import ErrorReply, Identity, result_of
from support.colonyos.raw_http import chunked, head, post
from support.colonyos.sites import COLONY, connect, open_site, server_thread, spec
from support.faults import stalled_disk
from support.sockets import sockets_at
from support.waiting import DEADLINE, eventually, receive, repeat_until
from velocity import Config
from velocity.py.colonyos.adapter import ColonyOSAdapter
from velocity.py.colonyos.server.bodies import SMALL
from velocity.py.colonyos.server.settings import ServerSettings
from velocity.py.wire.tcp import KEEPALIVE

VERSION = Identity("01" * 32).envelope("version")  # test ids must be the same in every worker


@pytest.fixture(autouse=True)
def nothing_logs_an_error(caplog):
    yield
    records = caplog.get_records("call")
    assert [each.getMessage() for each in records if each.levelno >= logging.ERROR] == []


@pytest.fixture
def dial():
    """A function that connects to a port and sends bytes."""
    with ExitStack() as stack:

        def dial(port, data=b""):
            peer = stack.enter_context(socket.create_connection(("127.0.0.1", port), DEADLINE))
            peer.sendall(data)
            return peer

        yield dial


def response_from(peer):
    with closing(HTTPResponse(peer)) as response:
        response.begin()
        response.body = response.read()
    return response


def status_from(peer):
    """Read a reply, which must have the form of the protocol."""
    response = response_from(peer)
    try:
        result_of(response.body)
    except ErrorReply as error:
        assert error.status == response.status != 200
    return response.status


def wait_until_disconnected(peer):
    with suppress(ConnectionError):
        eventually(lambda: not receive(peer), every=0)


def begin_upload(dial, port, size):
    """Return a connection whose request the server has begun to handle."""
    peer = dial(port, head(f"Content-Length: {size}", "Expect: 100-continue"))
    assert receive(peer) == b"HTTP/1.1 100 Continue\r\n\r\n"
    return peer


@pytest.mark.parametrize(
    ("request_", "status"),
    [
        (head(line="GET /"), 404),
        (head(line="GET /api"), 405),
        (head(line="POST /health"), 405),
        (post(b""), 400),
        (post(gzip.compress(VERSION), "Content-Encoding: gzip"), 415),
        (head(f"Content-Length: {1 << 40}"), 413),
        (head(f"Content-Length: {1 << 40}", "Expect: 100-continue"), 413),
        (head("Content-Length: -1"), 400),
        (head("Host: second", line="GET /health"), 400),
        (b"GET /health HTTP/1.1\r\n\r\n", 400),
        (head("Content-Length: 1", "Transfer-Encoding: chunked"), 400),
        (head(*(f"H{n}: v" for n in range(100))), 400),
        (head("Long: " + "v" * 9000), 400),
        (b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03\r\n\r\n", 400),
    ],
    ids=lambda value: repr(value)[2:60] if isinstance(value, bytes) else None,
)
def test_a_bad_request_gets_an_error_reply(site, dial, request_, status):
    with dial(site.port, request_) as peer:
        assert status_from(peer) == status


@pytest.mark.slow
def test_damaged_requests_do_not_disturb_the_server(site, dial):
    chance = random.Random(1)
    upgrade = "Connection: Upgrade", "Upgrade: websocket", "Sec-WebSocket-Version: 13"
    samples = [
        post(VERSION),
        chunked(VERSION),
        head(*upgrade, line="GET /pubsub") + post(VERSION),
        head(line="GET http://[::1]:1/%41pi?a#b"),
        head(line="CONNECT h:1"),
        head(line="OPTIONS *"),
    ]
    for _ in range(200):
        data = bytearray(chance.choice(samples))
        for _ in range(chance.randrange(3)):
            at = chance.randrange(min(len(data), 90))
            data[at : at + chance.randrange(3)] = chance.choice(
                [b"", *b"\0 \xff \r [ % : 9".split()]
            )
        with dial(site.port, data) as peer, suppress(OSError):
            assert site.call(site.user, "version")  # the server has had time to parse it
            peer.shutdown(socket.SHUT_WR)
            wait_until_disconnected(peer)
    assert site.call(site.user, "version")


def test_any_origin_may_call_the_api(site, dial):
    origin = "Origin: https://dashboard.example"
    asks = "Access-Control-Request-Method: POST", "Access-Control-Request-Headers: content-type"
    preflight = response_from(dial(site.port, head(origin, *asks, line="OPTIONS /api")))
    assert preflight.status == 204
    assert "POST" in preflight.headers["Access-Control-Allow-Methods"]
    assert "Content-Type" in preflight.headers["Access-Control-Allow-Headers"]
    replies = [response_from(dial(site.port, post(body, origin))) for body in (VERSION, b"{")]
    for response in (preflight, *replies):
        assert response.headers["Access-Control-Allow-Origin"] == "*"


@pytest.mark.parametrize("is_chunked", [False, True])
def test_the_size_of_a_request_is_limited(adapter, dial, is_chunked):
    limit = 4 * SMALL
    with server_thread(adapter, request_max=limit) as port:
        for size, status in (limit, 200), (limit + 1, 413):
            body = VERSION.ljust(size)
            assert status_from(dial(port, chunked(body) if is_chunked else post(body))) == status


def test_the_largest_channel_entry_fits_in_a_request():
    encoded = len(b64encode(bytes(10 << 20))) * 4 // 3
    assert encoded + 100_000 < ServerSettings.request_max


def test_large_bodies_share_a_budget_that_small_ones_do_not_need(adapter, dial):
    large = VERSION.ljust(3 * SMALL)
    with server_thread(adapter, bodies_max=3 * SMALL) as port:

        def status_of(body):
            with dial(port, post(body)) as peer:
                return status_from(peer)

        declared = begin_upload(dial, port, 1 << 20)
        assert [status_of(large) for _ in range(3)] == [200] * 3
        declared.close()
        with ExitStack() as holders:
            for _ in repeat_until(lambda: status_of(large) == 503):
                holders.enter_context(begin_upload(dial, port, 1 << 20)).sendall(large)
            assert status_of(VERSION) == 200
        eventually(lambda: status_of(VERSION.ljust(4 * SMALL)) == 200)


@pytest.mark.parametrize("data", [b"", b"POST /api HTTP/1.1\r\nHo", post(VERSION)[:-1]], ids=len)
def test_a_client_that_does_not_finish_its_request_is_disconnected(adapter, dial, data):
    with server_thread(adapter, request_timeout=0.05) as port, suppress(ConnectionError):
        assert receive(dial(port, data)) == b""


def test_a_body_that_trickles_is_cut_off(adapter, dial):
    with server_thread(adapter, request_timeout=0.1) as port, pytest.raises(ConnectionError):
        peer = dial(port, head("Content-Length: 10000000"))
        eventually(lambda: peer.sendall(b" "))


def test_an_idle_connection_is_closed(adapter, dial):
    with server_thread(adapter, idle_timeout=0.05) as port:
        peer = dial(port, post(VERSION))
        assert status_from(peer) == 200
        assert receive(peer) == b""


def test_a_new_client_replaces_the_longest_idle_one(adapter, dial):
    with server_thread(adapter, connections_max=2) as port:
        first, second = dial(port), dial(port)
        for peer in (second, first):
            peer.sendall(post(VERSION))
            assert status_from(peer) == 200
        assert status_from(dial(port, post(VERSION))) == 200
        assert receive(second) == b""
        first.sendall(post(VERSION))
        assert status_from(first) == 200


def test_connections_have_tcp_keepalive(adapter, dial):
    def keepalive_of(each):
        times = {option: each.getsockopt(socket.IPPROTO_TCP, option) for option in KEEPALIVE}
        return each.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE) and times

    with server_thread(adapter) as port:
        assert status_from(dial(port, post(VERSION))) == 200
        found = sockets_at(f"127.0.0.1:{port}", keepalive_of)
    assert len(found) > 1 and all(each == KEEPALIVE for each in found)


@pytest.fixture
def synced(tmp_path):
    config = Config(
        tmp_path / "data", storage_mode="persistent", sync_writes=True, flush_interval=3600
    )
    with ColonyOSAdapter(config) as adapter:
        yield adapter


def test_a_busy_connection_is_never_replaced(synced, dial):
    with open_site(synced, connections_max=1) as site:
        with stalled_disk():
            busy = dial(site.port, post(site.user.envelope("submitfuncspec", spec=spec())))
            eventually(synced.count_waiting_processes)
            assert receive(dial(site.port)) == b""
        assert status_from(busy) == 200


def test_shutdown_gives_up_on_a_request_that_never_completes(adapter, dial):
    with server_thread(adapter, shutdown_timeout=0.01) as port:
        peer = begin_upload(dial, port, 10)
    wait_until_disconnected(peer)


def test_verbose_logs_a_line_per_request_without_its_content(adapter, dial, caplog):
    caplog.set_level(logging.INFO, "velocity.colonyos")
    with open_site(adapter, verbose=True) as site, closing(connect(site.port)) as client:
        client.call(site.user, "submitfuncspec", spec=spec(args=["secret"]))
        for type in ("getcolony", "secret"):
            with pytest.raises(ErrorReply):
                client.call(Identity(), type, colonyname=COLONY)
        response_from(dial(site.port, head(line="GET /a%0Ab?secret")))
    lines = [each.message for each in caplog.records if each.name == "velocity.colonyos"]
    assert [line.split()[:3] for line in lines[:3]] == [
        ["127.0.0.1", "submitfuncspecmsg", "200"],
        ["127.0.0.1", "getcolonymsg", "403"],
        ["127.0.0.1", "unknown", "403"],
    ]
    assert lines[3:] == [r"127.0.0.1 GET '/a\nb' 404"]
    assert "secret" not in caplog.text
