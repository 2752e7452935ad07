"""Clients and servers of releases before 0.4.0 are refused in the handshake."""

import socket
import struct
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager

import pytest

import velocity
from support.processes.owner import Owner
from support.serving import Raw
from support.waiting import DEADLINE, accept
from velocity.py.shared.owner import SOCKET
from velocity.py.wire.frames import CALL, ERROR, HELLO, WELCOME, FramedSocket, framed
from velocity.py.wire.values import decoded, encoded

pytestmark = pytest.mark.unsampled

# The HELLO of 0.3.0 is that of 0.4.0, so a server cannot refuse it.
OPTIONS = {"0.1.0": {}, "0.2.0": {"timeout": 30.0}}
FEATURES = {
    "0.1.0": "",
    "0.2.0": "edits limits mailbox_queries renames",
    "0.3.0": """
        batches edits first_match limits mailbox_calls page_levels placement queue_events
        queue_rules renames revalidation revisions summaries types unmet""",
}


@pytest.fixture(params=["tcp", "unix", "shared"])
def address(request, tmp_path):
    """The address of a server, or of the owner of a shared directory."""
    if request.param == "shared":
        with velocity.open(tmp_path, share=True):
            yield f"unix:{tmp_path / SOCKET}"
    else:
        listen = "127.0.0.1:0" if request.param == "tcp" else f"unix:{tmp_path}/s"
        with velocity.open() as db, velocity.serve(db, listen) as server:
            yield server.addresses[0]


@pytest.mark.parametrize("release", OPTIONS)
def test_an_old_client_is_refused(address, release):
    """Such a client raises `type(*args)`, and would retry after a ConnectionError."""
    with Raw(address) as raw:
        head = struct.pack("<8sHH16s", b"VELWIRE1", 1, 1, bytes(16))
        hello = framed(0, HELLO, head + encoded(OPTIONS[release]))
        raw.socket.sendall(
            hello + framed(3, CALL, encoded({"method": "_create_collection", "args": ["c"]}))
        )
        reply = raw.channel.receive()
        assert raw.read_all() == b""
    error = decoded(reply.payload)
    assert (reply.kind, error["type"]) == (ERROR, "ConfigError")
    assert error["attributes"]["code"] == "upgrade_required"
    assert "Upgrade the client to VelocityDB 0.4.0" in error["args"][0]
    with velocity.connect(address, timeout=DEADLINE) as db:
        assert db.list_collections() == []


@contextmanager
def refused_by_client(listener, release):
    """Welcome one client as that release does, and expect the block to raise the refusal."""
    about = {"instance": bytes(16), "pid": 1, "calls_only": False, "storage_mode": "hybrid"}
    if features := FEATURES[release].split():
        about |= {"version": release, "features": features}

    def welcome():
        with closing(FramedSocket(accept(listener))) as channel:
            assert channel.receive().kind == HELLO
            channel.send(0, WELCOME, struct.pack("<HH", 1, 0) + encoded(about))
            with pytest.raises(EOFError):
                channel.receive()

    with listener, ThreadPoolExecutor() as threads:
        served = threads.submit(welcome)
        with pytest.raises(velocity.ConfigError, match="Upgrade the server.* 0.4.0") as caught:
            yield
        served.result(DEADLINE)
    assert caught.value.code == "upgrade_required"


@pytest.mark.parametrize("release", FEATURES)
def test_an_old_server_is_refused_over_tcp(release):
    listener = socket.create_server(("127.0.0.1", 0))
    with refused_by_client(listener, release):
        velocity.connect(f"127.0.0.1:{listener.getsockname()[1]}", timeout=DEADLINE)


@pytest.mark.parametrize("release", FEATURES)
def test_an_old_server_is_refused_over_a_unix_socket(tmp_path, release):
    listener = socket.create_server(str(tmp_path / "s"), family=socket.AF_UNIX)
    with refused_by_client(listener, release):
        velocity.connect(f"unix:{tmp_path}/s", timeout=DEADLINE)


def test_an_old_owner_is_refused(tmp_path):
    with Owner(tmp_path):  # which holds the lock
        listener = socket.create_server(str(tmp_path / SOCKET), family=socket.AF_UNIX)
        with refused_by_client(listener, "0.3.0"):
            velocity.open(tmp_path, share=True, timeout=DEADLINE)
