"""$expr uses indexes where it compares a field with a value, and gives the same as without them."""

import itertools
import random

import pytest

import velocity
from support.models.language_edges import OPERATORS, VALUES, WANTED
from velocity._core.usage import unchecked


@pytest.fixture(scope="module")
def things():
    with velocity.open() as db:
        made = db.create_collection("things")
        for at, value in enumerate(VALUES):
            made.put(f"{at:02}", {"a": value, "c": at % 3})
        made.put("none", {"c": 1})
        yield made


@pytest.mark.slow
@pytest.mark.parametrize("path", ["a", "a.b"])
@pytest.mark.parametrize("direction", ["", "-"])
@pytest.mark.parametrize("lists", [True, False])
def test_results_are_the_same_with_and_without_an_index(path, direction, lists):
    with velocity.open() as db:
        things = db.create_collection("things")
        kept = [value for value in VALUES if lists or "[" not in repr(value)]
        things.put_many((f"{at:02}", {"a": value}) for at, value in enumerate(kept))
        things.put("none", {})
        filters = [
            {"$expr": {operator: pair}}
            for operator, value in itertools.product(OPERATORS, WANTED)
            for pair in ([f"${path}", value], [value, f"${path}"])
        ]
        filters += [{path: {"$gte": 1}, **filter} for filter in filters]
        plain = [sorted(each.id for each in things.find(filter)) for filter in filters]
        for filter, ids in zip(filters, plain):  # evaluated in Python
            stage = [{"$skip": 0}, {"$match": filter}]
            assert sorted(each["_id"] for each in things.aggregate(stage)) == ids, filter
        things.create_index(f"{direction}{path}")
        for filter, ids in zip(filters, plain):
            for _ in range(2):  # the second query uses the cached plan
                assert sorted(each.id for each in things.find(filter)) == ids, filter
            assert things.count(filter) == len(ids), filter


def test_comparison_with_a_constant_uses_an_index():
    with velocity.open() as db:
        jobs = db.create_collection("jobs")
        jobs.put_many((f"{n}", {"n": n, "m": n % 7}) for n in range(5000))
        jobs.create_index("n")
        for expression, count in (
            ({"$eq": ["$n", 7]}, 1),
            ({"$gt": ["$n", 4990]}, 9),
            ({"$and": [{"$lte": [4990, "$n"]}, {"$eq": ["$m", 0]}]}, 2),
        ):
            plan = jobs.explain({"$expr": expression})
            assert (plan["plan"], plan["returned"]) == ("index", count)
            assert plan["documents_examined"] <= 10
        assert jobs.explain({"$expr": {"$gt": ["$n", "$m"]}})["plan"] == "scan"


def test_field_comparisons_agree_with_the_pipeline(things):
    pairs = [
        ({"$gt": ["$a", "$c"]}),
        {"$eq": ["$c", "$a"]},
        {"$not": [{"$lt": ["$a.b", "$c"]}]},
        {"$or": ["$a", {"$eq": ["$c", 2]}]},
    ]
    for expression in pairs:
        found = sorted(each.id for each in things.find({"$expr": expression}))
        staged = things.aggregate(
            [{"$project": {"is": expression}}, {"$match": {"$expr": {"$cond": ["$is", 1, 0]}}}]
        )
        assert found == sorted(each["_id"] for each in staged)


def test_id_and_root_in_expr_and_json_schema(things):
    assert [each.id for each in things.find({"$expr": {"$eq": ["$_id", "05"]}})] == ["05"]
    assert things.count({"$expr": {"$gt": ["$_id", 5]}}) == len(things)
    assert things.count({"$expr": {"$eq": ["$$ROOT.a", 5]}}) == 1
    assert things.count({"$jsonSchema": {"required": ["_id", "a"]}}) == len(things) - 1


@pytest.mark.parametrize("others", [0, 66_000], ids=["numbered", "inline"])
def test_the_id_hides_a_stored_field_of_its_name(others):
    with velocity.open() as db:
        some = db.create_collection("some")
        some.put("names", {f"f{n}": n for n in range(others)})
        unchecked(some.put, "a7", {"n": 1, "_id": {"b": 1}})
        unchecked(some.put, "b", {"_id": "b7", "n": 1})
        for filter, ids in [
            ({"_id": {"$regex": "7$"}}, ["a7"]),
            ({"_id.b": 1}, []),
            ({"$expr": {"$in": ["$_id", ["a7", "b7"]]}, "n": 1}, ["a7"]),
            ({"$jsonSchema": {"properties": {"_id": {"pattern": "7$"}}}}, ["a7"]),
        ]:
            assert [each.id for each in some.find(filter)] == ids, filter


def test_sample_rate_matches_a_fraction():
    random.seed(5)
    with velocity.open() as db:
        some = db.create_collection("some")
        some.put_many((f"{n}", {}) for n in range(1000))
        assert 300 < some.count({"$sampleRate": 0.5}) < 700
        assert some.count({"$sampleRate": 1, "$comment": "all"}) == 1000
