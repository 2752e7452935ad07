"""Backend.load stores the documents of another database with their versions and times."""

import time
from datetime import datetime, timedelta, timezone

import pytest

import velocity
from support.waiting import DEADLINE
from velocity._core.engine import make_documents

pytestmark = pytest.mark.needs("all_permissions", "space")

HOUR = 3600 * 10**9
NOW = time.time_ns()
PAST = NOW - 1000 * HOUR


def document(id, fields, version=7, modified=PAST + 5, expires=0):
    return make_documents([(id, fields, version, PAST, modified, expires)])[0]


def load(db, *documents):
    db._backend.load(db._handle("users"), documents)


def assert_stored(db, *documents):
    """An eventual collection of a cluster has a modification time of its own on each node."""
    users = db["users"]
    for each in documents:
        stored = users[each.id]
        assert (repr(stored), stored._times[::2]) == (repr(each), each._times[::2])
        assert stored._stamp == each._stamp or users.consistency == "eventual"


def test_versions_and_times_are_kept(persistent):
    db = persistent.open()
    db.create_collection("users").put("a", {"old": 1}, ttl=3600)
    local = datetime(2020, 1, 2, 3, 4, 5, 678901, timezone(timedelta(hours=2)))
    documents = [
        document("a", {"at": local, "odd.name": [1.0, b"x"]}, version=300),
        document("b", {}, version=1, modified=PAST, expires=NOW + 24 * HOUR),
    ]
    for _ in range(2):
        load(db, document("b", {"superseded": True}), *documents)
        assert_stored(db, *documents)
    load(db)
    assert_stored(persistent.reopen(), *documents)


@pytest.mark.needs("atomic")
def test_later_writes_continue_from_a_clock_that_was_ahead(scratch):
    db = scratch.open()
    users = db.create_collection("users")
    load(db, document("a", {"n": 1}, modified=NOW + 24 * HOUR))
    assert users.update("a", {"$inc": {"n": 1}}) == 8
    with db.transaction() as transaction:
        transaction.put("users", "b", transaction.get("users", "a").fields)
    assert users["a"] == users["b"].fields == {"n": 2}


def test_an_expired_document_deletes(scratch):
    db = scratch.open()
    db.create_collection("users").put("a", {})
    load(db, document("a", {}, expires=PAST + 9), document("b", {}, expires=PAST + 9))
    assert list(db["users"]) == []


def test_defaults_are_not_applied_and_indexes_are_maintained(scratch):
    db = scratch.open()
    fields = {"age": {"type": "int", "indexed": True}, "role": {"type": "string", "default": "x"}}
    users = db.create_collection("users", {"fields": fields})
    users.put("a", {"age": 1})
    load(db, document("a", {"age": 2}))
    assert users.count({"age": 1}) == 0 and list(users.find({"age": 2})) == [{"age": 2}]


@pytest.mark.needs("unique_indexes")
def test_unique_indexes_are_enforced(scratch):
    db = scratch.open()
    users = db.create_collection("users")
    users.create_index("name", unique=True)
    load(db, document("a", {"name": "x"}))
    with pytest.raises(velocity.UniqueError):
        load(db, document("b", {"name": "x"}))
    with pytest.raises(velocity.UniqueError):
        users.put("b", {"name": "x"})
    load(db, document("a", {"name": "y"}, modified=PAST + 6))
    users.put("b", {"name": "x"})
    with pytest.raises(velocity.UniqueError):
        users.put("c", {"name": "y"})


@pytest.mark.needs("history", "watch")
def test_change_streams_deliver_and_resume(scratch):
    db = scratch.open()
    users = db.create_collection("users")
    with users.watch() as watch:
        users.put("first", {})
        load(db, document("a", {}), document("b", {}, modified=NOW + HOUR))
        users.put("last", {})
        events = [watch.next(DEADLINE) for _ in range(4)]
        assert sorted(each.id for each in events[1:3]) == ["a", "b"]
        assert events[0].sequence < events[1].sequence <= events[2].sequence < events[3].sequence
        with users.watch(since=events[1]) as resumed:
            assert resumed.next(DEADLINE).id == events[2].id


def test_large_documents(scratch):
    db = scratch.open()
    db.create_collection("users")
    documents = [document(id, {"data": id.encode() * (9 << 20)}) for id in "ab"]
    load(db, *documents)
    assert db["users"].get_many("a b".split()) == documents


@pytest.mark.parametrize("given", [velocity.Document("b", {}), {"n": 1}])
def test_only_stored_documents_are_accepted(scratch, given):
    db = scratch.open()
    db.create_collection("users")
    with pytest.raises(velocity.SchemaError, match="read from a database|expected a Document"):
        load(db, document("a", {}), given)
    assert len(db["users"]) == 0
