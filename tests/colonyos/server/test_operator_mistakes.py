"""The server's log explains a mistake that the client cannot be told about."""

import socket
from contextlib import suppress

import pytest

from support.certificates import Authority
from support.colonyos.programs import Server
from support.waiting import DEADLINE, receive


@pytest.mark.slow
def test_plain_http_on_the_https_port_is_logged(tmp_path):
    pytest.importorskip("cryptography")
    tls = Authority(tmp_path / "tls", "api").tls("api")
    with Server(tmp_path / "data", "--api-tls-cert", tls.cert, "--api-tls-key", tls.key) as server:
        with socket.create_connection(("127.0.0.1", server.port), DEADLINE) as peer:
            peer.sendall(b"POST /api HTTP/1.1\r\n\r\n")
            with suppress(ConnectionError):
                receive(peer)
        assert "a client sent plain HTTP, but this port requires HTTPS" in server.stop()
