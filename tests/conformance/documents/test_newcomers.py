"""The calls that users of other libraries try first work, or fail with a remedy."""

import json
from dataclasses import dataclass

import pytest

from velocity import QueryError, SchemaError


@dataclass
class Item:
    n: int
    id: int | None = None


@pytest.fixture
def db(scratch):
    db = scratch.open()
    db.create_collection("c").put_many({"1": {"n": 1, "k": 0}, "2": {"n": 2, "k": 0}})
    return db


def test_remedies(db):
    plain, typed = db["c"], db.collection("c", type=Item, id_field="id")
    for kind, remedy, call in (
        (AttributeError, r"add\(fields\)", lambda c: c.insert_one({})),
        (AttributeError, "sort=", lambda c: c.find().sort("n")),
        (SchemaError, "update_where", lambda c: c.update({"n": 1}, {"n": 2})),
        (SchemaError, r"add\(", lambda c: c.insert({"n": 1})),
    ):
        for handle in plain, typed:
            with pytest.raises(kind, match=remedy):
                call(handle)
    assert "sort" not in dir(plain.find()) + dir(typed.find())
    with pytest.raises(SchemaError, match="type=Item"):
        db.create_collection("d", Item)
    with pytest.raises(QueryError, match="Copy the id"):
        typed.find(sort="id")


@pytest.mark.needs("atomic")
def test_claim_with_a_timeout(db):
    with pytest.raises(TypeError, match="Use wait="):
        db.queue("q").claim(timeout=1)


def test_sets_and_arrays_as_lists(db):
    numpy = pytest.importorskip("numpy")
    for handle in db["c"], db.collection("c", type=Item):
        for values in [1], {1}, {1: 0}.keys(), numpy.array([1]):
            for operator in "$in", "$nin", "$all":
                filter = {"n": {operator: values}}
                assert handle.count(filter) == len(handle.find(filter)) == 1
                assert len(handle.aggregate([{"$match": filter}])) == 1
                assert handle.update_where(filter, {"id": 1}) == 1
        assert handle.count({"_id": {"$in": numpy.array(["1", "3"])}}) == 1


def test_result_is_hashable(db):
    result, other = db["c"].find(), db["c"].find()
    assert result != other and {result: 1, other: 2}[result] == 1
    result.documents.pop()
    assert result == result.copy() == result.documents


def test_result_is_a_list_for_serializers(db):
    encode = pytest.importorskip("fastapi.encoders").jsonable_encoder
    result = db["c"].find(sort="n")
    assert encode(result) == [{"n": 1, "k": 0}, {"n": 2, "k": 0}]
    part = db["c"].find(limit=2**40, fields=["k"])
    assert json.loads(json.dumps(part, default=dict)) == [] + part == [{"k": 0}] * 2
    with pytest.raises(TypeError, match="read-only"):
        del result[0]
    result.documents.reverse()
    assert [each["n"] for each in result] == [2, 1]
