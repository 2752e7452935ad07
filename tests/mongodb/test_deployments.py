"""Deployments other than a sharded cluster: a replica set works, and the rest get clear errors."""

import socket

import pytest

import velocity
from support.mongodb import connect_impatiently, new_database, new_servers
from support.waiting import DEADLINE
from velocity import ConfigError, ConflictError, SchemaError, UnavailableError, UniqueError


@pytest.fixture
def url(replica_set):
    with new_database(replica_set) as url:
        yield url


def test_a_replica_set_has_documents_unique_fields_change_streams_and_stats(db):
    users = db.create_collection("users", {"fields": {"n": {"type": "int", "unique": True}}})
    with users.watch() as changes:
        assert users.put_many([("a", {"n": 1}), ("b", {"n": 2})]) == 2
        with pytest.raises(UniqueError):
            users.put("c", {"n": 1})
        assert users.update("a", {"$inc": {"n": 2}}) == 2
        assert users.delete("b")
        events = [changes.next(DEADLINE) for _ in range(4)]
    assert sorted((each.id, each.kind) for each in events[:2]) == [("a", "insert"), ("b", "insert")]
    assert [(each.id, each.kind) for each in events[2:]] == [("a", "update"), ("b", "delete")]
    with users.watch(since=events[2]) as changes:
        assert changes.next(DEADLINE).kind == "delete"
    assert [each.id for each in users.find({"n": 3})] == ["a"]
    stats = db.stats()
    assert (stats.collections, stats.documents, stats.extra["shards"]) == (1, 1, 1)
    assert db.health().checks["storage"] == "ok"


def test_a_replica_set_has_serializable_transactions(db, other):
    doctors = db.create_collection("doctors")
    doctors.put_many((id, {"on_call": True}) for id in "ab")
    first, second = db.transaction(), other.transaction()
    for tx, id in ((first, "a"), (second, "b")):
        assert tx.count("doctors", {"on_call": True}) == 2
        tx.update("doctors", id, {"on_call": False})
    first.commit()
    with pytest.raises(ConflictError):
        second.commit()
    assert [each.id for each in doctors.find({"on_call": True})] == ["b"]


def test_a_document_that_is_too_large_gets_the_limit(db):
    files = db.create_collection("files")
    for write in (files.put, files.insert):
        with pytest.raises(SchemaError, match="at most 16 MiB as BSON"):
            write("a", {"x": bytes((16 << 20) - 7)})
    assert "a" not in files


def test_unsuitable_servers_get_a_remedy():
    with new_servers() as servers:
        standalone, [member] = servers.mongod(), servers.members("rs")
        for port, options, remedy in (
            (standalone, "", r"standalone server.*--replSet rs0 and run rs\.initiate\(\)"),
            (member, "?directConnection=true", r"not initiated\. Run rs\.initiate\(\)"),
            (member, "", r"not initiated\. Run rs\.initiate\(\)"),
        ):
            with pytest.raises(ConfigError, match=remedy):
                connect_impatiently(f"mongodb://127.0.0.1:{port}/shop{options}")


@pytest.mark.parametrize("is_listening", [False, True], ids=["closed", "silent"])
@pytest.mark.parametrize(
    ("options", "timeout"),
    [("", 0.2), ("?timeoutMS=200", 1e6), ("?serverSelectionTimeoutMS=200", 1e6)],
)
def test_an_unreachable_server_is_named_within_the_timeout(is_listening, options, timeout):
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        if is_listening:
            reserved.listen()
        location = f"mongodb://127.0.0.1:{reserved.getsockname()[1]}/shop"
        with pytest.raises(UnavailableError, match=f"^cannot connect to {location}: ") as caught:
            velocity.connect(location + options, timeout=timeout)
    assert caught.value.outcome == "not-applied"
    assert len(str(caught.value)) < 200 and "Topology" not in str(caught.value)
