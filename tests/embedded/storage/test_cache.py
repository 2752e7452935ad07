"""The cache of the hybrid and persistent modes.

All data is readable, memory is bounded, and a scan does not evict the hot set.
"""

import random
import threading

import pytest

from support.store import contents
from support.waiting import join
from velocity._core.engine import hash_mask_set

COUNT, SIZE = 16_000, 1000
MEGABYTE = 1 << 20


def fields(n):
    return {"n": n, "data": bytes([n % 256]) * SIZE}


def fill(users):
    for start in range(0, COUNT, 1000):
        users.insert_many((f"u{n:06}", fields(n)) for n in range(start, start + 1000))


@pytest.mark.slow
def test_data_far_larger_than_the_cache(persistent):
    db = persistent.open(cache_size=1)
    users = db.create_collection("users")
    empty = db.stats().memory_usage
    fill(users)
    for _ in range(2):
        order = list(range(COUNT))
        random.Random(5).shuffle(order)
        for n in order[:4000]:
            assert users[f"u{n:06}"].fields == fields(n)
        assert [doc["n"] for doc in users.scan()] == list(range(COUNT))
        assert [doc["n"] for doc in users.get_many(f"u{n:06}" for n in order)] == order
        assert users.count({"n": 17}) == 1
        # The cache, a slot and a small block per cold document, and unused space in slab regions.
        assert db.stats().memory_usage < empty + 1 * MEGABYTE + COUNT * 60 + 8 * MEGABYTE
        db = persistent.reopen()
        users = db["users"]
    assert len(users) == COUNT


@pytest.mark.needs("atomic")
def test_cold_documents_support_every_operation(persistent):
    users = persistent.open(cache_size=1).create_collection("users")
    fill(users)
    assert users.update("u000001", {"x": 1}) == 2
    assert users["u000001"].fields == fields(1) | {"x": 1}
    assert users.compare_and_swap("u000002", {"n": 2}, {"y": 1}).success
    result = users.compare_and_swap("u000003", {"n": 2}, {"y": 1})
    assert not result.success
    assert result.current_value == fields(3)
    assert users.replace("u000004", {}) == 2
    assert users.put("u000005", {}) == 2
    assert users.delete("u000006")
    assert users.delete_many(["u000007", "u000008"]) == 2
    assert users.update("u000009", {"$inc": {"n": 100}}) == 2
    assert users["u000009"]["n"] == 109
    assert "u000010" in users
    assert len(users) == COUNT - 3
    users = persistent.reopen()["users"]
    assert len(contents(users)) == COUNT - 3
    assert users["u000009"]["n"] == 109


def test_hit_ratio(persistent):
    db = persistent.open(cache_size=4)
    users = db.create_collection("users")
    users.insert_many((f"u{n:06}", fields(n)) for n in range(1000))
    db = persistent.reopen()
    users = db["users"]
    for _ in range(5):
        for n in range(1000):
            assert users[f"u{n:06}"]["n"] == n
    stats = db.stats()
    assert stats.cache_hits + stats.cache_misses >= 5000
    assert stats.cache_hits >= 3900
    assert stats.cache_hit_ratio == pytest.approx(
        stats.cache_hits / (stats.cache_hits + stats.cache_misses)
    )


def misses(db, read):
    before = db.stats().cache_misses
    read()
    return db.stats().cache_misses - before


