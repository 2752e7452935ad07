"""$lookup: how scalars, arrays, null and missing fields match, on both sides of the join."""

import pytest

from velocity import QueryError, SchemaError


def joined(db, local, foreign, local_field="a", foreign_field="b"):
    """Return the ids of the foreign documents that are joined to one local document."""
    db.create_collection("here").put("one", local)
    db.create_collection("there").put_many(foreign.items())
    stage = {"from": "there", "localField": local_field, "foreignField": foreign_field, "as": "m"}
    [found] = db.collection("here").aggregate([{"$lookup": stage}])
    return {each["_id"] for each in found["m"]}


NULLS = {"missing", "null", "with null"}
VALUES = {
    "missing": {"x": 1},
    "null": {"b": None},
    "with null": {"b": [None, 3]},
    "empty": {"b": []},
    "one": {"b": 1},
    "with one": {"b": [1, 2]},
    "nested": {"b": [[1, 2], []]},
    "zero": {"b": 0},
    "false": {"b": False},
    "object": {"b": {}},
}


@pytest.mark.parametrize(
    ("local", "found"),
    [
        ({"a": 1}, {"one", "with one"}),
        ({"a": [1]}, {"one", "with one"}),
        ({"a": [1, None]}, {"one", "with one", *NULLS}),
        ({"a": [[1, 2]]}, {"with one", "nested"}),
        ({"a": [[]]}, {"empty", "nested"}),
        ({"a": None}, NULLS),
        ({"a": []}, NULLS),
        ({}, NULLS),
        ({"a": False}, {"false"}),
        ({"a": {}}, {"object"}),
    ],
)
def test_join_on_a_field(db, local, found):
    assert joined(db, local, VALUES) == found


@pytest.mark.parametrize(
    ("local", "found"),
    [
        ([{"x": 1}, {"y": 1}], {"one", "with one"}),  # not also those without a b
        ([{"x": []}, {"y": 1}], NULLS),
        ([{"x": [1, None]}], {"one", "with one", *NULLS}),
        ([{"x": 1}, {"x": None}], {"one", "with one", *NULLS}),
        ([{"y": 1}, {"y": 1}], NULLS),
        ([7], NULLS),
        ([], NULLS),
        ([[]], NULLS),
        ({"x": [[1, 2], 5]}, {"with one", "nested"}),
        ({"y": 1}, NULLS),
    ],
)
def test_join_on_a_path_through_an_array(db, local, found):
    assert joined(db, {"a": local}, VALUES, "a.x") == found


def test_join_on_an_array_position(db):
    assert joined(db, {"a": [{"x": 1}, {"x": None}]}, VALUES, "a.0.x") == {"one", "with one"}


def test_foreign_field_matches_like_a_filter(db):
    there = {
        "empty": {"a": []},
        "numbers": {"a": [1]},
        "lacks": {"a": [{}, {"b": 2}]},
        "two": {"a": {"b": 2}},
        "null": {"a": None},
        "list": {"a": {"b": [2, []]}},
    }
    assert joined(db, {"x": None}, there, "x", "a.b") == {"lacks", "null"}
    for wanted in (None, 2, []):
        db.collection("here").put("one", {"x": [wanted]})
        stage = {"from": "there", "localField": "x", "foreignField": "a.b", "as": "m"}
        [found] = db.collection("here").aggregate([{"$lookup": stage}])
        filtered = {each.id for each in db.collection("there").find({"a.b": wanted})}
        assert {each["_id"] for each in found["m"]} == filtered


@pytest.mark.needs("all_permissions")
def test_missing_collection_is_treated_as_empty(db):
    here = db.create_collection("here")
    here.put("one", {"a": 1})
    stage = {"from": "nowhere", "localField": "a", "foreignField": "b", "as": "m"}
    assert here.aggregate([{"$lookup": stage}]) == [{"_id": "one", "a": 1, "m": []}]
    assert db.list_collections() == ["here"]
    for name in ("", "x" * 70_000):
        with pytest.raises((QueryError, SchemaError)):
            here.aggregate([{"$match": {"a": 2}}, {"$lookup": {**stage, "from": name}}])
