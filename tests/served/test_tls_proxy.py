"""A client with TLS behind a proxy that terminates it. The server takes it for a plain client."""

import socket
import socketserver
import ssl
from contextlib import closing, suppress

import pytest

import velocity
import velocity.aio
from support.certificates import Authority
from support.core_calls import READS, WRITES, fill, prepare
from support.serving import Raw
from support.threads import running
from support.waiting import DEADLINE, receive, run_async
from velocity.py.config.tls import endpoint_of


@pytest.fixture
def tls(tmp_path, tls_mode):
    return Authority(tmp_path / "certificates", "n1").tls("n1")


@pytest.fixture(params=["127.0.0.1:0", "unix:{}/velocity.sock"], ids=["tcp", "unix"])
def target(request, tmp_path):
    with velocity.open() as db, velocity.serve(db, request.param.format(tmp_path)) as server:
        fill(db)
        yield server.addresses[0]


@pytest.fixture
def proxy(tls, target):
    """The address of the proxy. The test fails if it receives anything but TLS records."""
    errors, endpoint = [], endpoint_of(tls, server=True)

    def forward(source, sink):
        with suppress(ConnectionError):
            try:
                while data := receive(source):
                    sink.sendall(data)
            except ssl.SSLError as error:
                errors.append(error)
        with suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)

    def relay(connected, *_):
        connected.settimeout(DEADLINE)
        client = endpoint.wrap_socket(connected)
        with Raw(target) as server, running(lambda: forward(server.socket, client)):
            forward(client, server.socket)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), relay) as listener:
        with running(lambda: listener.serve_forever(0.01)):
            yield f"127.0.0.1:{listener.server_address[1]}"
            listener.shutdown()
    assert errors == []


def test_calls_by_id_stay_encrypted_after_every_kind_of_call(proxy, tls):
    with velocity.connect(proxy, tls=tls, timeout=DEADLINE) as db:
        notes = db.create_collection("notes")
        prepare(db)
        for name, call in (READS | WRITES).items():
            assert call(db), name
            notes.put("a", {"text": name})
            assert notes["a"]["text"] == name


def test_with_asyncio(proxy, tls):
    async def main():
        async with velocity.aio.connect(proxy, tls=tls, timeout=DEADLINE) as db:
            users = db["users"]
            for version in (2, 3):
                assert (await users.find_one({"n": 1})).id == "u1"
                assert await users.put("u1", {"n": 1}) == version

    run_async(main())


def test_the_connection_has_no_descriptor(proxy, tls):
    with velocity.connect(proxy, tls=tls, timeout=DEADLINE) as db:
        with closing(db._backend.pool.take()) as connection:
            assert not hasattr(connection.socket, "fileno")
