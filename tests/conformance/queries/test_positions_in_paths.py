"""Paths with an array position followed by a name, such as "r.0.a". Sorts, claims and indexes use
the element at that position, and an index never changes the result."""

import random

import pytest

from support.models.filter_oracle import matches
from velocity import UniqueError

RESULTS = {
    "ann": {"r": [{"a": 3}, {"a": 1}]},
    "bob": {"r": [{"a": 2}, {"a": 9}]},
    "cid": {"r": [{"b": 2}, {"a": 9}]},
    "dan": {"r": []},
    "eve": {"r": [{"a": 1}]},
}


@pytest.fixture(params=["without an index", "with an index", "with a wider index"])
def games(db, request):
    games = db.create_collection("games")
    games.put_many(RESULTS.items())
    if request.param != "without an index":
        games.create_index("r.0.a" if request.param == "with an index" else ["r.0.a", "n"])
    return games


def test_sort_by_a_positional_path(games):
    for _ in range(3):  # the plan is cached after the first query
        found = [each.id for each in games.find(sort=["r.0.a", "_id"])]
        assert found == ["cid", "dan", "eve", "bob", "ann"]
        assert [each.id for each in games.find({"r.0.a": {"$gt": 0}}, sort="-r.0.a")] == [
            "ann",
            "bob",
            "eve",
        ]
        assert games.find_one({"r.0.a": {"$gt": 0}}, sort="r.0.a").id == "eve"
    staged = games.aggregate([{"$sort": {"r.0.a": 1, "_id": 1}}])
    assert [each["_id"] for each in staged] == ["cid", "dan", "eve", "bob", "ann"]


@pytest.mark.needs("atomic")
def test_claims_follow_a_positional_sort(games):
    claimed = [
        games.find_one_and_update({"r.0.a": {"$gte": 1}, "n": None}, {"n": 1}, sort="r.0.a")
        for _ in range(4)
    ]
    assert [each and each.id for each in claimed] == ["eve", "bob", "ann", None]


def test_cached_plan_handles_null_at_a_position(games):
    for wanted in (3, None, 3, None):
        oracle = {id for id, fields in RESULTS.items() if matches(fields, {"r.0.a": wanted})}
        assert {each.id for each in games.find({"r.0.a": wanted})} == oracle
        assert {each.id for each in games.find({"r.0.a": {"$in": [wanted, 7]}})} == oracle
        assert games.count({"r.0.a": wanted}) == len(oracle)


@pytest.mark.needs("unique_indexes")
def test_unique_index_covers_only_the_given_position(db):
    games = db.create_collection("games")
    games.create_index("r.0.a", unique=True)
    games.create_index("r.0.b.0", unique=True, where={"r.0.b": {"$exists": True}})
    games.put("one", {"r": [{"a": 1, "b": [1]}, {"a": 2}]})
    games.put("two", {"r": [{"a": 2, "b": [2]}, {"a": 1}]})
    for wrong in ({"a": 1}, {"a": 3, "b": [2, 5]}):
        with pytest.raises(UniqueError):
            games.put("three", {"r": [wrong]})
    games.put("none", {"r": [{}]})
    with pytest.raises(UniqueError):
        games.put("none too", {"r": [{}]})


@pytest.mark.needs("unique_indexes")
def test_unique_positional_index_survives_a_reopen(durable):
    db = durable.open()
    games = db.create_collection("games")
    games.create_index("r.0.a", unique=True)
    games.put_many([("one", {"r": [{"a": 1}, {}]}), ("two", {"r": [{"a": 2}, {}]})])
    games = durable.reopen().collection("games")
    assert games.find_one({"r.0.a": 2}).id == "two"
    with pytest.raises(UniqueError):
        games.put("three", {"r": [{"a": 1}]})
    if "storage_primitives" in durable.backend.lacks:  # a StorageBackend does not count entries
        assert games.indexes[0].entries == 2


def some_value(rng, depth=0):
    kind = rng.randrange(5 if depth < 3 else 3)
    if kind < 3:
        return rng.choice([None, 1, 2, "x"])
    if kind == 3:
        return [some_value(rng, depth + 1) for _ in range(rng.randrange(3))]
    return {
        name: some_value(rng, depth + 1) for name in rng.sample(["a", "0", "1"], rng.randrange(3))
    }


@pytest.mark.parametrize("path", ["r.0", "r.0.a", "r.1.a", "r.a.0", "r.0.0", "r.0.a.1"])
@pytest.mark.filterwarnings("ignore:queries cannot use index")  # MongoDB, for a position and key
def test_results_are_the_same_with_and_without_an_index(db, path):
    rng = random.Random(path)
    plain, indexed = db.create_collection("plain"), db.create_collection("indexed")
    indexed.create_index(path)
    for n in range(120):
        fields = {"r": some_value(rng)} if n else {"r": [[[1]], {"a": [2]}]}
        plain.put(str(n), fields)
        indexed.put(str(n), fields)
    for wanted in (
        None,
        1,
        2,
        "x",
        [],
        {"$gt": 1},
        {"$in": [1, None]},
        {"$in": [1, 2]},
        {"$exists": False},
        {"$ne": None},
    ):
        for sort in ([path, "_id"], ["-" + path, "_id"]):
            for _ in range(2):
                found = [each.id for each in indexed.find({path: wanted}, sort=sort)]
                assert found == [each.id for each in plain.find({path: wanted}, sort=sort)], (
                    wanted,
                    sort,
                )
                staged = plain.aggregate(
                    [
                        {"$match": {path: wanted}},
                        {"$sort": {name.lstrip("-"): -1 if name[0] == "-" else 1 for name in sort}},
                    ]
                )
                assert found == [each["_id"] for each in staged], (wanted, sort)
