"""Channels with TLS support everything that plain ones do."""

import os
import socket
import ssl
from concurrent.futures import ThreadPoolExecutor

import pytest

from support.certificates import HOST, Authority
from support.waiting import DEADLINE
from velocity.py.config.tls import endpoint_of
from velocity.py.wire.frames import CALL, FramedSocket, framed


@pytest.fixture
def threads():
    with ThreadPoolExecutor() as threads:
        yield threads


@pytest.fixture
def connect(tmp_path, threads, tls_mode):
    """Return a function that connects a client's and a server's channel."""
    tls, channels = Authority(tmp_path, "n1").tls("n1"), []

    def connect(standard_client=False):
        near, far = socket.socketpair()
        near.settimeout(DEADLINE)
        far.settimeout(DEADLINE)
        server = threads.submit(endpoint_of(tls, server=True).wrap_socket, far)
        client = tls.for_client() if standard_client else endpoint_of(tls, server=False)
        channels.append(FramedSocket(client.wrap_socket(near, server_hostname=HOST)))
        channels.append(FramedSocket(server.result(DEADLINE)))
        return channels[-2:]

    yield connect
    for channel in channels:
        channel.close()


def test_both_sides_send_and_receive_at_the_same_time(connect, threads):
    payloads = [os.urandom(size) for size in (0, 1, 16384, 16385, 300_000, 3_000_000) * 2]

    def send(channel):
        for number, payload in enumerate(payloads):
            channel.send(number, CALL, payload)

    def receive(channel):
        return [channel.receive().payload for _ in payloads]

    channels = connect()
    sending = [threads.submit(send, each) for each in channels]
    receiving = [threads.submit(receive, each) for each in channels]
    assert [each.result(DEADLINE) == payloads for each in receiving] == [True, True]
    assert [each.result(DEADLINE) for each in sending] == [None, None]


@pytest.mark.parametrize("size", [100, 100_000, 900_000])
def test_the_remainder_of_a_partial_write_can_be_sent_with_later_frames(connect, threads, size):
    client, server = connect()
    payloads, rest = [], b""
    while not rest:
        payloads.append(os.urandom(size))
        rest = client.write_now(framed(1, CALL, payloads[-1]))
    assert client.write_now(rest) == rest
    payloads.append(b"last")
    received = threads.submit(lambda: [server.receive().payload for _ in payloads])
    client.write(rest + framed(1, CALL, b"last"))
    assert received.result(DEADLINE) == payloads


def test_a_timeout_loses_no_data(connect, threads):
    client, server = connect()
    client.socket.settimeout(0.01)
    with pytest.raises(TimeoutError):
        client.receive()
    payload = os.urandom(5_000_000)
    rest = memoryview(framed(1, CALL, payload))
    with pytest.raises(TimeoutError):
        while True:
            rest = rest[client.socket.send(rest) :]
    client.socket.settimeout(DEADLINE)
    received = threads.submit(server.receive)
    client.write(rest)
    assert received.result(DEADLINE).payload == payload


def test_data_before_close_notify_is_delivered(connect):
    client, server = connect(standard_client=True)
    client.send(1, CALL, b"goodbye")
    client.socket.setblocking(False)
    with pytest.raises(ssl.SSLWantReadError):
        client.socket.unwrap()
    assert server.receive().payload == b"goodbye"
    with pytest.raises(EOFError):
        server.receive()


def test_a_corrupt_record_is_an_error_after_the_data_before_it(connect):
    client, server = connect()
    client.send(1, CALL, b"intact")
    os.write(client.socket._socket.fileno(), b"\x17\x03\x03\x00\x20" + bytes(32))
    assert server.receive().payload == b"intact"
    with pytest.raises(ssl.SSLError):
        server.receive()


def test_peer_names_come_from_the_certificate(connect):
    assert [each.peer_names() for each in connect()] == [["n1"], ["n1"]]
    with socket.socket() as plain:
        assert FramedSocket(plain).peer_names() is None
