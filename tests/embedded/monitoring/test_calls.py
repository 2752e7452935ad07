"""Call statistics and the slow query log."""

import contextlib
import logging

import pytest

import velocity
from velocity import ConfigError, QueryError
from velocity.py.monitoring.call_stats import quantile


def counts(db):
    return {name: call["count"] for name, call in db.calls().items() if call["count"]}


def test_every_call_is_counted_by_its_kind():
    with velocity.open() as db:
        users = db.create_collection("users")
        users.put("before", {})
        assert counts(db) == {}
        for n in range(300):
            users.put(f"u{n}", {"n": n})
        for n in range(1000):
            assert (users.get(f"u{n}") is None) == (n >= 300)
        assert users["u1"]["n"] == 1
        users.get_many(["u1", "u2"])
        users.update("u1", {"n": 2})
        users.delete("u0")
        users.compare_and_swap("u1", {"n": 2}, {"n": 3})
        users.put_many([("v1", {}), ("v2", {})])
        users.find({"n": {"$gte": 100}}, limit=3)
        users.find_one({"n": 7})
        users.find_one_and_update({"n": 9}, {"n": 10})
        assert users.count({"n": {"$lt": 50}}) == 49
        users.aggregate([{"$match": {"n": 3}}])
        found = counts(db)
    assert found["get"] == 1001 and found["put"] == 300
    assert found["get_many"] == found["delete"] == found["compare_and_swap"] == 1
    assert found["find"] == 2 + 1  # the first claim of a query shape also calls find_one
    assert found["count"] == found["aggregate"] == 1
    assert found["find_one_and_update"] == 1 and found["update"] >= 1 and found["batch"] >= 1


def test_in_memory_calls_are_sampled_and_extrapolated(tmp_path):
    with velocity.open() as db:
        users = db.create_collection("users")
        users.put("a", {})
        db.calls()
        for _ in range(6400):
            users.get("a")
        get = db.calls()["get"]
    assert get["count"] == sum(get["times"]) == 6400
    assert 0 < quantile(get["times"], 0.5) < 0.001 and get["seconds"] > 0


def test_calls_that_read_the_disk_are_all_timed(tmp_path):
    with velocity.open(tmp_path / "data", storage_mode="persistent", cache_size=0.25) as db:
        users = db.create_collection("users")
        users.put_many([(f"u{n}", {"text": "x" * 1000}) for n in range(2000)])
        db.flush()
        db.compact()
        db.calls()
        before = db.stats().cache_misses
        for n in range(2000):
            users.get(f"u{n}")
        get, misses = db.calls()["get"], db.stats().cache_misses - before
    assert get["count"] == 2000 and misses > 1000
    assert sum(get["times"]) % 64 == misses % 64


def test_syncs_are_timed(tmp_path):
    with velocity.open(tmp_path / "data", sync_writes=True) as db:
        users = db.create_collection("users")
        before = db.calls()["sync"]["count"]
        for n in range(5):
            users.put("a", {"n": n})
        calls = db.calls()
    assert calls["sync"]["count"] >= before + 5
    assert sum(calls["put"]["times"]) == calls["put"]["count"] == 5


def test_client_calls_are_counted_on_the_server():
    """The database has no directory, because a background sync would change the counts."""
    with velocity.open() as db, velocity.serve(db, "127.0.0.1:0") as server:
        db.create_collection("users")
        with velocity.connect(*server.addresses) as remote:
            assert remote.calls()["get"]["count"] == 0
            for n in range(10):
                remote["users"].put(f"u{n}", {"n": n})
                assert remote["users"].get(f"u{n}")["n"] == n
            remote["users"].put_many([("v1", {}), ("v2", {})])
            remote["users"].compare_and_swap("v1", {}, {"a": 1})
            assert counts(remote) == counts(db)
            found = counts(remote)
        assert (found["get"], found["put"], found["batch"]) == (10, 10, 1)
        assert found["compare_and_swap"] == 1


