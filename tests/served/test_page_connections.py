"""Idle, slow and busy clients of the HTTP server do not lock out health checks."""

import http.client
import json
import os
import select
import socket
import ssl
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from urllib.parse import urlsplit

import pytest

import velocity
from support.console import TOKEN, console, fetch, request
from support.waiting import DEADLINE, receive
from velocity.py.tools.console import connections
from velocity.py.tools.console.server import PageServer
from velocity.py.wire.addresses import address_of

CERTIFICATES = os.path.join(os.path.dirname(__file__), "certificates")
SLOTS = 8
LARGE = (
    b"GET /documents?collection=large HTTP/1.1\r\nHost: localhost\r\n"
    b"Authorization: Bearer %s\r\n\r\n" % TOKEN.encode()
)
HEALTH = b"GET /health HTTP/1.1\r\nHost: localhost\r\n\r\n"


@pytest.fixture(scope="module")
def db():
    with velocity.open() as db:
        db.create_collection("large").put("a", {"text": "x" * 12_000_000})
        yield db


def client_of(page, stack, sent):
    client = stack.enter_context(socket.socket())
    client.settimeout(DEADLINE)
    client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    client.connect(("127.0.0.1", urlsplit(page.url).port))
    with suppress(ConnectionError):  # the server has rejected it
        client.sendall(sent)
    return client


def is_answered(client, request):
    """Uses a new thread, since CPython reports a broken pipe on a thread's next TLS socket too."""

    def ask():
        client.sendall(request)
        with http.client.HTTPResponse(client) as response:
            response.begin()
            return json.load(response)["ok"]

    with ThreadPoolExecutor(1) as pool, suppress(ConnectionError, ssl.SSLError):
        return pool.submit(ask).result(DEADLINE)
    return False


@pytest.mark.parametrize(
    ("secure", "sent"), [(False, b""), (False, HEALTH[:25]), (False, HEALTH), (True, HEALTH)]
)
def test_a_new_connection_replaces_an_idle_one(db, monkeypatch, secure, sent):
    monkeypatch.setattr(connections, "CONNECTIONS_MAX", SLOTS)
    certificate = (f"{CERTIFICATES}/node.pem", f"{CERTIFICATES}/node.key") if secure else None
    context = ssl.create_default_context(cafile=f"{CERTIFICATES}/ca.pem")
    with (
        PageServer(db, address_of("127.0.0.1:0"), None, certificate) as page,
        ExitStack() as opened,
    ):
        at = urlsplit(page.url)

        def connect():
            client = socket.create_connection((at.hostname, at.port), DEADLINE)
            return opened.enter_context(
                context.wrap_socket(client, server_hostname=at.hostname) if secure else client
            )

        clients = [connect() for _ in range(SLOTS)]
        for client in clients:
            if sent == HEALTH:
                assert is_answered(client, HEALTH)
            else:
                client.sendall(sent)
        assert is_answered(connect(), HEALTH)
        rest = HEALTH.removeprefix(sent) or HEALTH
        assert sum(is_answered(client, rest) for client in clients) == SLOTS - 1


def test_probes_are_answered_beside_more_connections_than_slots(db):
    starts = b"", HEALTH[:25], HEALTH, b"\x16\x03\x01" + bytes(range(256)) + b"\r\n\r\n"
    with console(db) as page, ExitStack() as stack:
        for n in range(2 * connections.CONNECTIONS_MAX):
            client_of(page, stack, starts[n % len(starts)])
        assert all(fetch(page.url, path)["ok"] for path in ("health", "livez", "readyz"))


@pytest.mark.slow
@pytest.mark.parametrize(("limit", "value"), [("CONNECTIONS_MAX", 2), ("UNSENT_MAX", 30_000_000)])
def test_a_client_that_does_not_read_is_disconnected(db, monkeypatch, limit, value):
    monkeypatch.setattr(connections, limit, value)
    with console(db) as page, ExitStack() as stack:
        stalled = []
        for _ in range(3):
            stalled.append(client_of(page, stack, LARGE))
            assert select.select(stalled[-1:], [], [], DEADLINE)[0]
        assert fetch(page.url, "health")["ok"]
        with http.client.HTTPResponse(stalled[0]) as response:
            response.begin()
            with pytest.raises((http.client.IncompleteRead, ConnectionError)):
                response.read()


def test_queries_leave_slots_for_probes(db):
    with console(db) as page, ExitStack() as stack:
        slots = page._server.queries
        for _ in range(connections.QUERIES_ADMITTED):
            stack.enter_context(slots._admitted)
        assert request(page.url, "count", collection="large") == (
            503,
            {"error": "too many queries"},
        )
        assert fetch(page.url, "health")["ok"]
        stack.close()
        assert fetch(page.url, "count", collection="large") == {"count": 1}


def test_the_headers_of_a_request_are_limited(db):
    line = b"X: " + b"x" * (connections.HEADERS_MAX // 2) + b"\r\n"
    with console(db) as page, ExitStack() as stack:
        client = client_of(page, stack, HEALTH[:-2] + 2 * line)
        assert receive(client).startswith(b"HTTP/1.1 431 ")
