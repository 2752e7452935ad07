"""Sorted queries with a limit agree with sorting in Python, page by page, with and without indexes
and cached columns."""

import threading
from datetime import UTC, datetime, timedelta
from random import Random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import velocity
from support.models import naive_aggregate as naive
from support.threads import run_threads

COUNT = 500  # documents: with fewer than 100 nothing is cached
START = datetime(2024, 1, 1, tzinfo=UTC)
VALUES = {
    "ints": lambda chance: chance.choice([chance.randrange(-20, 20), 2**62, -(2**63), 2**63 - 1]),
    "few ints": lambda chance: chance.randrange(3),
    "floats": lambda chance: chance.choice(
        [chance.uniform(-5, 5), 0.0, -0.0, float("inf"), float("-inf"), float("nan"), 1e-310]
    ),
    "numbers": lambda chance: chance.choice(
        [chance.randrange(-3, 3), chance.uniform(-3, 3), 2**53 + 1]
    ),
    "times": lambda chance: START + timedelta(hours=chance.randrange(-50, 50)),
    "missing": lambda chance: chance.choice([None, ..., chance.randrange(-5, 5)]),
    "texts": lambda chance: chance.choice(["a", "b", "", 5]),
    "lists": lambda chance: chance.choice([[1, 5], [], 3, 4]),
}


def keys(documents, descending):
    """Return the sort keys. An array sorts by its least or greatest element, and an empty one
    first."""

    def key(value):
        if value == []:
            return (-1,)
        return (max if descending else min)(
            map(naive.order, value if isinstance(value, list) else [value])
        )

    return [key(doc.get("k")) for doc in documents]


@pytest.mark.slow
@pytest.mark.parametrize("kind", VALUES)
@settings(max_examples=6)
@given(
    seed=st.integers(0, 2**32), index=st.sampled_from([None, "k", "g"]), descending=st.booleans()
)
def test_pages_concatenate_to_the_sorted_result(kind, seed, index, descending):
    chance = Random(seed)
    with velocity.open() as db:
        c = db.create_collection("c")
        if index:
            c.create_index(index)
        for _ in range(2):  # the second round changes some documents, which updates the columns
            for n in chance.sample(range(COUNT), COUNT if not len(c) else 40):
                value = VALUES[kind](chance)
                c.put(f"d{n}", {"g": n % 3} | ({} if value is ... else {"k": value}))
            for filter in ({}, {"g": 1}, {"g": {"$gte": 1}}):
                whole = sorted(keys(c.find(filter), descending), reverse=descending)
                size = chance.choice([1, 7, 60])
                for _ in range(3):  # columns are cached from the second read on
                    pages = [
                        list(
                            c.find(filter, sort="-k" if descending else "k", limit=size, offset=at)
                        )
                        for at in range(0, len(whole), size)
                    ]
                    found = [doc for page in pages for doc in page]
                    assert len({doc.id for doc in found}) == len(found) == len(whole)
                    assert keys(found, descending) == whole


@pytest.mark.parametrize("least", [-(2**63), -(2**63) + 1])
@pytest.mark.parametrize("sort", ["k", "-k"])
def test_the_least_integers_are_found_in_cached_columns(least, sort):
    with velocity.open() as db:
        c = db.create_collection("c")
        c.put_many((f"d{n}", {"k": least}) for n in range(COUNT))
        for _ in range(3):
            assert [doc["k"] for doc in c.find({}, sort=sort, limit=3)] == [least] * 3


def test_top_result_is_correct_during_concurrent_writes():
    """One document stays at 50 while others alternate between 100 and 0, so 0 is never the top."""
    with velocity.open() as db:
        c = db.create_collection("c")
        c.put_many((f"d{n}", {"k": 0}) for n in range(2000))
        c.put("stays", {"k": 50})
        done = threading.Event()

        def work(thread):
            if thread:
                chance = Random(thread)
                while not done.is_set():
                    id = f"d{chance.randrange(2000)}"
                    c.put(id, {"k": 100})
                    c.put(id, {"k": 0})
                return
            try:
                for _ in range(400):
                    first = c.find_one({}, sort="-k")
                    assert first["k"] >= 50
            finally:
                done.set()

        run_threads(work, 3)


def test_top_result_excludes_expired_documents():
    with velocity.open() as db:
        c = db.create_collection("c")
        c.put_many((f"d{n}", {"k": n}) for n in range(500))
        for turn in range(50):
            c.put(f"short{turn}", {"k": 1000}, ttl=0.001)
            before = datetime.now(UTC)
            doc = c.find_one({}, sort="-k")
            assert doc["k"] == 499 or doc.expires > before
