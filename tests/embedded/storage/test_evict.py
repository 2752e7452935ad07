"""evict=True makes the database a cache: it evicts the least used documents to accept writes."""

import random

import pytest

import velocity
from support.threads import run_threads
from velocity import ConfigError, MemoryLimitError

MEMORY = 4 << 20


@pytest.fixture
def db():
    with velocity.open(max_memory=MEMORY, evict=True) as db:
        yield db


def fill(collection, count, size=100, prefix="k"):
    for n in range(count):
        collection.put(f"{prefix}{n}", {"n": n, "data": bytes(size)})


def test_writes_beyond_max_memory_evict_old_documents(db):
    cache = db.create_collection("cache")
    fill(cache, 60_000)
    assert 10_000 < len(cache) < 40_000
    assert db.stats().memory_usage <= MEMORY
    assert cache["k59999"]["n"] == 59_999
    assert "k0" not in cache
    assert len(list(cache)) == cache.count({"n": {"$gte": 0}}) == len(cache)


def make_collections(db, path):
    for n in range(300):
        db.create_collection(f"more{n}")


NEEDS_MEMORY = {
    "watch": lambda db, path: db["cache"].watch().close(),
    "backup": lambda db, path: db.backup(path / "cache.vdb"),
    "create_collection": make_collections,
}


@pytest.mark.parametrize("call", NEEDS_MEMORY)
def test_a_full_cache_evicts_for_other_allocations(call, db, tmp_path):
    cache = db.create_collection("cache")
    for begin in range(0, 12_000, 20):
        cache.put_many((str(n), {"data": bytes(600)}) for n in range(begin, begin + 20))
    before = len(cache)
    NEEDS_MEMORY[call](db, tmp_path)
    assert len(cache) > before / 2
    assert db.stats().memory_usage <= MEMORY


def test_frequently_read_documents_are_not_evicted(db):
    cache = db.create_collection("cache")
    hot = [f"hot{n}" for n in range(500)]
    cache.put_many((id, {"hot": True}) for id in hot)
    for part in range(60):
        assert None not in cache.get_many(hot)
        fill(cache, 1000, prefix=f"{part}-")
    assert "0-0" not in cache


def test_memory_is_reused_for_other_document_sizes(db):
    cache = db.create_collection("cache")
    for size in (50, 5_000, 200, 300_000, 20):
        fill(cache, 3 * MEMORY // (size + 200), size, f"{size}-")
        stored = sum(
            size + 100 for id in cache if id.startswith(f"{size}-")
        )  # reads prevent eviction
        assert stored > MEMORY / 2, size
        assert db.stats().memory_usage <= MEMORY


def test_evicted_documents_leave_the_indexes(db):
    cache = db.create_collection("cache")
    cache.create_index("n")
    feed = cache.watch()
    fill(cache, 30_000)
    assert len(cache) < 30_000
    for n in (0, 29_999):
        found = cache.find({"n": n}).documents
        assert [doc.id for doc in found] == [f"k{n}"] * (f"k{n}" in cache)
        assert cache.count({"n": n}) == len(found)
    feed.close()


def test_an_index_is_built_in_a_full_cache(db):
    cache = db.create_collection("cache")
    fill(cache, 30_000)
    before = len(cache)
    cache.create_index("n")
    assert 0 < len(cache) < before
    assert cache.explain({"n": 29_999})["index"] == ["n_1"]
    assert cache.count({"n": {"$gte": 0}}) == len(cache)


def test_oversized_write_is_rejected_without_evicting(db):
    cache = db.create_collection("cache")
    fill(cache, 1000)
    with pytest.raises(MemoryLimitError, match="half"):
        cache.put("large", {"data": bytes(MEMORY // 2)})
    with pytest.raises(MemoryLimitError, match="half"):
        cache.put_many((f"x{n}", {"data": bytes(1000)}) for n in range(MEMORY // 2000))
    assert len(cache) == 1000
    cache.put("large", {"data": bytes(MEMORY // 3)})
    assert len(cache["large"]["data"]) == MEMORY // 3


def test_stats_count_hits_and_misses(db):
    cache = db.create_collection("cache")
    cache.put_many((str(n), {}) for n in range(10))
    for n in range(20):
        cache.get(str(n))
    cache.get_many(str(n) for n in range(8, 12))
    stats = db.stats()
    assert (stats.cache_hits, stats.cache_misses) == (12, 12)
    assert stats.cache_hit_ratio == 0.5


def test_concurrent_use_stays_within_max_memory(db):
    cache = db.create_collection("cache")
    cache.create_index("n")

    def work(seed):
        chance = random.Random(seed)
        for _ in range(3000):
            id, n = f"k{chance.randrange(20_000)}", chance.randrange(1000)
            match chance.randrange(8):
                case 0:
                    cache.delete(id)
                case 1:
                    cache.update_where({"n": n}, {"$set": {"seen": True}}, limit=2)
                case 2 | 3:
                    found = cache.get(id)
                    assert found is None or found["id"] == id
                case _:
                    ttl = chance.choice([None, 0.001, 60])
                    cache.put(id, {"id": id, "n": n, "data": bytes(chance.randrange(900))}, ttl=ttl)

    run_threads(work, 4)
    assert db.stats().memory_usage <= MEMORY
    documents = list(cache.values())
    for n in range(0, 1000, 97):
        assert {doc.id for doc in cache.find({"n": n})} <= {
            doc.id for doc in documents if doc["n"] == n
        }


@pytest.mark.parametrize(
    ("settings", "cause"),
    [
        ({"max_memory": "64MB", "data_dir": "data"}, "requires an in-memory database"),
        ({"data_dir": "data", "storage_mode": "hybrid"}, "requires an in-memory database"),
        ({}, "max_memory"),
        ({"max_memory": "64MB", "evict": "yes"}, "True or False"),
    ],
)
def test_invalid_cache_settings_are_rejected(tmp_path, monkeypatch, settings, cause):
    monkeypatch.chdir(tmp_path)
    with pytest.raises(ConfigError, match=cause):
        velocity.open(**{"evict": True, **settings})
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize("indexed", [False, True])
def test_few_survivors_do_not_pin_the_memory_of_their_size_class(indexed):
    with velocity.open(max_memory="2MB", evict=True) as db:
        cache, read = db.create_collection("cache"), {}
        if indexed:
            cache.create_index("n")
        for size in (20, 300, 440, 900, 100, 2000, 20):
            count = 5_000_000 // (80 + size) // 20
            for turn in range(20):
                for n in range(count):
                    cache.put(f"{size}-{turn}-{n}", {"text": "x" * size, "n": n})
                read[f"{size}-{turn}-{n}"] = size
                assert [len(doc["text"]) for doc in cache.get_many([*read])] == list(read.values())
            assert len(cache) * (size + 100) > 1_300_000, size
            assert cache.count({"n": {"$gte": 0}}) == len(cache)
            assert db.stats().memory_usage <= 2**21
