"""A query with a small answer does not hold all the documents that it examines."""

import tracemalloc

import pytest

import velocity

COUNT, SIZE = 3000, 4000
LAST = {"$group": {"_id": "$state", "n": {"$max": {"$strLenCP": "$payload"}}}}
CALLS = {
    "count of a range": (lambda c: c.count({"_id": {"$gte": "job"}}), COUNT),
    "count of a range with a filter": (lambda c: c.count({"_id": {"$gte": "job"}, "odd": 1}), 1500),
    "count with $ne": (lambda c: c.count({"_id": {"$ne": "job1"}, "state": "new"}), COUNT - 1),
    "range with a sort": (
        lambda c: c.find({"_id": {"$gte": "job"}}, sort="-n", limit=1)[0]["n"],
        COUNT - 1,
    ),
    "$ne": (lambda c: c.find_one({"state": "new", "_id": {"$ne": "job0"}}, sort="n")["n"], 1),
    "sort by id": (lambda c: c.find_one({"odd": {"$gte": 0}}, sort="-_id").id, "job999"),
    "$match by index": (
        lambda c: c.aggregate([{"$match": {"n": {"$gte": 0}}}, LAST])[0]["n"],
        SIZE,
    ),
    "$match by scan": (
        lambda c: c.aggregate([{"$match": {"odd": {"$lt": 2}}}, LAST])[0]["n"],
        SIZE,
    ),
    "$sort": (lambda c: c.aggregate([{"$sort": {"odd": 1}}, LAST])[0]["n"], SIZE),
    "distinct": (lambda c: c.distinct("odd", {"_id": {"$ne": "job1"}, "state": "new"}), [0, 1]),
}


@pytest.fixture(scope="module")
def jobs():
    with velocity.open() as db:
        c = db.create_collection("jobs")
        c.create_index(["state", "n"])
        c.create_index("n")
        c.put_many(
            (f"job{n}", {"state": "new", "n": n, "odd": n % 2, "payload": "x" * SIZE})
            for n in range(COUNT)
        )
        c.aggregate([{"$limit": 1}, LAST])  # imports the stages
        yield c


@pytest.mark.parametrize("name", CALLS)
def test_memory_does_not_grow_with_the_matches(jobs, name):
    call, expected = CALLS[name]
    tracemalloc.start()
    try:
        assert call(jobs) == expected
        peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert peak < COUNT * SIZE / 2
