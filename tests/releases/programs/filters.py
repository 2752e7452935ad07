"""Every operator of a filter, as count, find, find_one and watch take them."""

import re
from datetime import UTC, datetime

import velocity

db = velocity.open()
things = db.create_collection("things")
when = datetime(2024, 5, 1, tzinfo=UTC)
things.put_many(
    {
        "a": {
            "n": 1,
            "s": "Apple",
            "tags": ["x", "y"],
            "in": {"city": "Oslo"},
            "parts": [{"k": 1, "v": 5}, {"k": 2, "v": 1}],
        },
        "b": {"n": 2.0, "s": "banana", "tags": [], "in": {"city": "Bergen"}, "t": when},
        "c": {"n": 7, "s": None, "tags": ["x"], "y": b"raw", "b": True},
        "d": {"s": "cherry\npie", "tags": [1, 2, 3]},
    }.items()
)
cases = [
    ({}, "abcd"),
    ({"n": 1}, "a"),
    ({"n": {"$eq": 2}}, "b"),
    ({"n": {"$ne": 1}}, "bcd"),
    ({"n": {"$gt": 1}}, "bc"),
    ({"n": {"$gte": 1, "$lt": 7}}, "ab"),
    ({"n": {"$lte": 2}}, "ab"),
    ({"n": {"$in": [1, 7, None]}}, "acd"),
    ({"n": {"$nin": [1, 7]}}, "bd"),
    ({"s": None}, "c"),
    ({"t": None}, "acd"),
    ({"s": {"$exists": True}}, "abcd"),
    ({"n": {"$exists": False}}, "d"),
    ({"n": {"$type": "int"}}, "ac"),
    ({"n": {"$type": ["float", "null"]}}, "b"),
    ({"n": {"$type": "number"}}, "abc"),
    ({"t": {"$type": "time"}}, "b"),
    ({"y": {"$type": "bytes"}}, "c"),
    ({"b": {"$type": "bool"}}, "c"),
    ({"s": {"$regex": "^a", "$options": "i"}}, "a"),
    ({"s": re.compile("an+a$")}, "b"),
    ({"s": {"$regex": "^pie", "$options": "m"}}, "d"),
    ({"s": {"$regex": "y.p", "$options": "s"}}, "d"),
    ({"s": {"$regex": "c h e r r y", "$options": "x"}}, "d"),
    ({"s": {"$in": [re.compile("pie"), "banana"]}}, "bd"),
    ({"n": {"$mod": [2, 1]}}, "ac"),
    ({"$and": [{"n": 1}, {"s": "Apple"}]}, "a"),
    ({"$or": [{"n": 1}, {"n": 7}]}, "ac"),
    ({"$nor": [{"n": 1}, {"n": 7}]}, "bd"),
    ({"n": {"$not": {"$gt": 1}}}, "ad"),
    ({"s": {"$not": re.compile("an")}}, "acd"),
    ({"tags": {"$all": ["x", "y"]}}, "a"),
    ({"tags": {"$size": 0}}, "b"),
    ({"parts": {"$elemMatch": {"k": 1, "v": 1}}}, ""),
    ({"parts.k": 1, "parts.v": 1}, "a"),
    ({"tags": {"$elemMatch": {"$gt": 1, "$lt": 3}}}, "d"),
    ({"tags": "x"}, "ac"),
    ({"tags.0": "x"}, "ac"),
    ({"in.city": "Oslo"}, "a"),
    ({"in": {"city": "Oslo"}}, "a"),
    ({"t": when}, "b"),
    ({"t": {"$gte": when}}, "b"),
    ({"_id": {"$gte": "b", "$lt": "d"}}, "bc"),
    ({"_id": {"$in": ["a", "z"]}}, "a"),
    ({"_id": "c", "n": 7}, "c"),
    ({"parts.0.v": 5}, "a"),
    ({"tags": ["x"]}, "c"),
]
for filter, expected in cases:
    assert "".join(sorted(doc.id for doc in things.find(filter))) == expected, (filter, expected)
    assert things.count(filter) == len(expected), filter
    one = things.find_one(filter)
    assert (one.id in expected) if expected else one is None
for wrong, place in (
    ({"n": {"$near": 1}}, "$near"),
    ({"$or": [{}, {"n": {"$size": -1}}]}, "$or"),
    ({"s": {"$regex": "("}}, "$regex"),
    ({"n": {"$in": 5}}, "$in"),
    (["n"], "filter"),
):
    try:
        things.count(wrong)
    except velocity.QueryError as error:
        assert place in str(error), error
    else:
        raise AssertionError(wrong)
db.close()
