"""The number of commands that a call sends to MongoDB, and where its documents are stored."""

import threading
from contextlib import contextmanager
from datetime import datetime, timedelta, timezone

import pymongo
import pytest
from pymongo import monitoring

import velocity
from support.mongodb import TIMEOUT, new_database
from velocity.py.mongodb.definitions import catalog

AT = datetime(2024, 2, 29, 12, 0, 0, 123457, timezone(timedelta(hours=5, minutes=45)))
SCHEMA = {
    "fields": {"n": {"type": "int", "required": True}, "s": {"type": "string", "default": ""}}
}
KINDS = {
    "sharded": {},
    "unsharded": {"shard": False},
    "strong": {"consistency": "strong"},
    "with_schema_and_index": {"schema": SCHEMA},
}


class Recorder(monitoring.CommandListener, threading.local):
    """Records the commands of one thread. The driver cannot unregister a listener."""

    names = None

    @contextmanager
    def recording(self):
        self.names = []
        try:
            yield self.names
        finally:
            self.names = None

    def started(self, event):
        if self.names is not None:
            self.names.append(event.command_name)

    def succeeded(self, event):
        pass

    failed = succeeded


RECORDER = Recorder()
monitoring.register(RECORDER)  # not in a fixture: a worker may set this module up more than once


@pytest.fixture(scope="module")
def url():
    with new_database() as url:
        yield url


@pytest.fixture(scope="module")
def db(url):
    with velocity.connect(url, timeout=TIMEOUT) as db:
        for name, options in KINDS.items():
            db.create_collection(name, **options)
        db["with_schema_and_index"].create_index(["s", "n"])
        yield db


@pytest.fixture(autouse=True)
def lasting_definitions(monkeypatch):
    """Keep the periodic read of the catalog out of the counts."""
    monkeypatch.setattr(catalog, "CACHE_MAX", 24 * 3600.0)


@pytest.fixture(params=KINDS)
def users(db, request):
    users = db[request.param]
    users.delete("new")
    users.delete("a")
    users.put("a", {"n": 1, "s": "x"})
    return users


def swap(users, *args, **kwargs):
    result = users.compare_and_swap(*args, **kwargs)
    return result.success, result.current_value["n"]


CALLS = {
    "put": (lambda c: c.put("a", {"n": 2, "at": AT, "a.b": {"$c": [1]}}), 2),
    "put of a new id": (lambda c: c.put("new", {"n": 2}, ttl=3600), 1),
    "insert": (lambda c: c.insert("new", {"n": 2}), 1),
    "replace": (lambda c: c.replace("a", {"n": 2}), 2),
    "update": (lambda c: c.update("a", {"n": 2, "at": AT}, ttl=3600), 2),
    "$set and $inc": (lambda c: c.update("a", {"$inc": {"n": 2}, "$set": {"s": "y"}}), 2),
    "$push": (lambda c: c.update("a", {"$push": {"a.b": 1}, "$currentDate": {"at": True}}), 2),
    "swap by fields": (lambda c: swap(c, "a", {"n": 1}, {"n": 2}), (True, 2)),
    "swap by version": (lambda c: swap(c, "a", None, {"n": 2}, 1), (True, 2)),
    "swap that replaces": (lambda c: swap(c, "a", {"n": 1}, {"n": 2}, replace=True), (True, 2)),
    "swap that inserts": (lambda c: swap(c, "new", None, {"n": 2}), (True, 2)),
    "swap of a request": (lambda c: swap(c, velocity.CASRequest("a", {}, {"n": 2})), (True, 2)),
    "swap that fails": (lambda c: swap(c, "a", {"n": 7}, {"n": 2}), (False, 1)),
    "claim by id": (lambda c: c.find_one_and_update({"_id": "a"}, {"$inc": {"n": 1}})["n"], 2),
}


@pytest.mark.parametrize("name", CALLS)
def test_a_call_takes_one_round_trip(users, name):
    call, expected = CALLS[name]
    with RECORDER.recording() as commands:
        assert call(users) == expected
    assert len(commands) == 1, commands


@pytest.mark.parametrize("id", ["a", "new"])
def test_get_takes_one_round_trip_and_a_strong_one_also_a_commit(users, id):
    with RECORDER.recording() as commands:
        assert bool(users.get(id)) == (id == "a")
    assert commands == (["find", "commitTransaction"] if users.name == "strong" else ["find"])


def test_the_read_of_a_transaction_needs_no_commit(db, users):
    with db.transaction() as tx, RECORDER.recording() as commands:
        assert tx.get(users.name, "a")["n"] == 1
    assert set(commands) == {"find"}


def test_get_many_first_learns_the_time_of_its_shards(users):
    users.get_many(["a", "new"])  # the first strong query asks for the members of the shards
    with RECORDER.recording() as commands:
        assert [bool(each) for each in users.get_many(["a", "new"])] == [True, False]
    first = ["find", "commitTransaction"] if users.name == "strong" else ["count"]
    assert commands == [*first, "find"]


def test_a_deletion_takes_three_round_trips(users):
    with RECORDER.recording() as commands:
        assert users.delete("a")
    assert commands == ["update", "delete", "commitTransaction"]


def test_an_update_pipeline_takes_two_round_trips(users):
    with RECORDER.recording() as commands:
        assert users.update("a", [{"$set": {"twice": ["$n", "$n"]}}]) == 2
    assert commands == ["find", "update"]


@pytest.mark.parametrize("update", [{"$set": {"s": "y"}}, {"s": "y"}], ids=["operator", "fields"])
def test_a_claim_takes_one_round_trip_on_one_shard_and_otherwise_two(users, update):
    with RECORDER.recording() as commands:
        assert users.find_one_and_update({"s": "x"}, update, sort="n")["s"] == "y"
    assert commands == ["find", "findAndModify"][users.name == "unsharded" :]


def test_only_an_unsharded_collection_is_on_one_shard(db, url):
    for name in ("spread", "queue"):
        collection = db.create_collection(name, shard=name == "spread")
        collection.put_many((f"u{n}", {}) for n in range(200))
    with pymongo.MongoClient(url, timeoutMS=1000 * TIMEOUT) as client:
        stored = client.get_default_database()

        def counts(name):
            [its] = [each for each in stored.list_collection_names() if f".{name}." in each]
            return [
                each["count"] for each in stored[its].aggregate([{"$collStats": {"count": {}}}])
            ]

        spread, queue = counts("spread"), counts("queue")
    assert len(spread) == 2 and sum(spread) == 200 and min(spread) > 50
    assert queue == [200]


def test_the_pages_of_a_scan_grow_beyond_the_servers_default_batch(db):
    scanned = db.create_collection("scanned", shard=False)
    scanned.put_many((f"u{n}", {}) for n in range(3000))
    with RECORDER.recording() as commands:
        assert sum(1 for _ in scanned.scan()) == 3000
    assert len(commands) < 12, commands
