"""A node with TLS rejects unauthorized peers, logs them, and keeps serving."""

import contextlib
import select
import socket
import ssl
from concurrent.futures import ThreadPoolExecutor

import velocity
from support.cluster.clusters import free_ports
from support.waiting import DEADLINE, accept, eventually, receive, wait_until_closed
from velocity import ClusterConfig, TLSConfig
from velocity.py.tools.cli import main

HOST = "127.0.0.1"


def relay(listener, port):
    """Proxy one connection, and return everything that its client sent."""
    sent = b""
    with (
        accept(listener) as client,
        socket.create_connection((HOST, port), timeout=DEADLINE) as server,
    ):
        while data := receive(source := select.select([client, server], [], [], DEADLINE)[0][0]):
            sent += data if source is client else b""
            (server if source is client else client).sendall(data)
    return sent


def send_raw(port, data, context=None):
    """Send the data, and wait until the node closes the connection."""
    with (
        contextlib.suppress(OSError),
        socket.create_connection((HOST, port), timeout=DEADLINE) as plain,
    ):
        with context.wrap_socket(plain, server_hostname=HOST) if context else plain as connected:
            connected.sendall(data)
            wait_until_closed(connected)


def test_unauthorized_connections_are_rejected_and_logged(tmp_path, caplog):
    for authority in ("ours", "theirs"):
        assert (
            main(["cluster", "init-certs", str(tmp_path / authority), f"n1={HOST}", f"n2={HOST}"])
            == 0
        )

    def tls(name, by="ours"):
        return TLSConfig(
            tmp_path / "ours/ca.pem", tmp_path / by / f"{name}.pem", tmp_path / by / f"{name}.key"
        )

    port, other = free_ports(2)
    address = f"{HOST}:{port}"
    with velocity.open(
        tmp_path / "n1", cluster=ClusterConfig("n1", address, tls=tls("n1")), timeout=60
    ) as db:
        db.create_collection("jobs", consistency="strong")
        with socket.create_server((HOST, 0)) as listener, ThreadPoolExecutor() as threads:
            recorded = threads.submit(relay, listener, port)
            with velocity.connect(
                f"{HOST}:{listener.getsockname()[1]}", tls=tls("n2"), timeout=60
            ) as client:
                client["jobs"].put("a", {})
        clients = {
            "replayed frames": (recorded.result(DEADLINE), None),
            "no certificate": (b"x", ssl.create_default_context(cafile=tmp_path / "ours/ca.pem")),
            "another authority": (b"x", tls("n2", "theirs").for_client()),
            "garbage": (b"\xff" * 100, tls("n2").for_client()),
        }
        for unauthorized in clients.values():
            caplog.clear()
            send_raw(port, *unauthorized)
            eventually(lambda: "connection closed: " in caplog.text)
        with velocity.open(
            tmp_path / "n2",
            cluster=ClusterConfig("n2", f"{HOST}:{other}", {"n1": address}, tls=tls("n2")),
        ):
            eventually(lambda: "'n2' is not a member of the cluster" in caplog.text)
        with velocity.connect(address, tls=tls("n2"), timeout=60) as client:
            assert client["jobs"].put("a", {}) == 2
