"""Merging of runs: which are merged and when, what survives, and which runs a lookup skips."""

import random

import pytest

import velocity
from support.crash.files import flip
from support.crash.runs import MAPS, PAGE, TREES, listed
from support.waiting import eventually
from velocity._core import engine


def small(store):
    return store.open(cache_size="100KB")


def add_runs(store, *counts):
    """Open the database once per count. Each session leaves one run in each run group."""
    first = 0
    for count in counts:
        with store.open() as db:
            jobs = db.create_collection("jobs", if_not_exists=True)
            jobs.create_index("n")
            jobs.put_many((str(n), {"n": n}) for n in range(first, first + count))
        first += count


def test_cold_read_skips_runs_without_the_document(persistent):
    add_runs(persistent, 20_000, 4000, 1000)
    oldest, *newer = (str(run.path) for run in listed(persistent.path, MAPS))
    assert len(newer) == 2
    reads = []
    with small(persistent) as db:
        engine.file_watch(
            lambda point, path, to, done, error: done and point == "read" and reads.append(path)
        )
        try:
            assert all(db["jobs"][str(n)]["n"] == n for n in range(1000))
        finally:
            engine.file_watch(None)
        assert all(db["jobs"][str(n)]["n"] == n for n in range(20_000, 25_000))
    runs = [path for path in reads if path.endswith(".run")]
    assert runs.count(oldest) > 900
    assert set(runs) <= {oldest, *newer}
    assert len(runs) - runs.count(oldest) < 150


def test_corrupt_bloom_filter_loses_no_document(persistent):
    add_runs(persistent, 20_000)
    (run,) = listed(persistent.path, MAPS)
    assert run.pages > run.root + 1
    flip(run.path, (run.root + 1) * PAGE + 100)
    (error,) = velocity.verify(persistent.path).errors
    assert run.path.name in error
    with small(persistent) as db:
        assert all(str(n) in db["jobs"] for n in range(20_000))
        assert "indexes were rebuilt" in db.health().checks["recovery"]


def test_frequently_read_keydir_runs_are_merged(persistent):
    add_runs(persistent, 20_000, 100)
    trees, maps = (listed(persistent.path, family) for family in (TREES, MAPS))
    assert len(trees) == len(maps) == 2
    with small(persistent) as db:
        assert all(str(n) in db["jobs"] for n in range(10_000))
        eventually(lambda: len(listed(persistent.path, MAPS)) == 1)
    assert listed(persistent.path, TREES) == trees


def test_frequently_read_tree_runs_are_merged(persistent):
    with small(persistent) as db:
        db.create_collection("jobs").create_index("name", unique=True)
    for first, end in (0, 20_000), (20_000, 20_100):
        with persistent.open() as db:
            db["jobs"].put_many((str(n), {"name": 2 * n}) for n in range(first, end))
    oldest, _ = listed(persistent.path, TREES)
    with small(persistent) as db:
        db["jobs"].put_many((f"new{n}", {"name": 2 * n + 1}) for n in range(10_000))
        eventually(lambda: oldest not in listed(persistent.path, TREES))


def test_large_tree_runs_are_merged_lazily(persistent):
    """Keydir runs, in contrast, are merged as soon as there are four."""
    names = (f"{n:0>8}{'.' * 500}" for n in range(16_000))
    for session in range(1, 9):
        with persistent.open() as db:
            db.create_collection("jobs", if_not_exists=True).put_many(
                (next(names), {}) for _ in range(2000)
            )
        assert len(listed(persistent.path, TREES)) == (session if session < 8 else 1)
        assert len(listed(persistent.path, MAPS)) < 4


@pytest.mark.parametrize("seed", range(4), indirect=True)
@pytest.mark.slow
def test_merge_that_copies_leaves_preserves_keys_and_counts(persistent, seed):
    """Keys arrive in long sequences. Some are deleted, and some fall between existing keys."""
    chance, expected = random.Random(seed), {}
    for first in chance.sample(range(0, 24_000, 4000), 6):
        with persistent.open() as db:
            jobs = db.create_collection("jobs", if_not_exists=True)
            jobs.create_index("n")
            gone = sorted(expected)[chance.randrange(len(expected) + 1) :][
                : chance.choice([3, 2000])
            ]
            jobs.delete_many(gone)
            new = [*range(first, first + 4000), *chance.sample(range(24_000), 3)]
            new = {f"{n:05}{'.' * (n % 7)}": n for n in new}
            jobs.put_many((id, {"n": n}) for id, n in new.items())
        for id in gone:
            del expected[id]
        expected |= new
    assert len(listed(persistent.path, TREES)) < 4
    assert not velocity.verify(persistent.path).errors
    with persistent.open() as db:
        jobs = db["jobs"]
        for limit in chance.sample(range(24_000), 30):
            assert jobs.count({"n": {"$lt": limit}}) == sum(n < limit for n in expected.values())
        assert list(jobs) == [doc.id for doc in jobs.find(sort="n")] == sorted(expected)
        assert "indexes were rebuilt" not in db.health().checks["recovery"]


@pytest.mark.parametrize("seed", [0], indirect=True)
@pytest.mark.parametrize(
    "hash_mask", [2**64 - 1, 0xFFF0 << 48 | 1], ids=["hashes", "collisions"], indirect=True
)
@pytest.mark.slow
def test_keydir_runs_match_the_documents(hash_mask, persistent, seed):
    """Keys cancel within a flush and across runs, and some collections are emptied or dropped."""
    chance, expected = random.Random(seed), {name: {} for name in "abc"}
    for session in range(16):
        with persistent.open() as db:
            for name, model in expected.items():
                items = db.create_collection(name, if_not_exists=True)
                assert {each.id: each["n"] for each in items.scan()} == model
                ids = [str(n) for n in range(chance.choice([3, 3000]))]
                written = chance.choices(ids, k=chance.choice([1, 100, 3000]))
                ttl = chance.choice([None, 3600])
                items.put_many(((id, {"n": session}) for id in written), ttl=ttl)
                model.update(dict.fromkeys(written, session))
                gone = chance.sample(sorted(model), len(model) // chance.choice([1, 3, 50, 50]))
                items.delete_many(gone)
                for id in gone:
                    del model[id]
            if session % 5 == 4:
                db.drop_collection("b")
                expected["b"].clear()
            assert "rebuilt" not in db.health().checks["recovery"]
        assert 0 < len(listed(persistent.path, MAPS)) < 8
        assert not velocity.verify(persistent.path).errors
