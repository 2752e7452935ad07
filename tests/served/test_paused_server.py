"""A write that failed while its server was paused is not applied when the server resumes."""

import signal

import pytest

import velocity
from support.event_loop.obstacles import paused
from support.processes.owner import Owner
from support.processes.serve import ServeProcess
from support.waiting import DEADLINE


@pytest.mark.slow
@pytest.mark.parametrize(("transport", "size"), [("tcp", 70_000), ("tls", 70_000), ("tls", 1)])
def test_a_write_is_discarded_if_its_client_has_hung_up(tmp_path, transport, size):
    def send_and_time_out():
        connection.send(9, call.kind, call.payload)
        connection.close()

    with (
        ServeProcess(tmp_path, transport) as server,
        velocity.from_url(server.url, timeout=DEADLINE) as db,
    ):
        items = db.create_collection("items")
        items.put("a", {"bytes": b"first"})
        call = items._documents.server_names[1].put("a", {"bytes": bytes(size)})
        connection = db._backend.pool.take()
        paused(server.process.pid)(send_and_time_out)
        items.put("a", {"bytes": b"newer"})
        server.restart(signal.SIGTERM)  # which completes the calls that have begun
        assert (items["a"].version, items["a"]["bytes"]) == (2, b"newer")


@pytest.mark.slow
def test_a_read_in_the_mailbox_of_a_paused_server_continues_on_another(tmp_path, monkeypatch):
    monkeypatch.setattr("velocity.py.client.pool.ATTEMPT_MIN", 3)  # for the healthy server
    with Owner(tmp_path / "data", share=True) as owner, velocity.open() as other:
        owner.do('db.create_collection("c").put("a", {"n": 1})')
        other.create_collection("c").put("a", {"n": 2})
        addresses = f"unix:{tmp_path}/data/velocity.sock", f"unix:{tmp_path}/other"
        with (
            velocity.connect(*addresses, timeout=DEADLINE) as db,
            velocity.serve(other, addresses[1]),
        ):
            c = db["c"]
            assert c["a"]["n"] == 1
            db._backend.pool.timeout = 0.1
            owner.pause()
            try:
                assert c["a"]["n"] == 2
            finally:
                owner.stop(signal.SIGKILL)