def test_slow_queries_are_logged_with_their_plan(caplog):
    with velocity.open(slow_query=0) as db, caplog.at_level(logging.WARNING, "velocity"):
        users = db.create_collection("users")
        users.put_many([(f"u{n}", {"age": n % 90, "name": f"n{n}"}) for n in range(200)])
        users.create_index("age")
        users.find({"age": 3}, sort="name", limit=5)
        users.find({"name": "n7"})
        users.count({"age": {"$gt": 80}})
        users.aggregate([{"$match": {"age": 5}}, {"$count": "n"}])
        users.update_where({"age": 5}, {"old": False})
        slow = db.slow_queries()
    logged = [
        record.getMessage() for record in caplog.records if "slow query" in record.getMessage()
    ]
    assert len(slow) == len(logged) >= 5
    first, second = slow[-1], slow[-2]
    assert (first["collection"], first["call"], first["sort"]) == ("users", "find", "'name'")
    assert "index age" in first["plan"] and first["plan"] in logged[0]
    assert "full collection scan" in second["plan"] and second["query"] == "{'name': ?}"
    assert {each["call"] for each in slow} >= {"find", "count", "aggregate", "update"}


S = "secret"
SHAPES = [
    ("find", None, "{}"),
    ("find", {"a": {S: S}, "b": {"$in": [S]}}, "{'a': ?, 'b': {'$in': ?}}"),
    ("count", {"$or": [{"a": f"${S}"}], "$comment": S}, "{'$or': [{'a': ?}], '$comment': ?}"),
    ("find_one", {"a": {"$elemMatch": {"b": S}}}, "{'a': {'$elemMatch': {'b': ?}}}"),
    ("delete_where", {"$expr": {"$eq": ["$a", S]}}, "{'$expr': {'$eq': ['$a', ?]}}"),
    ("find", {"a": {"$regex": f"({S}"}}, "{'a': {'$regex': ?}}"),
    ("find", {"a": {"$type": S}}, "{'a': {'$type': ?}}"),
    (
        "aggregate",
        [{"$match": {"a": f"${S}"}}, {"$set": {"from": S, "b": {"$literal": f"${S}"}}}],
        "[{'$match': {'a': ?}}, {'$set': {'from': ?, 'b': {'$literal': ?}}}]",
    ),
    (
        "aggregate",
        [{"$lookup": {"from": "users", "as": "b", "pipeline": [{"$match": {"a": {S: 1}}}]}}],
        "[{'$lookup': {'from': 'users', 'as': 'b', 'pipeline': [{'$match': {'a': ?}}]}}]",
    ),
]


@pytest.mark.parametrize(("call", "query", "shape"), SHAPES, ids=[each[2] for each in SHAPES])
def test_the_slow_query_log_has_no_operands(caplog, call, query, shape):
    with velocity.open(slow_query=0) as db:
        with contextlib.suppress(QueryError):  # a failed query is logged too
            getattr(db.create_collection("users"), call)(query)
        assert db.slow_queries()[0]["query"] == shape and shape in caplog.text
        assert S not in f"{db.slow_queries()} {caplog.text}"


def test_the_shape_of_a_query_that_contains_itself_is_truncated():
    query = {}
    query["$or"] = [query]
    with velocity.open(slow_query=0) as db:
        with pytest.raises(QueryError):
            db.create_collection("users").find(query)
        assert db.slow_queries()[0]["query"].endswith("…")


def test_invalid_query_still_raises_with_the_slow_query_log():
    with velocity.open(slow_query=0) as db:
        users = db.create_collection("users")
        with pytest.raises(QueryError, match="nonsense"):
            users.find({"a": {"$nonsense": 1}})
        assert db.slow_queries()[0]["call"] == "find"


@pytest.mark.parametrize("seconds", [60, 1e12, float("inf")])
def test_fast_queries_are_not_logged(seconds, caplog):
    with velocity.open(slow_query=seconds) as db:
        db.create_collection("users").find({"a": 1})
        assert db.slow_queries() == [] and "slow" not in caplog.text


def test_negative_slow_query_is_rejected():
    with pytest.raises(ConfigError, match="slow_query"):
        velocity.open(slow_query=-1)


@pytest.mark.parametrize(
    ("filter", "sort", "limit", "access"),
    [
        ({}, "_id", 5, "id lookup"),
        ({"_id": {"$gt": "5"}}, None, None, "id lookup"),
        ({"odd": 1}, "-_id", 5, "id lookup"),
        ({}, "n", 5, "index n_1"),
        ({"odd": 1}, "n", None, "full collection scan"),
    ],
)
def test_the_slow_query_log_has_the_plan_of_explain(filter, sort, limit, access):
    with velocity.open(slow_query=0) as db:
        numbers = db.create_collection("numbers")
        numbers.create_index("n")
        numbers.put_many({str(n): {"n": n, "odd": n % 2} for n in range(1000)})
        why = numbers.explain(filter, sort=sort, limit=limit)["why"]
        numbers.find(filter, sort=sort, limit=limit)
        assert db.slow_queries()[0]["plan"] == f"{access} ({why})"
