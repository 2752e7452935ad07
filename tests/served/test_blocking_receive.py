"""The fast path waits in `recv`, which must neither outlast a timeout nor affect other calls."""

import os
import signal

import pytest

import velocity
from support.event_loop.obstacles import paused
from support.processes.serve import ServeProcess
from support.waiting import DEADLINE, eventually

pytestmark = pytest.mark.slow


@pytest.fixture(params=["tcp", "tls"])
def server(request, tmp_path):
    with ServeProcess(tmp_path, request.param) as server:
        yield server


def is_blocking(db) -> bool:
    (connection,) = db._backend.pool._idle
    if connection.native is None:
        pytest.skip("requires TLS in the core")
    return os.get_blocking(connection.native[0].fileno())


def write_until_blocking(db):
    items = db.create_collection("items")
    pairs = [(str(number), {"n": number}) for number in range(500)]

    def has_waited():
        items.put_many(pairs)
        return is_blocking(db)

    eventually(has_waited)
    return items


def test_other_calls_get_a_nonblocking_socket(server):
    with velocity.from_url(server.url, timeout=DEADLINE) as db:
        items = write_until_blocking(db)
        assert items.count({"n": 1}) == 1
        assert not is_blocking(db)


@pytest.mark.parametrize("size", [1, 12 << 20])
def test_a_write_to_a_paused_server_times_out(server, size):
    with velocity.from_url(server.url, timeout=2) as db:
        items = write_until_blocking(db)
        with pytest.raises(velocity.UnavailableError):
            paused(server.process.pid)(lambda: items.put("a", {"bytes": bytes(size)}))


def test_a_write_after_a_crash_is_sent_on_a_new_connection(server):
    with velocity.from_url(server.url, timeout=DEADLINE) as db:
        items = write_until_blocking(db)
        server.restart(signal.SIGKILL)
        assert items.put("a", {"n": 1}) == 1
