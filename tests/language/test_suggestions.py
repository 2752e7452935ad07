"""Errors suggest the nearest name for a misspelt stage, operator, option, schema key or type."""

import pytest

import velocity
from velocity import QueryError, Schema, SchemaError


@pytest.fixture
def things():
    with velocity.open() as db:
        collection = db.create_collection("things")
        collection.put("a", {"n": 1, "items": [1]})
        yield collection


def computed(expression):
    return {"$set": {"x": expression}}


def windowed(output):
    return {"$setWindowFields": {"sortBy": {"n": 1}, "output": {"x": output}}}


@pytest.mark.parametrize(
    ("stage", "nearest"),
    [
        ({"$mtch": {}}, "$match"),
        ({"group": {}}, "$group"),
        ({"$group": {"_id": None, "x": {"$summ": 1}}}, "$sum"),
        ({"$lookup": {"form": "things"}}, "from"),
        ({"$unwind": {"path": "$items", "includeArrayIdx": "i"}}, "includeArrayIndex"),
        ({"$merge": {"intoo": "other"}}, "into"),
        ({"$merge": {"into": "other", "whenMatched": "replce"}}, "replace"),
        ({"$merge": {"into": "other", "whenNotMatched": "discrad"}}, "discard"),
        ({"$bucketAuto": {"groupBy": "$n", "buckets": 1, "granularity": "r5"}}, "R5"),
        ({"$densify": {"field": "n", "range": {"step": 1, "bounds": "ful"}}}, "full"),
        ({"$fill": {"output": {"n": {"method": "liner"}}}}, "linear"),
        ({"$match": {"$jsonSchema": {"requird": ["n"]}}}, "required"),
        ({"$match": {"$jsonSchema": {"bsonType": "objet"}}}, "object"),
        (windowed({"$denserank": {}}), "$denseRank"),
        (windowed({"$sum": 1, "windw": {}}), "window"),
        (windowed({"$sum": 1, "window": {"documents": ["unbound", 0]}}), "unbounded"),
        (computed({"$multipy": [1, 2]}), "$multiply"),
        (computed({"$trim": {"inptu": "a"}}), "input"),
        (computed({"$convert": {"input": 1, "to": "strng"}}), "string"),
        (computed({"$dateTrunc": {"date": "$$NOW", "unit": "days"}}), "day"),
        (computed("$$root.n"), "$$ROOT"),
    ],
)
def test_pipelines(things, stage, nearest):
    with pytest.raises(QueryError) as caught:
        things.aggregate([stage])
    assert str(caught.value).startswith("stage 0: ")
    assert str(caught.value).endswith(f". Did you mean {nearest!r}?")


@pytest.mark.parametrize(
    ("update", "nearest"),
    [
        ({"$incr": {"n": 1}}, "$inc"),
        ({"$push": {"items": {"$eahc": [1]}}}, "$each"),
        ({"$bit": {"n": {"XOR": 1}}}, "xor"),
        ([{"$sett": {"n": 1}}], "$set"),
    ],
)
def test_updates(things, update, nearest):
    with pytest.raises(QueryError) as caught:
        things.update("a", update)
    assert str(caught.value).endswith(f". Did you mean {nearest!r}?")


@pytest.mark.parametrize(
    ("schema", "nearest"),
    [
        ({"feilds": {}}, "fields"),
        ({"fields": {"n": {"type": "int", "requried": True}}}, "required"),
        ({"fields": {"n": "strng"}}, "STRING"),
    ],
)
def test_schemas(schema, nearest):
    with pytest.raises(SchemaError) as caught:
        Schema.from_dict(schema)
    assert str(caught.value).endswith(f". Did you mean {nearest!r}?")


@pytest.mark.parametrize(
    ("stage", "message"),
    [
        ({"$xyz": 1}, "stage 0: unknown stage '$xyz'"),
        ({5: 1}, "stage 0: unknown stage 5"),
        (
            computed({"$trim": {"xyz": 1}}),
            "stage 0: $set: x: $trim: unknown option 'xyz': expected one of input, chars",
        ),
    ],
)
def test_without_a_near_name_only_a_short_list_is_shown(things, stage, message):
    with pytest.raises(QueryError) as caught:
        things.aggregate([stage])
    assert str(caught.value) == message


def test_a_stage_that_updates_do_not_support_is_not_called_unknown(things):
    with pytest.raises(QueryError, match=r"\$group is not allowed in an update: expected one of"):
        things.update("a", [{"$group": {"_id": None}}])
