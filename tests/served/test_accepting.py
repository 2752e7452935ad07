"""How the server accepts connections, and what it does with those that it must not keep."""

import contextlib
import logging
import resource
import socket
import time
from operator import methodcaller

import pytest

import velocity
from support.access import issue_certificates
from support.cluster.clusters import Cluster
from support.processes.children import run_in_fork
from support.sockets import sockets_at
from support.waiting import DEADLINE, attempts, eventually, wait_until_closed
from velocity.py.rpc.deadline import bounded
from velocity.py.rpc.session import HANDLERS
from velocity.py.server import clients, rejections, serving
from velocity.py.wire.addresses import address_of
from velocity.py.wire.tcp import KEEPALIVE


@pytest.fixture(scope="module")
def tls(tmp_path_factory):
    return issue_certificates(tmp_path_factory.mktemp("tls"), "server")["server"]


class Served(contextlib.ExitStack):
    def __init__(self, tls, **options):
        super().__init__()
        self._tls, db = tls, self.enter_context(velocity.open())
        self.server = serving.Server(db, [address_of("127.0.0.1:0")], tls, **options)
        self.address = address_of(*self.server.addresses)
        self.target = self.address.host, self.address.port

    def connect(self, timeout=DEADLINE):
        client = velocity.connect(self.address.text, tls=self._tls, timeout=timeout)
        return self.enter_context(client)

    def open_socket(self):
        return self.enter_context(socket.create_connection(self.target, DEADLINE))


def test_connections_have_keepalive_and_survive_a_close_in_a_fork(tls, tls_mode):
    with Served(tls) as served:
        client = served.connect()
        before = sockets_at(served.address.text, socket.socket.getpeername)

        def values_of(level, option):
            return sockets_at(served.address.text, methodcaller("getsockopt", level, option))

        assert all(values_of(socket.SOL_SOCKET, socket.SO_KEEPALIVE))
        for option, value in KEEPALIVE.items():
            assert values_of(socket.IPPROTO_TCP, option) == [value] * 2

        def in_child():
            assert sockets_at(served.address.text) == []
            served.server.close()

        assert run_in_fork(in_child) == ""
        assert client.list_collections() == []
        assert sockets_at(served.address.text, socket.socket.getpeername) == before


def test_a_handshake_that_trickles_is_closed_at_the_deadline(tls, tls_mode, monkeypatch, caplog):
    monkeypatch.setattr(serving, "HANDSHAKE_TIMEOUT", 0.2)
    with Served(tls, stall_timeout=3600) as served:
        slow = served.open_socket()
        slow.sendall(b"\x16\x03\x01\x3f\xff")  # the header of a large TLS record
        with contextlib.suppress(ConnectionError):
            for _ in attempts(lambda: "the connection is still open"):
                slow.sendall(b"\1")
                time.sleep(0.02)
        eventually(lambda: "no handshake for" in caplog.text)


def test_idle_sockets_cannot_lock_out_a_client(tls, tls_mode, monkeypatch):
    monkeypatch.setattr(serving, "HANDSHAKE_TIMEOUT", 3600)
    monkeypatch.setattr(serving, "connection_limits", lambda relayed: (100, 3))
    with Served(tls, stall_timeout=3600) as served:
        idle = [served.open_socket() for _ in range(3)]
        assert served.connect().list_collections() == []
        wait_until_closed(idle[0])


def test_accepting_pauses_and_resumes_when_descriptors_run_out(caplog):
    def in_child():
        with Served(None) as served, socket.socket() as waiting:
            limits = resource.getrlimit(resource.RLIMIT_NOFILE)
            resource.setrlimit(resource.RLIMIT_NOFILE, (3, limits[1]))
            start = time.time()
            waiting.connect(served.target)
            eventually(lambda: len(caplog.records) >= 3)
            resource.setrlimit(resource.RLIMIT_NOFILE, limits)
            first, _, third = caplog.records[:3]
            assert "cannot accept connections" in first.message
            assert third.created - start >= 0.2
            assert served.connect().list_collections() == []

    assert run_in_fork(in_child) == ""


def test_the_client_limit_leaves_descriptors_for_files_and_nodes():
    def in_child():
        hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (1024, hard))
        assert clients.connection_limits(relayed=False) == (768, 64)

    assert run_in_fork(in_child) == ""


def test_failed_handshakes_are_logged_at_a_limited_rate(tls, tls_mode, monkeypatch, caplog):
    monkeypatch.setattr(rejections, "PERIOD", 3600)
    with Served(tls) as served, caplog.at_level(logging.WARNING, "velocity"):
        for _ in range(rejections.REPEATS_MAX + 7):
            with served.open_socket() as plain, contextlib.suppress(ConnectionError):
                plain.sendall(b"GET / HTTP/1.1\r\n\r\n")
                wait_until_closed(plain)
        eventually(lambda: served.server._clients.rejections._suppressed == 7)
        assert len(caplog.records) == rejections.REPEATS_MAX
        served.server._clients.rejections._period_end = 0
        served.connect()  # wakes the thread, which waits for the former end
        eventually(lambda: "7 more connections failed or were rejected" in caplog.text)


def test_the_clients_timeout_bounds_the_waits_of_its_calls(tmp_path, monkeypatch):
    monkeypatch.setitem(HANDLERS, "owner", lambda *_: [bounded(1), bounded(1000)])
    with Cluster(tmp_path, 1) as cluster, contextlib.ExitStack() as stack:
        first, second = (
            stack.enter_context(velocity.connect(cluster.addresses["n1"], timeout=each))
            for each in (100, 200)
        )
        for _ in range(3):  # they share the server's threads
            assert first._backend.call("owner") == [1, 99.75]
            assert second._backend.call("owner") == [1, 199.75]
    assert bounded(1000) == 1000
