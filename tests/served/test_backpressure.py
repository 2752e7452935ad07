"""Connections whose requests or replies pile up."""

import sys
import threading

import pytest

import velocity
from support.certificates import HOST, Authority
from support.cluster.clusters import free_ports
from support.processes.owner import Owner
from support.serving import Caller
from support.waiting import DEADLINE, eventually, receive, wait_until_set
from velocity.py.client.connection import RequestFailed
from velocity.py.rpc.session import HANDLERS
from velocity.py.server import clients
from velocity.py.wire.frames import CALL, RESULT, framed
from velocity.py.wire.values import encoded


@pytest.fixture
def blocked(tmp_path, monkeypatch, tls_mode):
    """A node, a connection whose first call blocks, and the event that releases that call."""
    tls, address = Authority(tmp_path / "tls", "n1").tls("n1"), f"{HOST}:{free_ports(1)[0]}"
    cluster, release = velocity.ClusterConfig("n1", address, tls=tls), threading.Event()
    with (
        velocity.open(tmp_path / "n1", cluster=cluster, timeout=DEADLINE) as db,
        velocity.connect(address, tls=tls, timeout=DEADLINE) as client,
    ):
        db.create_collection("items", consistency="strong")
        begun = threading.Event()
        monkeypatch.setitem(HANDLERS, "owner", lambda *_: begun.set() or wait_until_set(release))
        connection = client._backend.pool.take()
        connection.send(3, CALL, encoded({"method": "owner"}))
        wait_until_set(begun)
        yield db, connection, release
        release.set()


def send_puts(db, connection, count):
    """Return once the server has stopped reading them."""
    call = {"method": "put", "collection": ["items", db["items"]._wire_number]}
    payloads = (encoded({**call, "args": ["a", {"n": n}]}) for n in range(count))
    connection.write(b"".join(framed(4 + n, CALL, each) for n, each in enumerate(payloads)))
    eventually(lambda: db._backend.server._core.counts()[1] > 1020)


def test_a_node_runs_pipelined_writes_in_order(blocked):
    db, connection, release = blocked
    send_puts(db, connection, 1200)
    release.set()
    assert {connection.receive().kind for _ in range(1201)} == {RESULT}
    assert (db["items"]["a"].version, db["items"]["a"]["n"]) == (1200, 1199)


def test_a_node_discards_the_waiting_writes_of_a_client_that_has_hung_up(blocked):
    db, connection, release = blocked
    send_puts(db, connection, 1200)
    connection.close()
    eventually(lambda: db._backend.server.clients == 0)
    release.set()
    assert db["items"].put("a", {}) == 1


def test_a_close_after_a_failed_probe_overtakes_the_unsent_requests(blocked, monkeypatch, tls_mode):
    db, connection, release = blocked
    send_puts(db, connection, 1200)
    assert connection.write_now(framed(3, CALL, bytes(100_000)) * 300)
    monkeypatch.setattr(clients, "CLIENTS_MAX", 0)  # which fails the probe
    connection.probe.func.__self__.timeout = 0
    with pytest.raises(RequestFailed):
        connection.check_alive()
    connection.close()
    if tls_mode == "core":  # a blocked relay is polled only when a request is about to begin
        eventually(lambda: db._backend.server.clients == 0)
    release.set()
    eventually(lambda: db._backend.server.clients == 0)
    assert db["items"].put("a", {}) == 1


def test_a_node_runs_no_more_reads_than_its_client_receives(blocked):
    db, connection, release = blocked
    db["items"].put("a", {"data": bytes(1 << 20)})
    call = {"collection": ["items", db["items"]._wire_number]}
    get = encoded({"method": "find", **call})
    put = encoded({"method": "put", **call, "args": ["last", {}]})
    connection.write(framed(4, CALL, get) * 100 + framed(5, CALL, put))
    release.set()
    for position in range(102):
        assert connection.receive().kind == RESULT
        assert position > 30 or "last" not in db["items"]
    assert "last" in db["items"]


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="reads /proc")
def test_sent_replies_are_freed_while_others_are_waiting(tmp_path):
    address = f"unix:{tmp_path}/s"  # its small buffer keeps the output from draining
    with Owner(tmp_path) as owner:
        owner.do(f"""
db.create_collection("items").put("a", {{"data": bytes(100_000)}})
velocity.serve(db, {address!r})
size = lambda: int(open("/proc/self/statm").read().split()[1]) * __import__("mmap").PAGESIZE
before = size()
""")
        with velocity.connect(address, timeout=DEADLINE) as db:
            with Caller(address, db["items"]) as reader:
                call = reader.names.get("a")
                requests = framed(7, call.kind, call.payload) * 100
                reader.socket.sendall(requests)
                for _ in range(10):
                    reader.socket.sendall(requests)
                    for _ in range(100 * 100_000 // 200):  # slower than the server
                        assert receive(reader.socket, 200)
                    owner.do("assert size() - before < 20e6, size() - before")
