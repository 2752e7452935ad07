"""Stages behave as MongoDB documents them, with and without indexes; $out and $merge write."""

import pytest

import velocity
from support.models.language_pipelines import PIPELINES, SALES, as_bag
from velocity import QueryError
from velocity.py.language.aggregate.registry import all_stages

OTHERS = {  # cases of their own, here or in tests/conformance/queries/test_aggregate.py
    "$match", "$project", "$addFields", "$group", "$sort", "$limit", "$skip", "$unwind", "$count", "$facet", "$lookup",
    "$sample", "$out", "$merge", "$set", "$unset", "$setWindowFields",
}  # fmt: skip


@pytest.mark.parametrize("name", PIPELINES)
def test_results(name, db):
    collections, pipeline, wanted = PIPELINES[name]
    for collection, documents in collections.items():
        db.create_collection(collection).put_many(documents.items())
    first = db[next(iter(collections))]
    found = first.aggregate(pipeline)
    assert as_bag(found, wanted), found
    for field in {
        field for fields in next(iter(collections.values())).values() for field in fields
    }:
        first.create_index(field)
    assert as_bag(first.aggregate(pipeline), wanted)
    if "$documents" not in pipeline[0]:
        assert as_bag(first.aggregate([{"$skip": 0}, *pipeline]), wanted)


def test_every_stage_has_a_case():
    stages = set(all_stages())
    assert stages == {name.split()[0] for name in PIPELINES} & stages | OTHERS


@pytest.fixture
def sales(db):
    made = db.create_collection("sales")
    made.put_many(SALES.items())
    return made


def test_sample(sales):
    found = sales.aggregate([{"$sample": {"size": 3}}])
    assert len({each["_id"] for each in found}) == 3
    assert len(sales.aggregate([{"$sample": {"size": 100}}])) == 4


def test_out_replaces_a_collection(sales, db):
    db.create_collection("old").put("gone", {})
    for name in ("old", "new"):
        assert (
            sales.aggregate([{"$match": {"shop": "x"}}, {"$project": {"n": 1}}, {"$out": name}])
            == []
        )
        assert {id: each.to_dict() for id, each in db[name].items()} == {
            "a": {"n": 10},
            "c": {"n": 4},
            "d": {"n": 6},
        }
    assert sales.aggregate([{"$group": {"_id": {"shop": "$shop"}}}, {"$out": "new"}]) == []
    assert list(db["new"]) == ['{"shop":"x"}', '{"shop":"y"}']


MERGED = {
    "as it is": ({}, {"x": {"n": 20, "old": 1}, "y": {"n": 5}}),
    "replace": ({"whenMatched": "replace"}, {"x": {"n": 20}, "y": {"n": 5}}),
    "keep": ({"whenMatched": "keepExisting"}, {"x": {"n": 1, "old": 1}, "y": {"n": 5}}),
    "discard": ({"whenNotMatched": "discard"}, {"x": {"n": 20, "old": 1}}),
    "add": (
        {
            "let": {"more": "$n"},
            "whenMatched": [{"$set": {"n": {"$add": ["$n", "$$new.n", "$$more"]}}}],
        },
        {"x": {"n": 41, "old": 1}, "y": {"n": 5}},
    ),
}


@pytest.mark.parametrize("name", MERGED)
def test_merge(name, sales, db):
    options, wanted = MERGED[name]
    db.create_collection("sums").put("x", {"n": 1, "old": 1})
    group = {"$group": {"_id": "$shop", "n": {"$sum": "$n"}}}
    assert sales.aggregate([group, {"$merge": {"into": "sums", **options}}]) == []
    assert {id: each.to_dict() for id, each in db["sums"].items()} == wanted


def test_merge_by_other_fields(sales, db):
    sums = db.create_collection("sums")
    sums.put("one", {"shop": "x", "n": 0})
    keep = {"$project": {"shop": 1, "n": 1}}
    merge = {
        "into": "sums",
        "on": "shop",
        "whenMatched": [{"$set": {"n": {"$add": ["$n", "$$new.n"]}}}],
    }
    sales.aggregate([keep, {"$merge": merge}])
    assert sorted((each["shop"], each["n"]) for each in sums.values()) == [("x", 20), ("y", 5)]
    assert sums["one"]["n"] == 20


def test_merge_writes_all_or_nothing(sales, db):
    sums = db.create_collection("sums")
    sums.put("d", {})
    with pytest.raises(QueryError, match="document 'd' already exists"):
        sales.aggregate([{"$merge": {"into": "sums", "whenMatched": "fail"}}])
    assert list(sums) == ["d"]


@pytest.mark.parametrize(
    "stages",
    [
        [{"$merge": {"into": "new", "whenNotMatched": "fail"}}],
        [{"$merge": {"into": "new", "on": "missing"}}],
        [{"$limit": 1}, {"$set": {"_id": ""}}, {"$out": "new"}],
    ],
)
def test_a_failed_output_creates_no_collection(sales, db, stages):
    with pytest.raises(velocity.VelocityError):
        sales.aggregate(stages)
    assert "new" not in db


