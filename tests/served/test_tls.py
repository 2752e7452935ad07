"""TLS: both sides show a certificate, and refuse those of strangers."""

from __future__ import annotations

import contextlib
import socket
from pathlib import Path

import pytest

import velocity
from support.waiting import wait_until_closed
from velocity import ConfigError, TLSConfig, UnavailableError
from velocity.py.server.sockets import Listener
from velocity.py.server.threads import ThreadServer
from velocity.py.wire.addresses import address_of

FILES = Path(__file__).parent / "certificates"


def certificates(name, ca="ca", **more):
    return TLSConfig(FILES / f"{ca}.pem", FILES / f"{name}.pem", FILES / f"{name}.key", **more)


@contextlib.contextmanager
def serving(name):
    with velocity.open() as db:
        db.create_collection("users").put("a", {"n": 1})
        listener = Listener(address_of("127.0.0.1:0")).socket
        server = ThreadServer(db, listener, certificates(name))
        yield f"127.0.0.1:{listener.getsockname()[1]}"
        server.close()


def test_those_who_know_each_other():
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
    ids=["client of strangers", "server is a stranger", "both", "another host's", "without"],
)
def test_strangers_are_refused_and_others_served(server, tls):
    with serving(server) as address:
        with pytest.raises(UnavailableError, match=address) as refused:
            velocity.connect(address, tls=tls, timeout=0)
        assert refused.value.outcome == "not-applied"
        known = certificates(server, "stranger-ca" if server == "stranger" else "ca", check_hostname=False)
        if server != "stranger":
            with velocity.connect(address, tls=known) as remote:
                assert remote.list_collections() == ["users"]


def test_a_name_need_not_be_checked():
    with serving("elsewhere") as address:
        with velocity.connect(address, tls=certificates("node", check_hostname=False)) as remote:
            assert "users" in remote


def test_who_speaks_no_tls_is_dropped():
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
        (lambda: TLSConfig("none.pem", FILES / "node.pem", FILES / "node.key"), "ca: none.pem: No such file"),
        (lambda: TLSConfig(FILES / "ca.pem", "none.pem", FILES / "node.key"), "cert: none.pem: No such file"),
        (lambda: TLSConfig(FILES / "ca.pem", FILES / "node.pem", FILES / "stranger.key"), "key: .*not the key"),
        (lambda: TLSConfig(__file__, FILES / "node.pem", FILES / "node.key"), "ca: .*PEM"),
        (lambda: TLSConfig(5, "b", "c"), "tls: ca: 5"),
        (lambda: "node.pem", "wants a TLSConfig"),
    ],
)
def test_files_that_cannot_be(tls, message):
    with pytest.raises(ConfigError, match=message):
        velocity.connect("127.0.0.1:1", tls=tls(), timeout=0)


@pytest.mark.parametrize("text", ["10.0.0.1:1", "[2001:db8::1]:1", "0.0.0.0:1", "db.example:1"])
def test_beyond_this_machine_there_is_no_plain_text(text):
    """Asked of the address alone: nothing is sent anywhere."""
    with pytest.raises(ConfigError, match="beyond this machine.*TLSConfig"):
        address_of(text).refuse_open(None, insecure=False)
    address_of(text).refuse_open(None, insecure=True)
    address_of(text).refuse_open(certificates("node"), insecure=False)


@pytest.mark.parametrize("text", ["127.0.0.1:1", "[::1]:1", "localhost:1", "unix:a/b"])
def test_within_this_machine_there_is(text):
    address_of(text).refuse_open(None, insecure=False)
