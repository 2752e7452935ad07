"""Both drivers of a pipeline draw the same conclusions from what a server sends."""

import asyncio
import socket

import pytest

from support.waiting import DEADLINE, run_async
from velocity.py.client.connection import Connection
from velocity.py.client.loop_connection import LoopConnection
from velocity.py.client.multiplexer import ThreadConnection
from velocity.py.client.pipeline import Pipeline
from velocity.py.client.retry import Failure, Sharing
from velocity.py.client.server_info import ServerInfo
from velocity.py.wire.frames import CALL, ERROR, FRAGMENT_SIZE, RESULT, framed
from velocity.py.wire.handshake import STOP_NOTICE

LOST, SAFE = Failure.DISCONNECTED, Failure.NOT_EXECUTED
FIRST, SECOND = framed(3, RESULT, b"1"), framed(4, RESULT, b"2")
NOTICE, REJECTION = framed(0, ERROR, STOP_NOTICE), framed(4, ERROR, STOP_NOTICE)


@pytest.fixture
def ends():
    """A client's connection, and the server's socket."""
    ours, theirs = socket.socketpair()
    with ours, theirs:
        connection = Connection(ours, "peer", int)
        connection.establish(ServerInfo(), DEADLINE)
        yield connection, theirs


def outcomes(requests):
    return [each.reply or each.failure for each in requests]


def respond(server, frames):
    requests = Connection(server, "client", int)
    server.settimeout(DEADLINE)
    assert [requests.receive().request for _ in range(2)] == [3, 4]
    server.sendall(frames)
    server.close()


def in_threads(connection, server, frames):
    driver = ThreadConnection(connection)
    requests = [driver.begin(CALL, b"") for _ in range(2)]
    respond(server, frames)

    async def main():
        waits = [asyncio.to_thread(driver._callers.wait, r.waiter, DEADLINE) for r in requests]
        assert all(await asyncio.gather(*waits))

    run_async(main())
    return outcomes(requests)


async def send(driver, payload=b""):
    request = driver.begin(CALL, payload)
    await request.waiter
    return request


def on_a_loop(connection, server, frames, sharing=Sharing.MULTIPLEXED):
    async def main():
        driver = LoopConnection(connection, sharing, asyncio.get_running_loop())
        responding = asyncio.to_thread(respond, server, frames)
        *requests, _ = await asyncio.gather(send(driver), send(driver), responding)
        driver.close()
        assert (await send(driver)).failure is SAFE
        return outcomes(requests)

    return run_async(main())


@pytest.mark.parametrize("drive", [in_threads, on_a_loop])
@pytest.mark.parametrize(
    ("frames", "expected"),
    [
        pytest.param(SECOND + FIRST, [b"1", b"2"], id="any order"),
        pytest.param(SECOND + FIRST[:-1], [LOST, b"2"], id="truncated"),
        pytest.param(NOTICE, [LOST, LOST], id="early notice"),
        pytest.param(NOTICE + REJECTION + FIRST, [b"1", SAFE], id="shutdown"),
        pytest.param(REJECTION, [LOST, SAFE], id="rejection"),
        pytest.param(FIRST + FIRST + SECOND, [b"1", LOST], id="unknown id"),
    ],
)
def test_a_multiplexed_connection(ends, drive, frames, expected):
    assert drive(*ends, frames) == expected


@pytest.mark.parametrize(
    ("notice", "expected"), [(NOTICE, SAFE), (framed(0, ERROR, b""), LOST)], ids=["stop", "other"]
)
def test_a_notice_on_a_pipelined_connection(ends, notice, expected):
    assert on_a_loop(*ends, SECOND + notice, Sharing.PIPELINED) == [expected, b"2"]


@pytest.mark.parametrize(("encrypted", "second"), [(False, SAFE), (True, LOST)])
def test_a_request_is_unsent_only_if_its_last_byte_cannot_have_arrived(ends, encrypted, second):
    async def main():
        driver = LoopConnection(ends[0], Sharing.PIPELINED, asyncio.get_running_loop())
        ends[0].encrypted = encrypted
        sizes = 0, FRAGMENT_SIZE, 0  # the second exceeds the socket's buffer
        requests = [driver.begin(CALL, bytes(size)) for size in sizes]
        await asyncio.sleep(0)
        driver.close()
        assert outcomes(requests) == [LOST, second, SAFE]

    run_async(main())


def test_nothing_is_sent_after_a_notice(ends):
    pipeline = Pipeline(ends[0], Sharing.MULTIPLEXED)
    pipeline._flush_due = True
    request = pipeline.begin(CALL, b"")
    pipeline.feed(NOTICE, [])
    assert not pipeline.take_frames() and pipeline.is_drained
    assert pipeline.lose(LOST, "") == [request.waiter] and request.failure is SAFE
