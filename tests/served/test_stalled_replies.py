"""A client that stops reading never receives a reply with parts of another one."""

from __future__ import annotations

import contextlib
import socket

import pytest

from support.waiting import DEADLINE
from velocity.py.server.connection import ClientConnection
from velocity.py.wire.frames import FRAGMENT_SIZE, RESULT, Channel

REPLY = bytes(FRAGMENT_SIZE)  # larger than the socket's buffer


def send_deferred(server):
    assert server.defer_reply()
    server.queue_reply(3, RESULT, REPLY)
    server.flush()
    assert server.wait_for_deferred(DEADLINE)


def send_directly(server):
    with pytest.raises(TimeoutError):
        server.send(3, RESULT, REPLY)


def send_buffered(server):
    with pytest.raises(TimeoutError):
        server.buffer_reply(3, RESULT, REPLY)


@pytest.mark.parametrize("send", [send_deferred, send_directly, send_buffered])
def test_a_partly_sent_reply_ends_the_connection(send):
    near, far = socket.socketpair()
    near.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4096)
    near.settimeout(0.05)
    far.settimeout(DEADLINE)
    with (
        contextlib.closing(ClientConnection(near, bool)) as server,
        contextlib.closing(Channel(far)) as client,
    ):
        send(server)
        with pytest.raises(EOFError):
            client.receive()
        with pytest.raises(BrokenPipeError):
            server.send(4, RESULT, b"next")
