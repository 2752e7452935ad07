"""Every stage, accumulator and expression of an aggregation."""

from datetime import UTC, datetime

import velocity

db = velocity.open()
jobs = db.create_collection("jobs")
when = datetime(2024, 2, 29, 13, 45, 6, tzinfo=UTC)
jobs.put_many(
    [
        ("a", {"state": "waiting", "p": 3, "tags": ["x", "y"], "owner": "ada", "when": when}),
        ("b", {"state": "waiting", "p": 5, "tags": ["x"], "owner": "ada"}),
        ("c", {"state": "running", "p": 1, "tags": []}),
    ]
)
db.create_collection("people").put("ada", {"age": 36})
run = jobs.aggregate

[all] = run(
    [
        {"$sort": {"p": 1}},
        {
            "$group": {
                "_id": None,
                "n": {"$count": {}},
                "sum": {"$sum": "$p"},
                "avg": {"$avg": "$p"},
                "min": {"$min": "$p"},
                "max": {"$max": "$p"},
                "first": {"$first": "$_id"},
                "last": {"$last": "$_id"},
                "push": {"$push": "$p"},
                "set": {"$addToSet": "$state"},
            }
        },
    ]
)
all["set"].sort()
assert all == {
    "_id": None,
    "n": 3,
    "sum": 9,
    "avg": 3.0,
    "min": 1,
    "max": 5,
    "first": "c",
    "last": "b",
    "push": [1, 3, 5],
    "set": ["running", "waiting"],
}
assert run(
    pipeline=[{"$match": {"p": {"$gte": 2}}}, {"$group": {"_id": "$state", "n": {"$sum": 1}}}],
    consistency="local",
) == [{"_id": "waiting", "n": 2}]
assert jobs.aggregate(pipeline=[{"$count": "n"}], consistency="local") == [{"n": 3}]
assert run([{"$sort": {"p": -1}}, {"$skip": 1}, {"$limit": 1}, {"$project": {"p": 1}}]) == [
    {"_id": "a", "p": 3}
]
assert run(
    [
        {"$match": {"_id": "c"}},
        {"$addFields": {"q": {"$add": ["$p", 1]}}},
        {"$project": {"_id": 0, "tags": 0, "state": 0}},
    ]
) == [{"p": 1, "q": 2}]
assert run([{"$unwind": "$tags"}, {"$count": "n"}]) == [{"n": 3}]
[unwound] = run(
    [
        {"$match": {"_id": "c"}},
        {
            "$unwind": {
                "path": "$tags",
                "preserveNullAndEmptyArrays": True,
                "includeArrayIndex": "at",
            }
        },
    ]
)
assert unwound["_id"] == "c" and unwound["at"] is None
assert run(
    [
        {
            "$facet": {
                "n": [{"$count": "n"}],
                "top": [{"$sort": {"p": -1}}, {"$limit": 1}, {"$project": {"p": 1}}],
            }
        }
    ]
) == [{"n": [{"n": 3}], "top": [{"_id": "b", "p": 5}]}]
[joined] = run(
    [
        {"$match": {"_id": "a"}},
        {"$lookup": {"from": "people", "localField": "owner", "foreignField": "_id", "as": "o"}},
    ]
)
assert joined["o"] == [{"_id": "ada", "age": 36}]

expressions = {
    "$add": (["$p", 1, 1], 5),
    "$subtract": (["$p", 1], 2),
    "$multiply": (["$p", 2], 6),
    "$divide": (["$p", 2], 1.5),
    "$mod": (["$p", 2], 1),
    "$abs": (-3, 3),
    "$ceil": (1.2, 2),
    "$floor": (1.8, 1),
    "$round": ([1.26, 1], 1.3),
    "$cmp": (["$p", 3], 0),
    "$eq": (["$p", 3], True),
    "$ne": (["$p", 3], False),
    "$gt": (["$p", 2], True),
    "$gte": (["$p", 4], False),
    "$lt": (["$p", 4], True),
    "$lte": (["$p", 2], False),
    "$and": ([True, "$p"], True),
    "$or": ([False, None], False),
    "$not": ([True], False),
    "$cond": ({"if": {"$gt": ["$p", 1]}, "then": "many", "else": "few"}, "many"),
    "$switch": ({"branches": [{"case": False, "then": 1}], "default": 2}, 2),
    "$ifNull": (["$none", "x"], "x"),
    "$in": (["x", "$tags"], True),
    "$size": ("$tags", 2),
    "$isArray": (["$tags"], True),
    "$arrayElemAt": (["$tags", -1], "y"),
    "$concatArrays": (["$tags", ["z"]], ["x", "y", "z"]),
    "$mergeObjects": ([{"a": 1}, {"b": 2}], {"a": 1, "b": 2}),
    "$sum": ([1, 2, "$p"], 6),
    "$avg": ([1, 3], 2.0),
    "$min": ([4, "$p"], 3),
    "$max": ([4, "$p"], 4),
    "$concat": (["$state", "!"], "waiting!"),
    "$toLower": ("ABC", "abc"),
    "$toUpper": ("$owner", "ADA"),
    "$substrCP": (["$state", 1, 3], "ait"),
    "$strLenCP": ("$state", 7),
    "$split": (["a-b", "-"], ["a", "b"]),
    "$dateToString": ({"date": "$when", "format": "%Y-%m-%d"}, "2024-02-29"),
    "$dateTrunc": ({"date": "$when", "unit": "month"}, datetime(2024, 2, 1, tzinfo=UTC)),
    "$year": ("$when", 2024),
    "$month": ("$when", 2),
    "$dayOfMonth": ("$when", 29),
    "$dayOfWeek": ("$when", 5),
    "$dayOfYear": ("$when", 60),
    "$hour": ("$when", 13),
    "$minute": ("$when", 45),
    "$second": ("$when", 6),
    "$literal": ("$p", "$p"),
}
[made] = run(
    [
        {"$match": {"_id": "a"}},
        {"$project": {name[1:]: {name: arguments} for name, (arguments, _) in expressions.items()}},
    ]
)
for name, (arguments, expected) in expressions.items():
    assert made[name[1:]] == expected, (name, arguments, made[name[1:]], expected)
assert run([{"$match": {"_id": "c"}}, {"$project": {"all": "$$ROOT", "gone": "$$REMOVE"}}])[
    0
].keys() == {"_id", "all"}
try:
    run([{"$match": {}}, {"$group": {"_id": "$state", "n": {"$total": 1}}}])
except velocity.QueryError as error:
    assert str(error).startswith("stage 1: $group")
else:
    raise AssertionError
db.close()
