"""Merging of runs: which are merged and when, what survives, and which runs a lookup skips."""

from __future__ import annotations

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
    """A life for each count, which leaves a run of each family."""
    first = 0
    for count in counts:
        with store.open() as db:
            jobs = db.create_collection("jobs", if_not_exists=True)
            jobs.create_index("n")
            jobs.put_many((str(n), {"n": n}) for n in range(first, first + count))
        first += count


def test_a_cold_read_passes_the_runs_that_lack_its_document(persistent):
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


def test_a_damaged_filter_loses_no_document(persistent):
    add_runs(persistent, 20_000)
    (run,) = listed(persistent.path, MAPS)
    assert run.pages > run.root + 1
    flip(run.path, (run.root + 1) * PAGE + 100)
    (error,) = velocity.verify(persistent.path).errors
    assert run.path.name in error
    with small(persistent) as db:
        assert all(str(n) in db["jobs"] for n in range(20_000))
        assert "built anew" in db.health().checks["recovery"]


def test_maps_that_are_read_much_are_joined(persistent):
    add_runs(persistent, 20_000, 100)
    trees, maps = (listed(persistent.path, family) for family in (TREES, MAPS))
    assert len(trees) == len(maps) == 2
    with small(persistent) as db:
        assert all(str(n) in db["jobs"] for n in range(10_000))
        eventually(lambda: len(listed(persistent.path, MAPS)) == 1)
    assert listed(persistent.path, TREES) == trees


def test_trees_that_are_read_much_are_joined(persistent):
    with small(persistent) as db:
        db.create_collection("jobs").create_index("name", unique=True)
    for first, end in (0, 20_000), (20_000, 20_100):
        with persistent.open() as db:
            db["jobs"].put_many((str(n), {"name": 2 * n}) for n in range(first, end))
    oldest, _ = listed(persistent.path, TREES)
    with small(persistent) as db:
        db["jobs"].put_many((f"new{n}", {"name": 2 * n + 1}) for n in range(10_000))
        eventually(lambda: oldest not in listed(persistent.path, TREES))


def test_large_runs_of_trees_are_joined_late(persistent):
    """Those of maps are joined when they are four."""
    names = (f"{n:0>8}{'.' * 500}" for n in range(16_000))
    for life in range(1, 9):
        with persistent.open() as db:
            db.create_collection("jobs", if_not_exists=True).put_many(
                (next(names), {}) for _ in range(2000)
            )
        assert len(listed(persistent.path, TREES)) == (life if life < 8 else 1)
        assert len(listed(persistent.path, MAPS)) < 4


@pytest.mark.parametrize("seed", range(4))
def test_leaves_that_are_copied_keep_keys_and_counts(persistent, seed):
    """Keys come in long rows, and some go or fall between others."""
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
        assert "built anew" not in db.health().checks["recovery"]
