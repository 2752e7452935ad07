"""A write that failed while its server was paused is not applied when the server resumes."""

from __future__ import annotations

import signal

import pytest

import velocity
from support.event_loop.obstacles import paused
from support.processes.serve import ServeProcess
from support.waiting import DEADLINE


@pytest.mark.slow
@pytest.mark.parametrize("transport", ["tcp", "tls"])
def test_a_write_is_discarded_if_its_client_has_hung_up(tmp_path, transport):
    def send_and_time_out():
        connection.send(9, call.kind, call.payload)
        connection.close()

    with (
        ServeProcess(tmp_path, transport) as server,
        velocity.from_url(server.url, timeout=DEADLINE) as db,
    ):
        items = db.create_collection("items")
        items.put("a", {"bytes": b"first"})
        call = items._documents.server_names[1].put("a", {"bytes": bytes(70_000)})
        connection = db._backend.pool.take()
        paused(server.process.pid)(send_and_time_out)
        items.put("a", {"bytes": b"newer"})
        server.restart(signal.SIGTERM)  # which completes the calls that have begun
        assert (items["a"].version, items["a"]["bytes"]) == (2, b"newer")
