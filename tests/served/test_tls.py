"""Mutual TLS: both sides present a certificate and reject untrusted ones."""

import contextlib
import socket
from pathlib import Path

import pytest

import velocity
from support.cluster.clusters import free_ports
from support.processes.children import run_in_fork
from support.processes.owner import Owner
from support.sockets import sockets_at
from support.waiting import wait_until_closed
from velocity import ConfigError, TLSConfig, UnavailableError
from velocity.py.wire.addresses import address_of
from velocity.py.wire.frames import ERROR
from velocity.py.wire.handshake import STOP_NOTICE

pytestmark = pytest.mark.usefixtures("tls_mode")

FILES = Path(__file__).parent / "certificates"


def certificates(name, ca="ca", **more):
    return TLSConfig(FILES / f"{ca}.pem", FILES / f"{name}.pem", FILES / f"{name}.key", **more)


@contextlib.contextmanager
def serving(name):
    with velocity.open() as db:
        db.create_collection("users").put("a", {"n": 1})
        yield velocity.serve(db, "127.0.0.1:0", tls=certificates(name)).addresses[0]


def test_trusted_client_and_server_connect():
    with serving("node") as address, velocity.connect(address, tls=certificates("node")) as remote:
        users = remote["users"]
        assert users.get("a").fields == {"n": 1}
        large = {"x": "y" * 3_000_000}
        users.put("b", large)
        assert users["b"].fields == large


@pytest.mark.parametrize(
    ("server", "tls"),
    [
        ("node", certificates("stranger")),
        ("node", certificates("node", ca="stranger-ca")),
        ("stranger", certificates("node")),
        ("elsewhere", certificates("node")),
        ("node", None),
    ],
    ids=["untrusted client", "untrusted ca", "untrusted server", "wrong host", "no tls"],
)
def test_untrusted_peers_are_rejected_and_others_served(server, tls):
    with serving(server) as address:
        with pytest.raises(UnavailableError, match=address) as refused:
            velocity.connect(address, tls=tls, timeout=0)
        assert refused.value.outcome == "not-applied"
        known = certificates(
            server, "stranger-ca" if server == "stranger" else "ca", check_hostname=False
        )
        if server != "stranger":
            with velocity.connect(address, tls=known) as remote:
                assert remote.list_collections() == ["users"]


def test_hostname_check_can_be_disabled():
    with serving("elsewhere") as address:
        with velocity.connect(address, tls=certificates("node", check_hostname=False)) as remote:
            assert "users" in remote


def test_plaintext_client_is_disconnected():
    with serving("node") as address:
        host, port = address.split(":")
        with socket.create_connection((host, int(port)), 10) as plain:
            plain.sendall(b"GET / HTTP/1.1\r\n\r\n")
            with contextlib.suppress(ConnectionError):
                wait_until_closed(plain)
        with velocity.connect(address, tls=certificates("node")) as remote:
            assert "users" in remote


@pytest.mark.parametrize(
    ("tls", "message"),
    [
        (
            lambda: TLSConfig("none.pem", FILES / "node.pem", FILES / "node.key"),
            "tls.ca: cannot read none.pem: No such file",
        ),
        (
            lambda: TLSConfig(FILES / "ca.pem", "none.pem", FILES / "node.key"),
            "tls.cert: cannot read none.pem: No such file",
        ),
        (
            lambda: TLSConfig(FILES / "ca.pem", FILES / "node.pem", FILES / "stranger.key"),
            "key: .*is not the private key of tls.cert",
        ),
        (lambda: TLSConfig(__file__, FILES / "node.pem", FILES / "node.key"), "ca: .*PEM"),
        (lambda: TLSConfig(5, "b", "c"), "tls.ca.* 5"),
        (lambda: "node.pem", "tls must be a TLSConfig or None, got str"),
    ],
)
def test_invalid_tls_settings_are_rejected(tls, message):
    with pytest.raises(ConfigError, match=message):
        velocity.connect("127.0.0.1:1", tls=tls(), timeout=0)


@pytest.mark.parametrize("text", ["10.0.0.1:1", "[2001:db8::1]:1", "0.0.0.0:1", "db.example:1"])
def test_non_loopback_address_requires_tls(text):
    """Only the address is checked. Nothing is sent anywhere."""
    with pytest.raises(ConfigError, match="is not a loopback address.*TLSConfig"):
        address_of(text).require_tls(None, insecure=False)
    address_of(text).require_tls(None, insecure=True)
    address_of(text).require_tls(certificates("node"), insecure=False)


@pytest.mark.parametrize("text", ["127.0.0.1:1", "[::1]:1", "localhost:1", "unix:a/b"])
def test_local_address_does_not_require_tls(text):
    address_of(text).require_tls(None, insecure=False)


def test_a_stopping_server_sends_its_notice():
    """Without it, a write that arrives just then has an unknown outcome."""
    with serving("node") as address:
        remote = velocity.connect(address, tls=certificates("node"))
        (connection,) = remote._backend.pool._idle
    with remote:
        assert connection.receive() == (0, ERROR, STOP_NOTICE)


def test_a_fork_does_not_keep_the_port():
    with (
        velocity.open() as db,
        velocity.serve(db, "127.0.0.1:0", tls=certificates("node")) as server,
    ):
        with velocity.connect(*server.addresses, tls=certificates("node")) as remote:

            def child():
                assert sockets_at(*server.addresses) == []

            assert len(sockets_at(*server.addresses)) == 2
            assert run_in_fork(child) == ""
            assert remote.list_collections() == []


def test_a_write_is_not_sent_over_a_connection_that_was_lost_while_idle(tmp_path):
    (port,), tls = free_ports(1), certificates("node")
    with Owner(tmp_path / "data") as owner:
        owner.do(
            f"db.create_collection('c'); velocity.serve(db, '127.0.0.1:{port}', tls=velocity.TLSConfig(*{tuple(map(str, (tls.ca, tls.cert, tls.key)))}))"
        )
        remote = velocity.connect(f"127.0.0.1:{port}", tls=tls)
        c = remote["c"]
        c.put("a", {})
    with (
        remote,
        velocity.open(tmp_path / "data") as db,
        velocity.serve(db, f"127.0.0.1:{port}", tls=tls),
    ):
        assert c.put("a", {}) == 2


@pytest.mark.parametrize(
    ("server", "tls", "advice"),
    [
        ("node", None, "The server may require TLS"),
        ("elsewhere", certificates("node"), "not valid for this host.*the certificate lists"),
        ("node", certificates("node", ca="stranger-ca"), "not trusted.*Use the CA that issued"),
        # The reset of the connection can overtake the server's alert.
        ("node", certificates("stranger"), "CA that the server trusts|trusts the CA of the client"),
    ],
)
def test_each_mistake_has_its_own_advice(server, tls, advice):
    with serving(server) as address, pytest.raises(UnavailableError, match=advice) as failed:
        velocity.connect(address, tls=tls, timeout=1)
    assert "_ssl.c" not in str(failed.value) and "velocity serve" not in str(failed.value)


def test_advice_for_a_server_without_tls():
    with (
        velocity.open() as db,
        velocity.serve(db, "127.0.0.1:0") as server,
        pytest.raises(UnavailableError, match="does not use TLS|that the server uses TLS"),
    ):
        velocity.connect(*server.addresses, tls=certificates("node"), timeout=1)
