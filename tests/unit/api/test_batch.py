"""Batches and transact: errors identify the operation, and retries handle concurrent writers."""

import threading

import pytest

import velocity
import velocity.py.api.transactions.batch
from support.waiting import join
from velocity import (
    BatchOperation,
    Compare,
    DuplicateKeyError,
    NotFoundError,
    QueryError,
    SchemaError,
)


@pytest.fixture
def db():
    with velocity.open() as db:
        db.create_collection("users").put("a", {"n": 1})
        yield db


def op(kind, id, fields=None, **more):
    return BatchOperation(kind, "users", id, fields, **more)


WRONG = {
    "kind": (
        op("upsert", "x", {}),
        QueryError,
        "kind must be one of 'insert', 'put'.*got 'upsert'",
    ),
    "get": (op("get", "a"), QueryError, "kind must be one of .*got 'get'"),
    "no id": (op("put", None, {}), SchemaError, "id must be a string, got None"),
    "no fields": (op("put", "x"), SchemaError, "fields must be a dict, got NoneType"),
    "delete with fields": (
        op("delete", "a", {}),
        QueryError,
        "delete does not accept fields or ttl",
    ),
    "delete with ttl": (op("delete", "a", ttl=5), QueryError, "does not accept fields or ttl"),
    "no collection": (BatchOperation("put", "nowhere", "x", {}), NotFoundError, "nowhere"),
    "collection": (
        BatchOperation("put", 5, "x", {}),
        QueryError,
        "collection must be a string, got 5",
    ),
    "not one": (("put", "users", "x", {}), QueryError, "BatchOperation, got tuple"),
    "taken": (op("insert", "a", {}), DuplicateKeyError, "'a'"),
    "absent": (op("update", "x", {"n": 1}), NotFoundError, "'x'"),
    "operators on absent": (op("update", "x", {"$inc": {"n": 1}}), NotFoundError, "'x'"),
    "bad value": (op("put", "x", {"bad": [{1}]}), SchemaError, r"bad\[0\]"),
    "bad id": (op("put", "", {}), SchemaError, "id"),
    "bad ttl": (op("put", "x", {}, ttl=-1), SchemaError, "ttl"),
    "bad operator": (op("update", "a", {"$inc": {"n": "x"}}), QueryError, r"\$inc 'n'"),
}


@pytest.mark.parametrize("name", WRONG)
def test_errors_report_the_operation_index(name, db):
    wrong, error, message = WRONG[name]
    good = [op("put", "g1", {}), op("put", "g2", {})]
    with pytest.raises(error, match=f"operation 2: .*{message}"):
        db.batch([*good, wrong, op("put", "g3", {})])
    assert list(db["users"]) == ["a"]
    if name != "get":
        with pytest.raises(error, match=f"operation 2: .*{message}"):
            db.transact(then=[*good, wrong])
    assert list(db["users"]) == ["a"]


def test_batch_returns_versions(db):
    assert db.batch([op("put", "a", {}), op("delete", "a"), op("delete", "a")]) == [2, 1, 0]
    operators = [op("put", "b", {"n": 1}), op("update", "b", {"$inc": {"n": 1}}), op("delete", "x")]
    assert db.batch(operators) == [1, 2, 0]
    assert db["users"]["b"]["n"] == 2


COMPARES = {
    "unknown": ({"collection": "users", "id": "a", "feilds": {}}, "unknown key 'feilds'"),
    "missing": ({"collection": "users", "version": 1}, "'id' is missing"),
    "nothing": (Compare("users", "a"), "fields, version, exists and expected_revision is required"),
    "type": (("users", "a"), "expected a Compare or a dict, got tuple"),
    "fields": (Compare("users", "a", fields=5), "fields must be a dict, got int"),
}


@pytest.mark.parametrize("name", COMPARES)
def test_invalid_comparisons_are_rejected(name, db):
    wrong, message = COMPARES[name]
    with pytest.raises(QueryError, match=f"compare 1: .*{message}"):
        db.transact(compare=[Compare("users", "a", version=1), wrong])


def test_comparisons_as_mappings(db):
    result = db.transact(compare=[{"collection": "users", "id": "a", "fields": {"n": 1.0}}])
    assert result.succeeded
    assert result.results == []


@pytest.mark.parametrize("reading", [False, True], ids=["plain", "reading"])
def test_concurrent_transact_loses_no_update(reading, db):
    """Each thread increments the value that it read. A lost update would show in the sum."""
    more = [op("get", "a")] if reading else []

    def add():
        for _ in range(100):
            while True:
                n = db["users"]["a"]["n"]
                holds = Compare("users", "a", fields={"n": n})
                then = [op("update", "a", {"n": n + 1}), *more]
                if db.transact(compare=[holds], then=then).succeeded:
                    break

    threads = [threading.Thread(target=add) for _ in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        join(thread)
    assert db["users"]["a"]["n"] == 401


def test_concurrent_batches_lose_no_increment(db):
    def add():
        for _ in range(100):
            db.batch([op("update", "a", {"$inc": {"n": 1}}), op("put", "last", {})])

    threads = [threading.Thread(target=add) for _ in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        join(thread)
    assert db["users"]["a"]["n"] == 401


def test_concurrent_write_after_the_comparison_selects_the_other_branch(db, monkeypatch):
    """If a concurrent write invalidates the comparison, the other branch is applied."""
    apply = velocity.py.api.transactions.batch.apply_plain
    rivals = [7]

    def apply_after_rival(*arguments):
        if rivals:
            db.put("users", "a", {"n": rivals.pop()})
        return apply(*arguments)

    monkeypatch.setattr("velocity.py.api.transactions.batch.apply_plain", apply_after_rival)
    then, otherwise = [op("put", "b", {})], [op("put", "c", {})]
    result = db.transact([Compare("users", "a", fields={"n": 1})], then, otherwise)
    assert not result.succeeded
    assert list(db["users"]) == ["a", "c"]


def test_duplicate_key_error_survives_a_concurrent_delete(db, monkeypatch):
    """If the duplicate is deleted before the batch can locate it, the original error is raised."""
    perform = velocity.py.api.transactions.batch.perform

    def perform_after_rival(*arguments):
        db.delete("users", "a")
        return perform(*arguments)

    monkeypatch.setattr("velocity.py.api.transactions.batch.perform", perform_after_rival)
    with pytest.raises(DuplicateKeyError, match="'a'"):
        db.batch([op("put", "b", {}), op("insert", "a", {})])
    assert list(db["users"]) == []
