"""Watches that wait for changes occupy none of the server's threads for calls."""

from contextlib import ExitStack

import pytest

import velocity
from support.serving import Raw
from support.waiting import DEADLINE, eventually
from velocity.py.client.fast_path import result_of
from velocity.py.server import serving
from velocity.py.wire.frames import CALL
from velocity.py.wire.values import encoded


class Watcher(Raw):
    """Sends the requests of a watch as the clients of every release do."""

    def __init__(self, address, collection, filter=None):
        super().__init__(address)
        self.greet()
        self.collection, self.filter = [collection.name, collection._number], filter
        self.position = None
        self.request(0.0)
        assert self.changes() == []

    def request(self, seconds=DEADLINE * 2):
        args = [self.filter, self.position, seconds]
        call = {"method": "_changes", "collection": self.collection, "args": args}
        self.send(3, CALL, encoded(call))

    def changes(self):
        events, _, self.position = result_of(self.channel.receive())
        return [event.id for event in events]


@pytest.fixture(params=["memory-only", "persistent", "synced"])
def database(request, tmp_path, monkeypatch):
    """A served database with one thread for calls, whose watches wait beyond the test's end."""
    monkeypatch.setattr(serving, "THREADS_MAX", 2)
    monkeypatch.setattr("velocity.py.rpc.watches.WAIT_MAX", DEADLINE * 2)
    path = ":memory:" if request.param == "memory-only" else tmp_path / "data"
    with (
        velocity.open(path, sync_writes=request.param == "synced") as db,
        velocity.serve(db, f"unix:{tmp_path}/s") as server,
    ):
        db.create_collection("a")
        db.create_collection("b")
        yield db, server


def waiting(server):
    feeds = list(server._idle_watches._feeds.values())
    return sum(len(group) for each in feeds for group in list(each._groups.values()))


def test_calls_are_answered_while_many_watches_wait(database):
    db, server = database
    with ExitStack() as stack:
        watchers = [
            stack.enter_context(Watcher(*server.addresses, db[name], filter))
            for name, filter in [("a", None), ("a", {"n": 2}), ("b", None)] * 10
        ]
        for watcher in watchers:
            watcher.request()
        eventually(lambda: waiting(server) == 30)
        with velocity.connect(*server.addresses, timeout=DEADLINE) as client:
            assert client["a"].count({"n": 1}) == 0
            client["a"].put("first", {"n": 1})
        assert [each.changes() for each in watchers[0::3]] == [["first"]] * 10
        db["a"].put("second", {"n": 2})
        db["b"].put("third", {})
        assert [each.changes() for each in watchers[1::3]] == [["second"]] * 10
        assert [each.changes() for each in watchers[2::3]] == [["third"]] * 10


def test_a_write_that_races_with_a_request_is_delivered(database):
    db, server = database
    with Watcher(*server.addresses, db["a"]) as busy, Watcher(*server.addresses, db["b"]) as idle:
        idle.request()
        for n in range(50):
            busy.request()
            db["a"].put(str(n), {})
            assert busy.changes() == [str(n)]


def test_a_request_ends_at_its_deadline_behind_a_longer_one(database):
    db, server = database
    with Watcher(*server.addresses, db["a"]) as long, Watcher(*server.addresses, db["a"]) as short:
        long.request()
        eventually(lambda: waiting(server) == 1)
        short.request(0.02)
        assert short.changes() == []


def test_an_idle_watch_follows_the_writes_to_other_collections(database):
    """Otherwise its client could not resume once they have left the retained history."""
    db, server = database
    with Watcher(*server.addresses, db["a"]) as watcher:
        db["b"].put("x", {})
        watcher.request(0.02)
        assert watcher.changes() == []
        assert tuple(watcher.position) == (db.stats().sequence, None)


def test_a_waiting_watch_reports_that_its_collection_was_dropped(database):
    db, server = database
    with Watcher(*server.addresses, db["a"]) as watcher:
        watcher.request()
        eventually(lambda: waiting(server) == 1)
        db.drop_collection("a")
        with pytest.raises(velocity.NotFoundError, match="dropped"):
            watcher.changes()


def test_closing_the_server_answers_waiting_watches(database):
    db, server = database
    with Watcher(*server.addresses, db["a"]) as one, Watcher(*server.addresses, db["b"]) as other:
        one.request()
        other.request()
        eventually(lambda: waiting(server) == 2)
        server.close()
        eventually(lambda: not server._idle_watches.close())
        assert waiting(server) == 0
