"""Closing a handle ends the calls that are reconnecting in other threads."""

import socket
from concurrent.futures import ThreadPoolExecutor

import pytest

import velocity
from support.cluster.clusters import free_ports
from support.waiting import DEADLINE, accept


@pytest.mark.parametrize("closes_watch", [False, True])
def test_a_change_stream_stops_reconnecting(closes_watch):
    [port] = free_ports(1)
    with velocity.open() as owner, ThreadPoolExecutor() as threads:
        with velocity.serve(owner, f"127.0.0.1:{port}") as server:
            db = velocity.connect(*server.addresses, timeout=DEADLINE)
            watch = db.create_collection("users").watch()
        with watch, socket.create_server(("127.0.0.1", port)) as listener:
            waiting = threads.submit(watch.next, DEADLINE)
            with accept(listener):
                if closes_watch:
                    watch.close()
                db.close()
            if closes_watch:
                assert waiting.result(DEADLINE) is None
            else:
                assert isinstance(waiting.exception(DEADLINE), velocity.DatabaseClosedError)
