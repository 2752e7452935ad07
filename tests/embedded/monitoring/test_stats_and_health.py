"""The operator's calls: stats, health, verify, flush and compact."""

import os

import pytest

import velocity
from support.store import contents
from support.waiting import eventually


@pytest.mark.needs("large_writes")
def test_memory_is_accounted_for(db):
    users = db.create_collection("users")
    start = db.stats().memory_usage
    users.put_many((f"u{n}", {"text": "x" * 1000}) for n in range(12_000))
    grown = db.stats().memory_usage - start
    if db.config.storage_mode.value in ("memory-only", "memory-first"):
        assert 12_000_000 < grown < 24_000_000
    else:
        assert grown < 6_000_000
    users.clear()
    # A spare region may remain, and so may the last one, which holds retired blocks.
    eventually(lambda: db.stats().memory_usage < start + 5_000_000)


@pytest.mark.needs("same_process")
def test_memory_components_are_counted_once(db):
    users = db.create_collection("users")
    users.put_many((f"u{n}", {"text": "x" * 20}) for n in range(50_000))
    stats = db.stats()
    parts = stats.extra["record_memory"] + stats.extra["table_memory"]
    assert parts + stats.extra["name_memory"] <= stats.memory_usage
    users.clear()
    eventually(lambda: db.stats().extra["record_memory"] < 100_000)


@pytest.mark.needs("directory")
def test_disk_usage_matches_the_file_sizes(durable):
    db = durable.open()
    db.create_collection("users").put_many((f"u{n}", {"text": "x" * 1000}) for n in range(3000))
    db.flush()
    stats = db.stats()
    assert stats.disk_usage > 3_000_000
    durable.close()
    files = sum(path.stat().st_size for path in durable.path.iterdir())
    assert files < stats.disk_usage * 1.5 + 1_000_000
    assert 3_000_000 < files < 6_000_000


def test_memory_only_takes_no_disk():
    with velocity.open() as db:
        db.create_collection("users").insert("a", {})
        assert db.stats().disk_usage == 0


def test_flush_makes_everything_durable(durable):
    db = durable.open()
    users = db.create_collection("users")
    users.put_many((f"u{n}", {"n": n}) for n in range(100))
    db.flush()
    stats = db.stats()
    assert stats.durable_sequence == stats.sequence
    db.flush()


def test_flush_and_compact_are_no_ops_in_memory_only_mode():
    with velocity.open() as db:
        db.create_collection("users").insert("a", {})
        db.flush()
        assert db.compact() == 0


def test_writes_reach_the_disk_without_flush(durable):
    db = durable.open()
    db.create_collection("users").insert("a", {})
    eventually(lambda: db.stats().durable_sequence == db.stats().sequence)


@pytest.mark.needs("no_outbox")
def test_compact_reclaims_space(durable):
    db = durable.open()
    users = db.create_collection("users")
    users.put_many((f"u{n}", {"text": os.urandom(500).hex()}) for n in range(5000))
    expected = contents(users)
    for n in range(5000):
        if n % 10:
            users.delete(f"u{n}")
            del expected[f"u{n}"]
    db.flush()
    reclaimed = db.compact()
    after = db.stats()
    assert after.garbage_ratio < 0.2
    assert reclaimed >= 0
    assert contents(users) == expected
    durable.close()
    assert (
        sum(path.stat().st_size for path in durable.path.glob("*.seg")) < 500 * 1100 * 2 + 500_000
    )
    assert contents(durable.open()["users"]) == expected


def test_compact_keeps_versions_times_and_expiry(durable):
    db = durable.open()
    users = db.create_collection("users")
    for n in range(300):
        users.put("a", {"n": n})
        users.put(f"b{n % 7}", {"n": n}, ttl=10_000)
    users.delete("b0")
    old = {
        doc.id: (doc.version, doc.created, doc.modified, doc.expires, doc.fields)
        for doc in users.scan()
    }
    for _ in range(2):
        db.compact()
        assert {
            d.id: (d.version, d.created, d.modified, d.expires, d.fields) for d in users.scan()
        } == old
    db = durable.reopen()
    assert {
        d.id: (d.version, d.created, d.modified, d.expires, d.fields) for d in db["users"].scan()
    } == old


def test_deleted_documents_stay_deleted_after_compactions(durable):
    db = durable.open()
    users = db.create_collection("users")
    for turn in range(6):
        users.put_many((f"u{n}", {"turn": turn, "text": "x" * 100}) for n in range(200))
        users.delete_many(f"u{n}" for n in range(turn, 200, 3))
        db.compact()
        expected = contents(users)
        db = durable.reopen()
        users = db["users"]
        assert contents(users) == expected


@pytest.mark.needs("large_writes", "no_outbox")
def test_space_is_reclaimed_automatically(durable, small_segments):
    db = durable.open(history_size=0)
    users = db.create_collection("users")
    users.put_many((f"u{n}", {"data": os.urandom(1000)}) for n in range(12_000))
    db.flush()
    full = db.stats().disk_usage
    users.delete_many(f"u{n}" for n in range(12_000) if n % 10)
    live = 1200 * 1050
    eventually(lambda: db.stats().disk_usage < full / 2)
    eventually(lambda: db.stats().garbage_ratio < 0.5)
    assert live * 0.9 < db.stats().live_bytes < live * 1.3
    assert len(users) == 1200


def test_verify_counts_records(durable):
    users = durable.open().create_collection("users")
    users.put_many((f"u{n}", {"n": n}) for n in range(100))
    durable.close()
    report = velocity.verify(durable.path)
    assert report.ok
    assert report.records >= 100
    assert report.errors == []


@pytest.mark.needs("directory")
def test_verify_changes_nothing(durable):
    durable.open().create_collection("users").insert("a", {})
    durable.close()
    before = {path.name: path.read_bytes() for path in durable.path.iterdir()}
    velocity.verify(str(durable.path))
    after = {path.name: path.read_bytes() for path in durable.path.iterdir()}
    assert {k: v for k, v in after.items() if k != "LOCK"} == {
        k: v for k, v in before.items() if k != "LOCK"
    }


@pytest.mark.parametrize("turns", [1, 3])
def test_sustained_overwrites_do_not_fill_the_disk(turns, persistent):
    db = persistent.open()
    users = db.create_collection("users")
    data = os.urandom(20_000)
    for turn in range(turns * 1000):
        users.put(f"u{turn % 20}", {"turn": turn, "data": data})
    db.compact()
    persistent.close()
    assert (
        sum(path.stat().st_size for path in persistent.path.iterdir()) < 20 * 20_000 * 4 + 2_000_000
    )
