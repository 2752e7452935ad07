"""How the thread server accepts connections, and what it does with those that it must not keep."""

from __future__ import annotations

import contextlib
import logging
import resource
import socket
import time

import pytest

import velocity
from support.access import issue_certificates
from support.processes.children import run_in_fork
from support.waiting import DEADLINE, attempts, eventually, wait_until_closed
from velocity.py.rpc.deadline import bounded
from velocity.py.server import acceptor, rejections
from velocity.py.server.sockets import Listener
from velocity.py.server.threads import ThreadServer
from velocity.py.wire.addresses import address_of


@pytest.fixture(scope="module")
def tls(tmp_path_factory):
    return issue_certificates(tmp_path_factory.mktemp("tls"), "server")["server"]


class Served(contextlib.ExitStack):
    def __init__(self, tls, **options):
        super().__init__()
        self._tls, self._listener = tls, Listener(address_of("127.0.0.1:0"))
        db = self.enter_context(velocity.open())
        self.server = ThreadServer(db, self._listener.socket, tls, **options)
        self.callback(self.server.close)

    def connect(self, timeout=DEADLINE):
        client = velocity.connect(self._listener.text, tls=self._tls, timeout=timeout)
        return self.enter_context(client)

    def open_socket(self):
        address = self._listener.socket.getsockname()
        return self.enter_context(socket.create_connection(address, DEADLINE))


def test_connections_have_keepalive_and_survive_a_close_in_a_fork(tls):
    with Served(tls) as served:
        client = served.connect()
        (connection,) = served.server._connections
        assert connection.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE)

        def in_child():
            assert connection.fileno() == -1
            served.server.close()

        assert run_in_fork(in_child) == ""
        assert client.list_collections() == []
        assert list(served.server._connections) == [connection]


def test_a_handshake_that_trickles_is_closed_at_the_deadline(tls, monkeypatch, caplog):
    monkeypatch.setattr(acceptor, "HANDSHAKE_TIMEOUT", 0.2)
    with Served(tls, stall_timeout=3600) as served:
        slow = served.open_socket()
        slow.sendall(b"\x16\x03\x01\x3f\xff")  # the header of a large TLS record
        with contextlib.suppress(ConnectionError):
            for _ in attempts(lambda: "the connection is still open"):
                slow.sendall(b"\1")
                time.sleep(0.02)
        eventually(lambda: "the handshake timed out" in caplog.text)


def test_idle_sockets_cannot_lock_out_a_client(tls, monkeypatch):
    monkeypatch.setattr(acceptor, "HANDSHAKE_TIMEOUT", 3600)
    monkeypatch.setattr(acceptor, "HANDSHAKES_MAX", 3)
    with Served(tls, stall_timeout=3600) as served:
        idle = [served.open_socket() for _ in range(3)]
        assert served.connect().list_collections() == []
        wait_until_closed(idle[0])


def test_accepting_pauses_and_resumes_when_descriptors_run_out(caplog):
    def in_child():
        with Served(None) as served, socket.socket() as waiting:
            limits = resource.getrlimit(resource.RLIMIT_NOFILE)
            resource.setrlimit(resource.RLIMIT_NOFILE, (3, limits[1]))
            waiting.connect(served._listener.socket.getsockname())
            eventually(lambda: len(caplog.records) >= 3)
            resource.setrlimit(resource.RLIMIT_NOFILE, limits)
            first, _, third = caplog.records[:3]
            assert "cannot accept connections" in first.message
            assert third.created - first.created >= acceptor.BACKOFF
            assert served.connect().list_collections() == []

    assert run_in_fork(in_child) == ""


def test_the_client_limit_leaves_descriptors_for_files_and_nodes():
    def in_child():
        hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (1024, hard))
        assert acceptor.clients_max() == 768

    assert run_in_fork(in_child) == ""


def test_failed_handshakes_are_logged_at_a_limited_rate(tls, monkeypatch, caplog):
    monkeypatch.setattr(rejections, "PERIOD", 3600)
    with Served(tls) as served, caplog.at_level(logging.WARNING, "velocity"):
        for _ in range(rejections.REPEATS_MAX + 7):
            with served.open_socket() as plain, contextlib.suppress(ConnectionError):
                plain.sendall(b"GET / HTTP/1.1\r\n\r\n")
                wait_until_closed(plain)
        eventually(lambda: served.server._rejections._suppressed == 7)
        assert len(caplog.records) == rejections.REPEATS_MAX
        served.server._rejections._period_end = 0
        eventually(lambda: "7 more connections failed or were rejected" in caplog.text)


def test_the_clients_timeout_bounds_the_waits_of_its_calls():
    with Served(
        None, execute=lambda *_: [bounded(1), bounded(1000)], cluster_id=lambda: 7
    ) as served:
        client = served.connect(timeout=100)
        assert client._backend.call("owner") == [1, 99.75]
        assert served.connect(timeout=200)._backend.call("owner") == [1, 199.75]
        with contextlib.closing(client._backend.pool.take()) as connection:
            assert connection.server_info.cluster == 7
    assert bounded(1000) == 1000