REFUSED = {
    "out in the middle": (
        [{"$out": "x"}, {"$limit": 1}],
        r"stage 0: \$out: must be the last stage",
    ),
    "out in a facet": (
        [{"$facet": {"a": [{"$out": "x"}]}}],
        r"\$out: cannot be used inside \$facet",
    ),
    "documents not first": ([{"$limit": 1}, {"$documents": []}], "must be the first stage"),
    "boundaries": (
        [{"$bucket": {"groupBy": "$n", "boundaries": [3, 1]}}],
        "boundaries must be strictly ascending",
    ),
    "outside": (
        [{"$bucket": {"groupBy": "$n", "boundaries": [0, 5]}}],
        "is outside the boundaries",
    ),
    "series": (
        [{"$bucketAuto": {"groupBy": "$n", "buckets": 1, "granularity": "R6"}}],
        "unknown series 'R6'",
    ),
    "root": ([{"$replaceWith": "$n"}], "the new document must be a dict, got int"),
    "window": (
        [{"$setWindowFields": {"output": {"a": {"$sum": 1, "window": {"documents": [-1, 1]}}}}}],
        "a bounded window requires sortBy",
    ),
    "redact": ([{"$redact": "$n"}], r"must evaluate to \$\$KEEP"),
    "variable": (
        [{"$lookup": {"from": "x", "as": "a", "pipeline": [{"$match": {"$expr": "$$who"}}]}}],
        r"unknown variable '\$\$who'",
    ),
    "union": ([{"$unionWith": {"coll": 1}}], "coll must be a collection name, got 1"),
}


@pytest.mark.parametrize("name", REFUSED)
def test_invalid_stage_is_rejected(name, sales):
    pipeline, text = REFUSED[name]
    with pytest.raises(QueryError, match=text):
        sales.aggregate(pipeline)


@pytest.mark.parametrize("path", ["k", "_id", "o.k"])
def test_lookup_is_the_same_with_and_without_an_index(path):
    with velocity.open() as db:
        left, right = db.create_collection("left"), db.create_collection("right")
        values = ["5", None, ["7", "8"], [], "none", 5]
        left.put_many((f"{at}", {"v": value} if at else {}) for at, value in enumerate(values))
        right.put_many((f"{n}", {"k": f"{n}", "o": {"k": [f"{n}", None]}}) for n in range(200))
        right.put("null", {"n": 1})
        stages = [
            {"$lookup": {"from": "right", "localField": "v", "foreignField": path, "as": "r"}}
        ]
        plain = left.aggregate(stages)
        if path != "_id":
            right.create_index(path)
        for again in (left.aggregate(stages), left.aggregate([{"$unionWith": "right"}, *stages])):
            for one in plain:
                found = next(each for each in again if each["_id"] == one["_id"])
                assert sorted(each["_id"] for each in found["r"]) == sorted(
                    each["_id"] for each in one["r"]
                )


def test_leading_stages_use_indexes():
    with velocity.open() as db:
        jobs = db.create_collection("jobs")
        jobs.put_many((f"{n}", {"n": n, "g": n % 3}) for n in range(25_000))
        jobs.create_index("n")
        match = {"$match": {"n": {"$lt": 10}}}
        assert not jobs._prefers_scan(match["$match"]) and jobs._prefers_scan({"n": {"$gte": 0}})
        assert (
            sum(
                each["c"]
                for each in jobs.aggregate([match, {"$group": {"_id": "$g", "c": {"$sum": 1}}}])
            )
            == 10
        )
        page = [{"$sort": {"n": -1}}, {"$skip": 2}, {"$limit": 2}, {"$project": {"_id": 0, "n": 1}}]
        assert jobs.aggregate(page) == [{"n": 24_997}, {"n": 24_996}]
        assert jobs.aggregate([match, *page]) == [{"n": 7}, {"n": 6}]


def test_explain_reports_the_stages_that_are_pushed_down(sales, db):
    sales.create_index("n")
    leading = [{"$match": {"n": {"$gt": 4}}}, {"$sort": {"n": -1}}, {"$limit": 2}]
    plan = sales.explain(pipeline=[*leading, {"$unset": "n"}, *leading[1:], {"$out": "never"}])
    assert plan["pipeline"] == {
        "pushed_down": ["$match", "$sort", "$limit"],
        "remaining": ["$unset", "$sort", "$limit", "$out"],
        "native": ["$match", "$sort", "$limit", "$unset"],
    }
    assert (plan["plan"], plan["order"], plan["returned"]) == ("index", "index", 2)
    assert "never" not in db
    assert sales.explain(pipeline=[{"$count": "n"}])["pipeline"]["pushed_down"] == ["$count"]
    with pytest.raises(QueryError, match="pipeline cannot be combined with filter"):
        sales.explain({"n": 1}, pipeline=[])


def test_an_operator_on_a_path_is_not_a_compound_group_key(sales):
    for key, wanted in (({"$toUpper": "$shop"}, ["X", "Y"]), ({"$literal": "$shop"}, ["$shop"])):
        groups = sales.aggregate([{"$group": {"_id": key, "n": {"$sum": 1}}}])
        assert sorted(each["_id"] for each in groups) == wanted
