"""$lookup with `let`: equalities in $expr select the foreign documents, with the same results."""

import random
from datetime import UTC, datetime

import pytest

from velocity import QueryError
from velocity.py.language.aggregate import stages

VALUES = [
    *(None, 0, 1, 1.0, 2, True, "1", "a", b"a", float("nan")),
    *(datetime(2020, 1, 1, tzinfo=UTC), [], [1], [1, 2], [None], [[1]]),
    *({}, {"x": 1}, {"x": None}, {"x": [1]}, [{"x": 1}], {"0": 1}),
]
CONDITIONS = [
    {"$expr": {"$eq": ["$b", "$$v"]}},
    {"$expr": {"$eq": ["$$v.x", "$b"]}},
    {"$expr": {"$eq": ["$b.x", "$$v"]}},
    {"$expr": {"$eq": ["$b.0", "$$v"]}},
    {"$expr": {"$eq": ["$_id", "$$v"]}},
    {"$expr": {"$eq": ["$b", {"$ifNull": ["$$v", 1]}]}},
    {"$expr": {"$and": [{"$gte": ["$n", "$$w"]}, {"$eq": ["$b", "$$v"]}]}},
    {"$expr": {"$and": [{"$eq": ["$n", "$$w"]}, {"$eq": ["$b", "$$v"]}]}},
    {"$and": [{"n": {"$lt": 2}}, {"$expr": {"$eq": ["$b", "$$v"]}}]},
    {"$expr": {"$or": [{"$eq": ["$n", "$$w"]}, {"$eq": ["$b", "$$v"]}]}},
    {"$expr": {"$eq": ["$b", {"$ifNull": ["$$v", "$n"]}]}},
]
OPAQUE = {"$skip": 0}  # hides the stages after it from the join


def lookup(*pipeline, let=None):
    let = {"v": "$a", "w": "$n"} if let is None else let
    return {"$lookup": {"from": "there", "let": let, "pipeline": list(pipeline), "as": "m"}}


def documents(rng, name, count):
    for n in range(count):
        value = rng.choice(VALUES)
        id = "a" if n == 7 else f"d{n}"
        yield id, {"n": n % 3, **({} if n % 9 == 0 else {name: value})}


@pytest.fixture
def examined(monkeypatch):
    """Counts the documents that $match stages evaluate in this process."""
    seen = []
    call = stages.Match.__call__

    def counting(self, documents):
        return call(self, (seen.append(None) or each for each in documents))

    monkeypatch.setattr(stages.Match, "__call__", counting)
    return seen


@pytest.mark.parametrize("indexed", [False, True])
def test_results_equal_those_of_a_nested_loop(db, indexed):
    rng = random.Random(int(indexed))
    here, there = db.create_collection("here"), db.create_collection("there")
    here.put_many(documents(rng, "a", 24))
    there.put_many(documents(rng, "b", 45))
    for path in ("b", "b.x", "b.0") if indexed else ():
        there.create_index(path)
    for condition in CONDITIONS:
        rest = [{"$match": condition}, {"$limit": 3}, {"$project": {"n": 1}}]
        expected = here.aggregate([lookup(OPAQUE, *rest)])
        assert repr(here.aggregate([lookup(*rest)])) == repr(expected), condition
        for each in expected[::3] if indexed else ():  # one document, which uses the index
            [alone] = here.aggregate([{"$match": {"_id": each["_id"]}}, lookup(*rest)])
            assert alone["m"] == each["m"], (condition, each)


@pytest.mark.parametrize("indexed", [False, True])
def test_the_pipeline_runs_only_on_the_selected_documents(db, examined, indexed):
    here, there = db.create_collection("here"), db.create_collection("there")
    here.put_many((f"h{n}", {"a": n}) for n in range(5))
    there.put_many((f"t{n}", {"b": n}) for n in range(200))
    if indexed:
        there.create_index("b")
    found = here.aggregate([lookup({"$match": CONDITIONS[0]})])
    assert [each["m"] for each in found] == [[{"_id": f"t{n}", "b": n}] for n in range(5)]
    assert len(examined) <= 5


def test_a_nested_lookup_joins_on_an_outer_variable(db):
    db.create_collection("here").put_many((f"h{n}", {"a": n}) for n in range(2))
    db.create_collection("there").put_many((f"t{n}", {"b": n}) for n in range(3))
    inner = lookup({"$match": CONDITIONS[0]}, let={})
    found = db["here"].aggregate([lookup({"$limit": 2}, inner)])
    assert [[each["m"] for each in one["m"]] for one in found] == [
        [[{"_id": f"t{n}", "b": n}]] * 2 for n in range(2)
    ]


def test_a_key_that_fails_is_reported_only_if_it_is_evaluated(db):
    db.create_collection("here").put("h", {"a": "text"})
    there = db.create_collection("there")
    stage = lookup({"$match": {"$expr": {"$eq": ["$b", {"$add": ["$$v", 1]}]}}})
    assert db["here"].aggregate([stage])[0]["m"] == []
    there.put("t", {"b": 1})
    with pytest.raises(QueryError, match=r"stage 0: \$match: \$expr: \$eq: \$add"):
        db["here"].aggregate([stage])