@pytest.mark.needs("no_outbox")
@pytest.mark.parametrize("how", ["scan", "get_many", "get"])
def test_a_full_scan_does_not_flush_the_hot_set(how, persistent):
    db = persistent.open(cache_size=4)
    users = db.create_collection("users")
    fill(users)
    hot = [f"u{n:06}" for n in range(0, COUNT, COUNT // 1000)][:1000]

    def read_hot():
        for id in hot:
            assert users[id].id == id

    for _ in range(4):
        read_hot()
    assert misses(db, read_hot) < 100
    scans = {
        "scan": lambda: list(users.scan()),
        "get_many": lambda: users.get_many([f"u{n:06}" for n in range(COUNT)]),
        "get": lambda: [users[f"u{n:06}"] for n in range(COUNT)],
    }
    assert misses(db, scans[how]) > COUNT / 2
    assert misses(db, read_hot) < 200


def test_a_larger_cache_holds_everything(persistent):
    db = persistent.open(cache_size=40)
    users = db.create_collection("users")
    fill(users)
    for _ in range(2):
        for n in range(COUNT):
            users[f"u{n:06}"]
    assert db.stats().cache_misses < COUNT * 1.1


def test_documents_larger_than_the_cache(persistent):
    users = persistent.open(cache_size=1).create_collection("users")
    for n in range(4):
        users.put(f"big{n}", {"n": n, "data": bytes([n]) * 3_000_000})
    for _ in range(2):
        for n in range(4):
            assert users[f"big{n}"]["data"] == bytes([n]) * 3_000_000
    assert users.update("big0", {"n": 10}) == 2
    assert persistent.reopen()["users"]["big0"]["n"] == 10


def test_the_smallest_cache(persistent):
    users = persistent.open(cache_size=0.001).create_collection("users")
    users.put_many((f"u{n}", {"n": n}) for n in range(2000))
    assert {id: doc["n"] for id, doc in users.items()} == {f"u{n}": n for n in range(2000)}


@pytest.mark.needs("no_outbox")
def test_rewritten_documents_stay_cached(persistent):
    db = persistent.open(cache_size=4)
    users = db.create_collection("users")
    hot = [f"hot{n}" for n in range(100)]
    for start in range(0, 1000, 100):
        users.put_many((id, fields(start)) for id in hot)
        users.put_many((f"u{n:06}", fields(n)) for n in range(start, start + 100))
    fill(db.create_collection("others"))
    assert misses(db, lambda: [users[id] for id in hot]) < 20


@pytest.mark.needs("no_outbox")
def test_deleted_documents_use_no_cache(persistent):
    db = persistent.open(cache_size=10)
    users = db.create_collection("users")
    users.put_many((f"kept{n}", {"n": n}) for n in range(1000))
    used = db.stats().extra["cache_memory"]
    for _ in range(100):
        users.put_many((f"u{n}", {"n": n}) for n in range(2000))
        users.delete_many(f"u{n}" for n in range(2000))
    assert db.stats().extra["cache_memory"] <= used + 1024
    assert misses(db, lambda: [users[f"kept{n}"] for n in range(1000)]) == 0


@pytest.fixture
def one_hash():
    """Make all ids collide. Request this fixture before the database."""
    hash_mask_set(0)
    yield
    hash_mask_set((1 << 64) - 1)


def test_colliding_documents_are_evicted_individually(one_hash, persistent):
    users = persistent.open(cache_size=0.02).create_collection("users")
    model = {}
    for n in range(1500):
        id = f"u{n * n % 400}"
        if n % 5:
            model[id] = {"n": n}
            users.put(id, model[id])
        else:
            assert users.delete(id) == (model.pop(id, None) is not None)
    assert {id: doc.fields for id, doc in users.items()} == model
    assert len(contents(persistent.reopen()["users"])) == len(model)


@pytest.mark.needs("large_writes")
def test_a_collection_that_fills_the_cache_is_dropped(persistent):
    db = persistent.open(cache_size=4)
    users = db.create_collection("users")
    for n in range(3):
        fill(db.create_collection(f"old{n}"))
        dropping = threading.Thread(target=db.drop_collection, args=(f"old{n}",))
        dropping.start()
        fill_again = {f"u{k:06}": fields(k + n) for k in range(COUNT // 2)}
        users.put_many(fill_again.items())
        join(dropping)
        assert db.stats().extra["cache_memory"] <= 4 * MEGABYTE
    assert {id: doc.fields for id, doc in users.items()} == fill_again
