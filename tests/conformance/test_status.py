"""stats() and health(): what every backend reports."""

import pytest

from support.waiting import eventually
from velocity import Health, Stats

FIELDS = "collections documents memory_usage disk_usage uptime cache_hits cache_misses cache_hit_ratio garbage_ratio".split()


@pytest.mark.needs("stats")
def test_stats_of_an_empty_database(db):
    stats = db.stats()
    assert isinstance(stats, Stats)
    assert all(hasattr(stats, name) for name in FIELDS)
    assert (stats.collections, stats.documents) == (0, 0)
    assert 0 <= stats.uptime < 3600
    assert 0 <= stats.cache_hit_ratio <= 1
    assert 0 <= stats.garbage_ratio <= 1


@pytest.mark.needs("stats")
def test_counts(db):
    for name in ("a", "b", "c"):
        db.create_collection(name).put_many((f"u{n}", {"n": n}) for n in range(100))
    assert (db.stats().collections, db.stats().documents) == (3, 300)
    db["a"].delete_many(f"u{n}" for n in range(50))
    db["b"].put("u1", {})
    db["b"].put("new", {})
    assert db.stats().documents == 251
    db.drop_collection("c")
    assert (db.stats().collections, db.stats().documents) == (2, 151)


def test_uptime_increases(db):
    first = db.stats().uptime
    assert eventually(lambda: db.stats().uptime > first)


def test_health(db):
    db.create_collection("users").insert("a", {})
    health = db.health()
    assert isinstance(health, Health)
    assert health.ok is True
    assert health.checks
    assert all(
        isinstance(name, str) and isinstance(text, str) for name, text in health.checks.items()
    )
