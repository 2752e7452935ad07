"""`get_many` and `scan` read cold documents in batches."""

import random
from itertools import islice

import pytest

from support.clocks import engines_ahead

pytestmark = pytest.mark.needs("internals")

COUNT = 6000
IDS = [f"u{n:05}" for n in range(COUNT)]


def write(users, expected, chance, ids):
    """The log order differs from the id order, and a few records are too large for a batch."""
    sizes = chance.choices([0, 300, 3000, 20_000], [60, 36, 3, 1], k=len(ids))
    items = [(id, {"data": chance.randbytes(size)}) for id, size in zip(ids, sizes)]
    users.put_many(items)
    expected.update(items)


def check(users, expected, chance):
    ids = [*chance.choices(IDS, k=COUNT), *IDS[:3] * 2, "absent"]
    assert [each and each.fields for each in users.get_many(ids)] == [*map(expected.get, ids)]
    assert [(each.id, each.fields) for each in users.scan()] == sorted(expected.items())
    last = [each.id for each in islice(users.scan(reverse=True), 100)]
    assert last == sorted(expected, reverse=True)[:100]


@pytest.mark.slow
@pytest.mark.parametrize("seed", [0], indirect=True)
@pytest.mark.parametrize(
    "hash_mask", [2**64 - 1, 0xFFFC << 48 | 1], ids=["hashes", "collisions"], indirect=True
)
def test_batches_match_a_model(hash_mask, persistent, seed):
    chance, expected = random.Random(seed), {}
    users = persistent.open(cache_size=1).create_collection("users")
    write(users, expected, chance, chance.sample(IDS, COUNT * 9 // 10))
    for turn in range(4):
        db = persistent.reopen()
        users = db["users"]
        if turn == 2:
            db.compact()
        check(users, expected, chance)
        write(users, expected, chance, chance.sample(IDS, 200))
        gone = chance.sample(sorted(expected), 200)
        users.delete_many(gone[:100])
        users.put_many(((id, {}) for id in gone[100:]), ttl=3600)
        for id in gone:
            del expected[id]
        db._backend.engine.evict_all()
        with engines_ahead(3601):
            check(users, expected, chance)
            assert len(users) == len(expected)


@pytest.mark.parametrize("read", ["scan", "get_many"])
def test_each_document_counts_once_and_is_cached_if_there_is_space(persistent, read):
    persistent.open(cache_size=4).create_collection("users").put_many((id, {}) for id in IDS[:200])
    db = persistent.reopen()
    users, counts = db["users"], []
    db._backend.engine.evict_all()
    for _ in range(3):
        before = db.stats()
        assert len(list(users.scan() if read == "scan" else users.get_many(IDS[:200]))) == 200
        after = db.stats()
        counts.append(after.cache_misses - before.cache_misses)
        assert counts[-1] + after.cache_hits - before.cache_hits == 200
    assert counts[0] > 0 and sum(counts) < 400


def test_a_scan_in_log_order_evicts_nothing_from_a_full_cache(persistent):
    db = persistent.open(cache_size=1)
    users = db.create_collection("users")
    users.put_many((id, {"data": bytes(1000)}) for id in IDS[:3000])
    misses = []
    for _ in range(2):
        before = db.stats().cache_misses
        assert len(list(users.scan(limit=50))) == 50
        misses.append(db.stats().cache_misses - before)
    assert misses[0] == misses[1] > 0


@pytest.mark.parametrize(("limit", "is_cached"), [(30, True), (300, False), (None, False)])
def test_only_a_short_scan_caches_scattered_documents(persistent, limit, is_cached):
    db = persistent.open(cache_size=1)
    users = db.create_collection("users")
    users.put_many((id, {"data": bytes(1000)}) for id in random.Random(0).sample(IDS, COUNT))
    misses = []
    for _ in range(3):
        before = db.stats().cache_misses
        assert [each.id for each in islice(users.scan(limit=limit), 30)] == IDS[:30]
        misses.append(db.stats().cache_misses - before)
    assert misses[0] > 20
    assert misses[-1] < 5 if is_cached else misses[-1] > 20
