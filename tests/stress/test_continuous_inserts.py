"""Calls that read a whole collection finish while writers keep adding to it."""

import threading
from functools import partial

import pytest

import velocity
from support.threads import run_threads
from velocity import UniqueError

pytestmark = pytest.mark.slow

COUNT = 60_000
INSERTS_MAX = 2_000_000  # the calls finish after about 500,000


def insert_batch(events, first, size):
    events.put_many([(str(n), {"key": f"{n:0100}", "n": n}) for n in range(first, first + size)])


@pytest.fixture
def events(tmp_path):
    with velocity.open(tmp_path, storage_mode="persistent", cache_size=1) as db:
        events = db.create_collection("events")
        for first in range(0, COUNT, 5000):
            insert_batch(events, first, 5000)
        yield events


def beside_inserts(events, call, writers=2, batch=2000):
    done = threading.Event()

    def work(number):
        if number == writers:
            try:
                return call()
            finally:
                done.set()
        for first in range(COUNT + number * batch, INSERTS_MAX, writers * batch):
            if done.is_set():
                return None
            insert_batch(events, first, batch)
        raise AssertionError("the inserts outran the call")

    return run_threads(work, writers + 1)[writers]


@pytest.mark.parametrize("unique", [False, True])
def test_index_build(events, unique):
    beside_inserts(events, lambda: events.create_index("key", unique=unique))
    assert events.indexes[0].entries == len(events)


def test_index_build_beside_writers_that_always_queue_for_the_lock(events):
    beside_inserts(events, lambda: events.create_index("key"), writers=16, batch=1500)
    assert events.indexes[0].entries == len(events)


def test_index_build_in_memory_beside_small_batches():
    with velocity.open() as db:
        events = db.create_collection("events")
        insert_batch(events, 0, COUNT)
        beside_inserts(events, lambda: events.create_index("key"), writers=16, batch=1000)
        assert events.indexes[0].entries == len(events)


def test_duplicates_beyond_the_inserted_keys_are_found(events):
    events.put_many((id, {"key": "last"}) for id in "ab")
    with pytest.raises(UniqueError):
        beside_inserts(events, lambda: events.create_index("key", unique=True))


def test_unindexed_count(events):
    count = partial(events.count, {"n": {"$lt": COUNT}})
    assert beside_inserts(events, count, writers=4, batch=10_000) == COUNT


def test_unindexed_find(events):
    find = partial(events.find, {"n": {"$lt": 1000}})
    found = beside_inserts(events, find, writers=4, batch=10_000)
    assert sorted(document["n"] for document in found) == list(range(1000))
