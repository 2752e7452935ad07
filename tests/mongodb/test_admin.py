"""stats, health, metrics, calls and compact on MongoDB."""

import json
import time

import pymongo
import pytest
from prometheus_client import CollectorRegistry

import velocity
from support.mongodb import TIMEOUT, new_servers
from support.waiting import eventually
from velocity.py.mongodb.definitions.catalog import ABANDONED, CATALOG
from velocity.py.mongodb.maintenance.statistics import COUNTED_MAX
from velocity.py.tools.cli import main


def scraped(db):
    registry = CollectorRegistry()
    registry.register(db.metrics())
    return {
        (sample.name, *sample.labels.values()): sample.value
        for family in registry.collect()
        for sample in family.samples
    }


def test_stats_and_metrics_report_documents_by_shard(db):
    db.create_collection("users", {"fields": {"n": {"type": "int", "unique": True}}})
    db["users"].put_many((f"u{n}", {"n": n}) for n in range(100))
    db.create_collection("jobs", shard=False).put("a", {})
    stats = db.stats()
    assert (stats.collections, stats.documents) == (2, 101)
    by_shard = stats.extra["shard_documents"]
    assert sum(by_shard.values()) == 101 and min(by_shard.values()) > 20
    assert stats.extra["shards"] == len(by_shard) == 2
    assert stats.disk_usage > 0 < stats.extra["data_bytes"]
    assert stats.extra["estimated_collections"] == 0
    assert "memory_usage" in stats.extra["unmeasured"]
    metrics = scraped(db)
    assert metrics["velocity_documents",] == 101
    assert metrics["velocity_shard_documents", "shard1"] == by_shard["shard1"]
    assert metrics["velocity_healthy", "shards"] == 1
    assert ("velocity_garbage_ratio",) not in metrics


@pytest.mark.parametrize(("count", "estimated"), [(5, 0), (COUNTED_MAX + 1, 1)])
def test_expired_documents_are_not_counted(db, count, estimated):
    users = db.create_collection("users")
    users.put_many((f"u{n}", {}) for n in range(count))
    users.put("later", {}, ttl=3600)
    users.put("soon", {}, ttl=0.01)
    eventually(lambda: "soon" not in users)
    stats = db.stats()
    assert (stats.documents, stats.extra["estimated_collections"]) == (count + 1, estimated)


def test_the_sequence_number_starts_a_change_stream(db):
    users = db.create_collection("users", shard=False)
    users.put("before", {})
    sequence = db.stats().sequence
    users.put("after", {})
    with users.watch(since=sequence) as watch:
        assert watch.next(TIMEOUT).id == "after"


def test_calls_are_counted_once_by_kind(db):
    users = db.create_collection("users")
    users.put("before", {})
    assert not any(call["count"] for call in db.calls().values())
    users.put("a", {"n": 1})
    users["b"] = {"n": 2}
    users.get("a")
    users.update("a", {"$max": {"n": 5}})
    users.put_many([("c", {}), ("d", {})])
    users.find_one(filter={"n": 2})
    db.batch([velocity.BatchOperation("put", "users", "e", {})])
    calls = db.calls()
    counts = {name: call["count"] for name, call in calls.items() if call["count"]}
    assert counts == {"put": 2, "get": 1, "update": 1, "batch": 2, "find": 1}
    assert calls["put"]["seconds"] > 0 and sum(calls["put"]["times"]) == 2
    assert scraped(db)["velocity_calls_total", "put"] == 2


def test_slow_queries_lists_what_mongodb_cannot_evaluate(db):
    users = db.create_collection("users")
    users.find({"n": 1})
    users.find({"$expr": {"$gt": [{"$pow": ["$a", "$b"]}, 1]}})
    assert [(each["collection"], each["call"]) for each in db.slow_queries()] == [("users", "find")]


def test_compact_removes_old_tombstones(db, url):
    db.create_collection("gone", shard=False)
    db.drop_collection("gone")
    with pymongo.MongoClient(url) as client:
        stored = client.get_default_database()
        stored[CATALOG].update_many({}, {"$set": {"since": time.time() - 2 * ABANDONED}})
        db.flush()
        assert db.compact() == 0
        assert not [name for name in stored.list_collection_names() if "gone" in name]


@pytest.mark.parametrize("call", ["stats", "health", "calls", "slow_queries", "flush", "compact"])
def test_calls_on_a_closed_database_raise(db, call):
    db.close()
    with pytest.raises(velocity.DatabaseClosedError):
        getattr(db, call)()


@pytest.mark.slow
def test_health_names_a_shard_and_a_router_that_are_down(capsys):
    with new_servers() as servers:
        url = f"mongodb://{servers.sharded_cluster()}/shop"
        _, shard, router, *_ = servers.processes
        with velocity.connect(url, timeout=TIMEOUT) as db:
            db.create_collection("users").put("a", {})
            assert db.health().ok
        with velocity.connect(url, timeout=2) as db:
            servers.kill(shard)
            eventually(lambda: "shard shard1 (" in db.health().checks.get("shards", ""))
            metrics = scraped(db)
            assert metrics["velocity_healthy", "shards"] == 0
            assert ("velocity_documents",) not in metrics
            assert main(["status", "--connect", url, "--timeout", "2", "--json"]) == 1
            status = json.loads(capsys.readouterr().out)
            assert "shard1" in status["checks"]["shards"] and status["documents"] is None
            servers.kill(router)
            health = db.health()
            assert not health.ok and f"cannot reach {url}" in health.checks["connection"]


@pytest.mark.slow
def test_a_replica_set_with_restricted_users(tmp_path):
    key = tmp_path / "key"
    key.write_text("sharedsecret")
    key.chmod(0o600)
    with new_servers() as servers:
        [port] = servers.replica_set("rs", "--keyFile", str(key))
        with servers.client(port) as client:
            client.admin.command("createUser", "root", pwd="root", roles=["root"])
        with servers.client(port, username="root", password="root") as client:
            only_find = {"resource": {"db": "shop", "collection": ""}, "actions": ["find"]}
            client.shop.command("createRole", "finder", privileges=[only_find], roles=[])
            for role in ("readWrite", "finder"):
                client.shop.command("createUser", role, pwd=role, roles=[role])

        def connect(user, options=""):
            url = f"mongodb://{user}:{user}@127.0.0.1:{port}/shop{options}"
            return velocity.connect(url, timeout=TIMEOUT)

        with connect("root", "?authSource=admin") as db:
            db.create_collection("users").put("a", {})
            assert "transactionLifetimeLimitSeconds is 60" in db.health().checks["settings"]
        with connect("readWrite") as db:
            stats, health = db.stats(), db.health()
            assert stats.documents == 1 and stats.disk_usage > 0
            assert "missing_privileges" not in stats.extra
            assert health.ok and "getParameter" in health.checks["settings"]
            assert db.backup(tmp_path / "full.vdb").documents == 1
        with connect("finder") as db:
            stats, health = db.stats(), db.health()
            assert stats.documents == 1 and "disk_usage" in stats.extra["unmeasured"]
            assert stats.extra["missing_privileges"] == ["dbStats", "changeStream", "collStats"]
            assert ("velocity_disk_bytes",) not in scraped(db)
            assert health.ok and "dbStats" in health.checks["shards"]
